//! The row writer: writes state rows to their table after the journal has synced them.
//!
//! Rows enter this queue only when the journal has synced the entries from which they were computed. Rows are
//! therefore never ahead of the log. A separate thread writes them, so that a slow table does not delay the
//! journal, and so that many small changes share one write and one sync.
//!
//! The size of the queue is limited by the number of applied entries. If the table does not respond,
//! [`RowQueue::stalled_for`] increases, and the watchdog of the node stops it. Waiting for space on a full disk
//! does not count.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use flotilla_types::ErrorChain;
use parking_lot::{Condvar, Mutex};

use crate::clock::MonotonicClock;
use crate::entry::Completion;
use crate::error::StorageError;
use crate::health::failure::FailureLatch;
use crate::health::space::Space;
use crate::tables::{Change, Durability, Tables, TablesError};

/// Maximum number of changes in one write to the table.
const CHANGES_PER_WRITE_MAX: usize = 16_384;
/// Pause before a write is repeated after it found the disk full.
const FULL_DISK_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Minimum free disk space for a write to the table. After a write that failed because of a full disk, the table needs
/// far more space before it continues.
pub(crate) const TABLE_ROOM_BYTES: u64 = 1 << 20;

/// Changes that are written together. If `done` is given, they are durable before it is called.
pub(crate) struct RowWork {
    pub(crate) changes: Vec<Change>,
    pub(crate) done: Option<Completion>,
}

#[derive(Default)]
pub(crate) struct RowQueue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    works: VecDeque<RowWork>,
    /// Since when the oldest work has been waiting or being written.
    waiting_since: Option<Duration>,
    /// No new work is accepted. Queued work is still written.
    closing: bool,
    failed: Option<StorageError>,
}

impl RowQueue {
    pub(crate) fn push(&self, work: RowWork, now: Duration) {
        let mut state = self.state.lock();
        let refusal = match &state.failed {
            Some(error) => Some(error.clone()),
            None => state.closing.then_some(StorageError::Closed),
        };
        if let Some(error) = refusal {
            drop(state);
            if let Some(done) = work.done {
                done(Err(error));
            }
            return;
        }
        state.works.push_back(work);
        state.waiting_since.get_or_insert(now);
        self.changed.notify_all();
    }

    /// Ends the writer when the queue is empty.
    pub(crate) fn close(&self) {
        self.state.lock().closing = true;
        self.changed.notify_all();
    }

    pub(crate) fn stalled_for(&self, now: Duration) -> Duration {
        let since = self.state.lock().waiting_since;
        since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    fn take(&self) -> Vec<RowWork> {
        let mut state = self.state.lock();
        let mut count = 0;
        let mut works = Vec::new();
        while count < CHANGES_PER_WRITE_MAX
            && let Some(work) = state.works.pop_front()
        {
            count += work.changes.len();
            works.push(work);
        }
        works
    }

    fn put_back(&self, works: Vec<RowWork>, now: Duration) {
        let mut state = self.state.lock();
        state.waiting_since = Some(now);
        for work in works.into_iter().rev() {
            state.works.push_front(work);
        }
    }

    fn finished(&self, now: Duration) {
        let mut state = self.state.lock();
        state.waiting_since = if state.works.is_empty() {
            None
        } else {
            Some(now)
        };
    }

    fn fail(&self, error: &StorageError) -> VecDeque<RowWork> {
        let mut state = self.state.lock();
        state.failed = Some(error.clone());
        state.waiting_since = None;
        std::mem::take(&mut state.works)
    }
}

/// Writes the contents of the queue. There is one per store.
pub(crate) struct RowWriter {
    pub(crate) queue: Arc<RowQueue>,
    pub(crate) tables: Arc<dyn Tables>,
    pub(crate) failure: Arc<FailureLatch>,
    pub(crate) clock: Arc<dyn MonotonicClock>,
    pub(crate) space: Arc<Space>,
    /// The last write found the disk full.
    pub(crate) waits_for_space: bool,
}

enum Written {
    Nothing,
    Something,
    DiskIsFull,
}

impl RowWriter {
    /// Runs until the queue is closed and empty, or until the table has failed.
    pub(crate) fn run(mut self) {
        loop {
            {
                let mut state = self.queue.state.lock();
                while state.works.is_empty() && !state.closing {
                    self.queue.changed.wait(&mut state);
                }
                if state.works.is_empty() {
                    return;
                }
            }
            if matches!(self.write(), Written::DiskIsFull) {
                let mut state = self.queue.state.lock();
                if state.closing {
                    drop(state);
                    return self.give_up(&StorageError::Closed, Vec::new());
                }
                self.queue
                    .changed
                    .wait_for(&mut state, FULL_DISK_RETRY_DELAY);
            }
        }
    }

    /// Writes the current contents of the queue. Returns false if nothing was written.
    pub(crate) fn run_once(&mut self) -> bool {
        matches!(self.write(), Written::Something)
    }

    fn write(&mut self) -> Written {
        let mut works = self.queue.take();
        if works.is_empty() {
            return Written::Nothing;
        }
        let synced = works.iter().any(|work| work.done.is_some());
        let durability = if synced {
            Durability::Synced
        } else {
            Durability::Buffered
        };
        let changes: Vec<_> = works
            .iter_mut()
            .flat_map(|work| std::mem::take(&mut work.changes))
            .collect();
        let written = if self.space.finds_room_for(TABLE_ROOM_BYTES) {
            self.tables.write(&changes, durability)
        } else {
            Err(TablesError::no_space())
        };
        match written {
            Ok(()) => {
                self.waits_for_space = false;
                self.queue.finished(self.clock.now());
                works
                    .into_iter()
                    .filter_map(|work| work.done)
                    .for_each(|done| done(Ok(())));
                Written::Something
            }
            // Writing the same rows again is harmless, and no later rows are written before them.
            Err(TablesError::NoSpace(error)) => {
                works[0].changes = changes;
                self.queue.put_back(works, self.clock.now());
                if self.space.release_ballast() {
                    return Written::Something;
                }
                if !std::mem::replace(&mut self.waits_for_space, true) {
                    tracing::warn!(error = %ErrorChain(&*error), "cannot write state rows because the disk is full; trying again");
                }
                Written::DiskIsFull
            }
            Err(error) => {
                self.give_up(&error.into(), works);
                Written::Nothing
            }
        }
    }

    fn give_up(&self, error: &StorageError, works: Vec<RowWork>) {
        let rest = self.queue.fail(error);
        if !matches!(error, StorageError::Closed) {
            self.failure.report(error);
        }
        for done in works.into_iter().chain(rest).filter_map(|work| work.done) {
            done(Err(error.clone()));
        }
    }
}
