//! The state that the handle and the writer share.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flotilla_types::RaftGroupId;
use parking_lot::{Mutex, RwLock};
use rustc_hash::FxHashMap;

use super::JournalConfig;
use super::group::{Group, GroupIndex};
use super::slowness::Slowness;
use super::spares::Spares;
use super::table::FileTable;
use crate::clock::MonotonicClock;
use crate::disk::Disk;
use crate::error::StorageError;

/// No lock in this struct is held while another one is taken, except that of a group inside `groups`.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) config: JournalConfig,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) clock: Arc<dyn MonotonicClock>,
    pub(crate) groups: RwLock<FxHashMap<RaftGroupId, Arc<Group>>>,
    pub(crate) files: Mutex<FileTable>,
    pub(crate) spares: Spares,
    pub(crate) bytes_written: AtomicU64,
    pub(crate) failure: FailureLatch,
    /// Called with the size of the journal whenever a new file is started.
    pub(crate) on_growth: OnceLock<GrowthCallback>,
    /// Called to free space when the disk is full.
    pub(crate) on_full: OnceLock<FullCallback>,
    /// Called after the completions of each write.
    pub(super) on_completed: Mutex<Option<CompletedCallback>>,
    /// When the oldest unfinished change was submitted, or when its write began.
    waiting_since: Mutex<Option<Duration>>,
    /// The writer waits for free disk space.
    pub(super) lacks_space: AtomicBool,
    /// The writer must end soon, and no longer waits for disk space.
    pub(super) is_closing: AtomicBool,
    pub(super) slowness: Slowness,
    /// Of frequent small writes.
    pub(super) sync_interval: Mutex<Duration>,
}

/// The first failure, and its listeners.
#[derive(Default)]
pub(crate) struct FailureLatch(Mutex<FailureState>);

#[derive(Default)]
struct FailureState {
    error: Option<StorageError>,
    callbacks: Vec<FailureCallback>,
}

pub(crate) struct GrowthCallback(pub(crate) Box<dyn Fn(u64) + Send + Sync>);

pub(crate) struct FullCallback(pub(crate) Box<dyn Fn() -> bool + Send + Sync>);

pub(super) struct CompletedCallback(pub(super) Box<dyn Fn() + Send>);

pub(crate) type FailureCallback = Box<dyn FnOnce(&StorageError) + Send>;

impl Shared {
    pub(crate) fn new(
        config: JournalConfig,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn MonotonicClock>,
        spares: Spares,
        groups: FxHashMap<RaftGroupId, Arc<Group>>,
        files: FileTable,
    ) -> Self {
        Self {
            config,
            disk,
            clock,
            groups: RwLock::new(groups),
            files: Mutex::new(files),
            spares,
            bytes_written: AtomicU64::new(0),
            failure: FailureLatch::default(),
            on_growth: OnceLock::new(),
            on_full: OnceLock::new(),
            on_completed: Mutex::new(None),
            waiting_since: Mutex::new(None),
            lacks_space: AtomicBool::new(false),
            is_closing: AtomicBool::new(false),
            slowness: Slowness::default(),
            sync_interval: Mutex::default(),
        }
    }

    pub(crate) fn group(&self, id: RaftGroupId) -> Option<Arc<Group>> {
        self.groups.read().get(&id).map(Arc::clone)
    }

    pub(crate) fn group_or_new(&self, id: RaftGroupId) -> Arc<Group> {
        if let Some(group) = self.group(id) {
            return group;
        }
        let mut groups = self.groups.write();
        let group = groups
            .entry(id)
            .or_insert_with(|| Arc::new(Group::new(id, GroupIndex::default())));
        Arc::clone(group)
    }

    pub(crate) fn count_written(&self, bytes: u64) {
        self.bytes_written.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Records that a change waits for the writer, unless another one was already waiting.
    pub(crate) fn start_waiting(&self) {
        let mut since = self.waiting_since.lock();
        if since.is_none() {
            *since = Some(self.clock.now());
        }
    }

    /// Records that the writer has completed a write. `more_waits` says whether more changes are waiting.
    pub(crate) fn stop_waiting(&self, more_waits: bool) {
        let now = more_waits.then(|| self.clock.now());
        *self.waiting_since.lock() = now;
    }

    /// How long the current write has taken. Waiting for free space is not counted, because the disk is not faulty.
    pub(crate) fn stalled_for(&self) -> Duration {
        if self.lacks_space.load(Ordering::Relaxed) {
            Duration::ZERO
        } else {
            self.waiting_for()
        }
    }

    fn waiting_for(&self) -> Duration {
        let since = *self.waiting_since.lock();
        since.map_or(Duration::ZERO, |since| {
            self.clock.now().saturating_sub(since)
        })
    }

    pub(crate) fn write_delay(&self) -> Duration {
        let waiting = self.waiting_for();
        self.slowness.delay(self.clock.now(), waiting)
    }

    pub(crate) fn slow_for(&self) -> Duration {
        let waiting = self.waiting_for();
        self.slowness.lasted(self.clock.now(), waiting)
    }
}

impl FailureLatch {
    /// Registers a callback for a failure. It is called immediately if the journal has already failed.
    pub(crate) fn subscribe(&self, callback: FailureCallback) {
        let mut state = self.0.lock();
        match state.error.clone() {
            Some(error) => {
                drop(state);
                callback(&error);
            }
            None => state.callbacks.push(callback),
        }
    }

    /// Records a failure. Only the first one counts.
    pub(crate) fn report(&self, error: &StorageError) {
        let mut state = self.0.lock();
        if state.error.is_some() {
            return;
        }
        tracing::error!(error = %error.chain(), "the journal failed; no further writes are acknowledged");
        state.error = Some(error.clone());
        let callbacks = std::mem::take(&mut state.callbacks);
        drop(state);
        for callback in callbacks {
            callback(error);
        }
    }

    pub(crate) fn error(&self) -> Option<StorageError> {
        self.0.lock().error.clone()
    }
}

impl std::fmt::Debug for GrowthCallback {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("GrowthCallback")
    }
}

impl std::fmt::Debug for FullCallback {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FullCallback")
    }
}

impl std::fmt::Debug for CompletedCallback {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CompletedCallback")
    }
}

impl std::fmt::Debug for FailureLatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("FailureLatch").field(&self.error()).finish()
    }
}
