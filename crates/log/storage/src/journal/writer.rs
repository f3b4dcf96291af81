//! The writer: one thread that makes the changes of all groups durable, in one order.
//!
//! It takes all queued changes, encodes them as one write, syncs once, publishes the positions of the entries, and
//! runs the completions. It repeats this while changes are queued. It never repeats a failed write: after the first
//! error, it only reports this error.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Duration;

use flotilla_types::{LogId, LogIndex, RaftGroupId, Term, invariant};

use super::block::BlockBuilder;
use super::cache::CacheBudget;
use super::chain::Chain;
use super::format::{FileSequence, FrameHeader, FrameKind, FrameRecord};
use super::group::{Group, Latest, Place};
use super::mutation::{Change, Done, Mutation, Released};
use super::queue::{QueueReceiver, Received};
use super::shared::Shared;
use super::sync_pace::SyncPace;
use crate::entry::EntryKind;
use crate::error::{FileError, StorageError};
use crate::life::Life;

/// When a write has this size, no more changes are added to it.
const WRITE_BYTES_MAX: u64 = 4 << 20;
/// Maximum number of changes in a write.
const WRITE_MUTATIONS_MAX: usize = 4_096;
/// Interval at which the writer checks for free space on a full disk.
const SPACE_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long the journal must be idle before it durably records that its last write is durable.
const WATERMARK_DELAY: Duration = Duration::from_millis(50);

/// Runs the journal: with [`Writer::run`] on a separate thread, or step by step in a simulation.
#[derive(Debug)]
pub(crate) struct Writer {
    pub(super) shared: Arc<Shared>,
    queue: QueueReceiver,
    pub(super) chain: Chain,
    pub(super) block: BlockBuilder,
    batch: Vec<Mutation>,
    /// The number of the last change that a sync has covered.
    last_synced: u64,
    /// The number of the last change of a batch whose completion has run.
    last_completed: u64,
    cache: CacheBudget,
    pace: SyncPace,
    /// Requests to copy data forward that wait until changes in flight are durable.
    postponed: Vec<CopyRequest>,
    /// No watermark covers the last write yet.
    owes_watermark: bool,
    /// The writer has its own thread, so it may wait for free disk space.
    waits_for_space: bool,
    state: State,
}

#[derive(Debug)]
enum State {
    Running,
    Failed(StorageError),
    Closed,
}

/// A request to release files.
#[derive(Debug)]
pub(super) struct CopyRequest {
    pub(super) copy_bytes_max: u64,
    pub(super) released: Released,
    pub(super) done: Done,
}

impl Writer {
    pub(super) fn new(shared: Arc<Shared>, queue: QueueReceiver, chain: Chain) -> Self {
        Self {
            cache: CacheBudget::new(shared.config.cache_bytes),
            shared,
            queue,
            chain,
            block: BlockBuilder::default(),
            batch: Vec::new(),
            pace: SyncPace::default(),
            last_synced: 0,
            last_completed: 0,
            postponed: Vec::new(),
            owes_watermark: false,
            waits_for_space: false,
            state: State::Running,
        }
    }

    /// Processes the queue until the journal is shut down or all handles are dropped. Writes the watermark whenever
    /// the queue has been empty for a moment.
    pub(crate) fn run(mut self) {
        self.waits_for_space = true;
        while !matches!(self.state, State::Closed) {
            let timeout = self.owes_watermark.then_some(WATERMARK_DELAY);
            match self.queue.receive(timeout) {
                Received::Mutation(first) => {
                    self.wait_for_more(&first);
                    self.process(first);
                }
                Received::Nothing => self.write_watermark(),
                Received::End => {
                    self.write_watermark();
                    return;
                }
            }
        }
    }

    /// Makes the queued changes durable with one write and one sync. Returns whether there were any.
    pub(crate) fn run_once(&mut self) -> bool {
        match self.queue.take() {
            Some(first) => {
                self.process(first);
                true
            }
            None => false,
        }
    }

    /// Durably records that everything written so far is durable. At startup, damage to this data can then be
    /// distinguished from an incomplete write. An idle journal does this soon after its last write.
    pub(crate) fn write_watermark(&mut self) {
        self.check_failure();
        if !self.owes_watermark || !matches!(self.state, State::Running) {
            return;
        }
        self.shared.start_waiting();
        self.owes_watermark = false;
        self.block.clear();
        let written = self.wait_for_space().and_then(|()| {
            let written = self.chain.write(&mut self.block).map(drop);
            written.map_err(StorageError::from)
        });
        if let Err(error) = written {
            self.fail(error);
        }
        self.shared.stop_waiting(!self.queue.is_empty());
    }

