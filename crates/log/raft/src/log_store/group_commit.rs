//! Lets the appends of groups that run one after the other share a journal write, and the wake-up after its sync.
//!
//! The first append would wake the writer, which would sync it alone while the other groups of the same request still
//! append. In the same way, the first completion would wake the runtime, which would respond for one group alone. Therefore
//! the writer is woken when the tasks that were ready have run, and the runtime when the writer has completed all appends.
//! No timer is involved, so a single append is not delayed.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_storage::{Completion, GroupLog, LogEntry, Storage, StorageError};
use futures::future::join;
use openraft::storage::IOFlushed;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::runtime::{COLLECTING_PASSES_MAX, run_ready_tasks};
use crate::type_config::TypeConfig;

/// A larger append is written at once, because its write costs more than a sync.
const DEFERRED_BYTES_MAX: usize = 128 << 10;

type Completed = (IOFlushed<TypeConfig>, Result<(), StorageError>);

/// All groups of a node share one.
#[derive(Default)]
pub(crate) struct GroupCommit {
    /// Whether an append was deferred since the last check.
    has_deferred: AtomicBool,
    deferred: Notify,
    /// The results that the groups do not know yet, in the order of the journal.
    completed: Mutex<Vec<Completed>>,
    synced: Notify,
}

impl GroupCommit {
    /// Returns the task without which no append completes. The caller must spawn it.
    pub(crate) fn start(
        self: &Arc<Self>,
        storage: Storage,
    ) -> impl Future<Output = ()> + Send + use<> {
        let (listener, this) = (self.clone(), self.clone());
        storage.on_completed(Box::new(move || {
            let has_results = !listener.completed.lock().is_empty();
            if has_results {
                listener.synced.notify_one();
            }
        }));
        async move {
            join(this.start_writes(&storage), this.report_results()).await;
        }
    }

    /// `bytes` is the size of the payloads.
    pub(super) fn append(
        self: &Arc<Self>,
        log: &GroupLog,
        entries: Vec<LogEntry>,
        bytes: usize,
        callback: IOFlushed<TypeConfig>,
    ) {
        let this = self.clone();
        let done: Completion = Box::new(move |result: Result<(), StorageError>| {
            let has_failed = result.is_err();
            this.completed.lock().push((callback, result));
            // The writer may have ended.
            if has_failed {
                this.synced.notify_one();
            }
        });
        if bytes > DEFERRED_BYTES_MAX {
            log.append(entries, done);
            return;
        }
        log.append_deferred(entries, done);
        if !self.has_deferred.swap(true, Ordering::SeqCst) {
            self.deferred.notify_one();
        }
    }

    async fn start_writes(&self, storage: &Storage) {
        loop {
            self.deferred.notified().await;
            if !self.has_deferred.swap(false, Ordering::SeqCst) {
                // The previous write has included this append.
                continue;
            }
            for _ in 0..COLLECTING_PASSES_MAX {
                run_ready_tasks().await;
                if !self.has_deferred.swap(false, Ordering::SeqCst) {
                    break;
                }
            }
            storage.start_write();
        }
    }

    async fn report_results(&self) {
        let mut results: Vec<Completed> = Vec::new();
        loop {
            self.synced.notified().await;
            std::mem::swap(&mut results, &mut *self.completed.lock());
            for (callback, result) in results.drain(..) {
                callback.io_completed(result.map_err(io::Error::other));
            }
        }
    }
}