    /// Durably records that everything found at startup is durable. Overwrites an incomplete last write.
    pub(super) fn seal_recovery(&mut self) -> Result<(), FileError> {
        self.chain.write(&mut self.block)?;
        Ok(())
    }

    /// Lets further changes join a small write, if such writes are frequent.
    fn wait_for_more(&self, first: &Mutation) {
        let interval = *self.shared.sync_interval.lock();
        let delay = self.pace.delay(interval, self.shared.clock.now());
        if !delay.is_zero() && SyncPace::is_small(first.change.bytes()) {
            thread::park_timeout(delay);
        }
    }

    fn process(&mut self, first: Mutation) {
        self.shared.start_waiting();
        let last = self.collect(first);
        self.check_failure();
        if matches!(self.state, State::Running) {
            let written = self.write_batch();
            if let Err(error) = written {
                self.fail(error);
            }
        }
        self.complete_batch();
        self.retry_postponed();
        if let Some(last) = last {
            self.process_alone(last);
        }
        self.shared.stop_waiting(!self.queue.is_empty());
    }

    /// Takes as many queued changes as fit into one write. A change that cannot be part of a write ends the
    /// collection and is returned.
    fn collect(&mut self, first: Mutation) -> Option<Mutation> {
        let mut bytes = 0;
        let mut next = Some(first);
        while let Some(mutation) = next {
            if matches!(
                mutation.change,
                Change::CopyForward { .. } | Change::Rotate | Change::ShutDown
            ) {
                return Some(mutation);
            }
            bytes += mutation.change.bytes();
            self.batch.push(mutation);
            let is_full = bytes >= WRITE_BYTES_MAX || self.batch.len() >= WRITE_MUTATIONS_MAX;
            next = if is_full { None } else { self.queue.take() };
        }
        None
    }

    fn write_batch(&mut self) -> Result<(), StorageError> {
        for mutation in &self.batch {
            push_frames(&mut self.block, &mutation.change);
        }
        if !self.block.is_empty() {
            self.write_block()?;
        }
        if let Some(last) = self.batch.last() {
            self.last_synced = last.number;
        }
        Ok(())
    }

    /// Makes the frames of the batch durable, and publishes their positions.
    fn write_block(&mut self) -> Result<(), StorageError> {
        self.wait_for_space()?;
        let interval = *self.shared.sync_interval.lock();
        self.pace
            .note_write(self.block.block_bytes(), interval, self.shared.clock.now());
        let (file, frames) = self.chain.write(&mut self.block)?;
        self.owes_watermark = true;
        let mut frames = frames.iter();
        for mutation in &self.batch {
            publish(&mutation.change, file, &mut frames, &mut self.cache);
        }
        invariant!(
            1,
            frames.len() == 0,
            "a write of the journal has {} frames that belong to no change",
            frames.len()
        );
        self.cache.enforce();
        Ok(())
    }

    /// Waits while the disk has no space for the block. Nothing of the block is written before that. A full disk is
    /// therefore not a failure, and the node continues when there is space.
    fn wait_for_space(&mut self) -> Result<(), StorageError> {
        while let Err(failure) = self.chain.make_room(&self.block) {
            if failure.is_for_space() && self.finds_space() {
                continue;
            }
            let is_ending = self.shared.is_closing.load(Ordering::Relaxed)
                || self.shared.failure.error().is_some();
            if !failure.is_for_space() || !self.waits_for_space || is_ending {
                return Err(failure.into());
            }
            if !self.shared.lacks_space.swap(true, Ordering::Relaxed) {
                tracing::error!(%failure, "the disk is full: writes wait until there is free space");
            }
            // There is no notification when space becomes available.
            thread::park_timeout(SPACE_POLL_INTERVAL);
        }
        if self.shared.lacks_space.load(Ordering::Relaxed) {
            tracing::info!("the disk has free space for the journal again");
            self.shared.stop_waiting(true);
            self.shared.lacks_space.store(false, Ordering::Relaxed);
        }
        Ok(())
    }

    fn finds_space(&self) -> bool {
        let on_full = self.shared.on_full.get();
        on_full.is_some_and(|on_full| (on_full.0)())
    }

    fn complete_batch(&mut self) {
        for mutation in self.batch.drain(..) {
            let outcome = match (&self.state, mutation.change) {
                (State::Failed(error), _) => Err(error.clone()),
                (State::Closed, _) => Err(StorageError::Closed),
                (State::Running, Change::Refused(error)) => Err(error),
                (State::Running, _) => Ok(()),
            };
            let number = mutation.number;
            invariant!(
                1,
                number > self.last_completed,
                "change {number} of the journal completes after change {}",
                self.last_completed
            );
            invariant!(
                1,
                outcome.is_err() || number <= self.last_synced,
                "change {number} is acknowledged, but the journal is synced only up to change {}",
                self.last_synced
            );
            self.last_completed = number;
            mutation.done.complete(outcome);
        }
        if let Some(callback) = &*self.shared.on_completed.lock() {
            (callback.0)();
        }
    }

    fn process_alone(&mut self, mutation: Mutation) {
        let done = mutation.done;
        match (&self.state, mutation.change) {
            (State::Failed(error), Change::ShutDown) => {
                done.complete(Err(error.clone()));
                self.state = State::Closed;
            }
            (State::Failed(error), _) => done.complete(Err(error.clone())),
            (State::Closed, _) => done.complete(Err(StorageError::Closed)),
            (State::Running, Change::Rotate) => done.complete(self.rotate()),
            (State::Running, Change::ShutDown) => self.shut_down(done),
            (
                State::Running,
                Change::CopyForward {
                    copy_bytes_max,
                    released,
                },
            ) => self.serve(CopyRequest {
                copy_bytes_max,
                released,
                done,
            }),
            (State::Running, _) => done.complete(Ok(())),
        }
    }

    fn rotate(&mut self) -> Result<(), StorageError> {
        // Nothing has changed yet, so the journal continues if this fails.
        let spare = self.shared.spares.take(self.shared.config.file_bytes)?;
        for file in self.shared.files.lock().iter() {
            file.handle.forbids_reuse.store(true, Ordering::Relaxed);
        }
        let rotated = self.chain.switch_to(&spare);
        // Every file has at least one write.
        let written = rotated.and_then(|()| self.chain.write(&mut self.block).map(drop));
        written
            .map_err(StorageError::from)
            .inspect_err(|error| self.fail(error.clone()))
    }

    fn shut_down(&mut self, done: Done) {
        self.write_watermark();
        let outcome = match &self.state {
            State::Failed(error) => Err(error.clone()),
            State::Running | State::Closed => Ok(()),
        };
        self.state = State::Closed;
        self.postponed.clear();
        done.complete(outcome);
    }

    fn serve(&mut self, request: CopyRequest) {
        match self.copy_forward(&request) {
            Ok(super::release::Progress::Finished) => request.done.complete(Ok(())),
            Ok(super::release::Progress::Waits) => self.postponed.push(request),
            Err(error) => {
                self.fail(error.clone());
                request.done.complete(Err(error));
            }
        }
    }

    fn retry_postponed(&mut self) {
        for request in std::mem::take(&mut self.postponed) {
            match &self.state {
                State::Failed(error) => request.done.complete(Err(error.clone())),
                State::Running | State::Closed => self.serve(request),
            }
        }
    }

    pub(super) fn owe_watermark(&mut self) {
        self.owes_watermark = true;
    }

    /// Stops acknowledging if a failure was detected elsewhere, for example by a reader that found damage.
    fn check_failure(&mut self) {
        if matches!(self.state, State::Running)
            && let Some(error) = self.shared.failure.error()
        {
            self.fail(error);
        }
    }

    fn fail(&mut self, error: StorageError) {
        self.block.clear();
        self.owes_watermark = false;
        self.shared.failure.report(&error);
        self.state = State::Failed(error);
    }
}

/// Adds the frames of a change to the block.
fn push_frames(block: &mut BlockBuilder, change: &Change) {
    match change {
        Change::Append { group, entries, .. } => {
            for entry in entries {
                let header = FrameHeader {
                    kind: FrameKind::Append,
                    entry_kind: entry.kind,
                    group: group.id,
                    id: entry.id,
                    payload_bytes: entry.payload.len() as u32,
                };
                block.push(header, entry.payload.clone());
            }
        }
        Change::Vote { group, vote } => {
            let header = FrameHeader {
                payload_bytes: vote.len() as u32,
                ..plain_frame(FrameKind::Vote, group.id, NO_ENTRY)
            };
            block.push(header, vote.clone());
        }
        Change::Truncate {
            group,
            first_removed,
        } => {
            let from = LogId::new(Term::new(0), *first_removed);
            let header = plain_frame(FrameKind::Truncate, group.id, from);
            block.push(header, bytes::Bytes::new());
        }
        Change::Purge { group, last_purged } => {
            let header = plain_frame(FrameKind::Purge, group.id, *last_purged);
            block.push(header, bytes::Bytes::new());
        }
        Change::Remove { group } => {
            let header = plain_frame(FrameKind::Remove, group.id, NO_ENTRY);
            block.push(header, bytes::Bytes::new());
        }
        Change::Reset { group, life } => {
            let header = plain_frame(FrameKind::Reset, group.id, life_id(*life));
            block.push(header, bytes::Bytes::new());
        }
        Change::Barrier
        | Change::Refused(_)
        | Change::CopyForward { .. }
        | Change::Rotate
        | Change::ShutDown => {}
    }
}

/// The log ID in a frame that refers to no entry. It is written, but never read.
pub(super) const NO_ENTRY: LogId = LogId::new(Term::new(0), LogIndex::new(0));

/// Encodes a life as a log ID, because frames have a field for a log ID.
pub(super) const fn life_id(life: Life) -> LogId {
    LogId::new(Term::new(0), LogIndex::new(life.get()))
}

/// The header of a frame without payload.
pub(super) const fn plain_frame(kind: FrameKind, group: RaftGroupId, id: LogId) -> FrameHeader {
    FrameHeader {
        kind,
        entry_kind: EntryKind::Blank,
        group,
        id,
        payload_bytes: 0,
    }
}

/// Updates the group with the positions of a change that is now durable.
fn publish<'a>(
    change: &Change,
    file: FileSequence,
    frames: &mut impl Iterator<Item = &'a FrameRecord>,
    cache: &mut CacheBudget,
) {
    match change {
        Change::Append {
            group,
            life,
            entries,
            replaces,
        } => {
            let mut index = group.index.lock();
            index.drops_in_flight -= u32::from(*replaces);
            let is_wanted = index.life() == *life;
            for entry in entries {
                let frame = frames.next();
                let written = frame.map(|frame| (frame.header.group, frame.header.id));
                invariant!(
                    1,
                    written == Some((group.id, entry.id)),
                    "entry {:?} of group {} counts as durable, but the journal has written {written:?}",
                    entry.id,
                    group.id
                );
                if is_wanted && let Some(frame) = frame {
                    let position = frame.position;
                    index.set_place(entry.id, Place { file, position });
                }
            }
            drop(index);
            if let Some(last) = entries.last() {
                let bytes = entries.iter().map(|entry| entry.payload.len()).sum();
                cache.add(group, last.id, entries.len(), bytes);
            }
        }
        Change::Vote { group, .. } => publish_drop(group, frames, |index| {
            Latest::set_file(&mut index.vote, file);
        }),
        Change::Purge { group, .. } => publish_drop(group, frames, |index| {
            Latest::set_file(&mut index.purged, file);
        }),
        Change::Remove { group } => publish_drop(group, frames, |index| {
            Latest::set_file(&mut index.removal, file);
        }),
        Change::Reset { group, .. } => publish_drop(group, frames, |index| {
            Latest::set_file(&mut index.reset, file);
        }),
        Change::Truncate { group, .. } => publish_drop(group, frames, |_| {}),
        Change::Barrier
        | Change::Refused(_)
        | Change::CopyForward { .. }
        | Change::Rotate
        | Change::ShutDown => {}
    }
}

fn publish_drop<'a>(
    group: &Group,
    frames: &mut impl Iterator<Item = &'a FrameRecord>,
    note: impl FnOnce(&mut super::group::GroupIndex),
) {
    let written = frames.next().map(|frame| frame.header.group);
    invariant!(
        1,
        written == Some(group.id),
        "a change of group {} counts as durable, but the journal has written one of group {written:?}",
        group.id
    );
    let mut index = group.index.lock();
    index.drops_in_flight -= 1;
    note(&mut index);
}
