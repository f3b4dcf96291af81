//! What a connection keeps between its fetches: the fetch session, and a reader for each partition.
//!
//! Readers are kept with or without a session. A reader is used again only if the next fetch starts at its position. No
//! task or timer belongs to an idle partition: each has a future in one set, which wakes the connection.

mod partition;
mod set;
mod watches;

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

pub(crate) use self::partition::{FetchPartition, Source, Wanted};
pub(crate) use self::set::{FetchSet, Selection};
use crate::limits::KAFKA_READER_IDLE_MS_MAX;

/// How often an idle partition is read, to find changes that cause no event, such as a lost majority.
pub(crate) const RECHECK_INTERVAL: Duration = Duration::from_secs(2);
const READER_IDLE_MAX: Duration = Duration::from_millis(KAFKA_READER_IDLE_MS_MAX);

#[derive(Default)]
pub(crate) struct Fetches(Arc<Mutex<Kept>>);

#[derive(Default)]
pub(crate) struct Kept {
    pub(crate) set: FetchSet,
    /// Runs while the set may have readers.
    sweeper: Option<AbortOnDropHandle<()>>,
}

impl Fetches {
    /// A connection handles one fetch at a time, so the lock is contended only by the sweeper.
    pub(crate) async fn lock(&self) -> MutexGuard<'_, Kept> {
        let mut kept = self.0.lock().await;
        if kept.sweeper.is_none() {
            let sweeping = sweep(Arc::downgrade(&self.0));
            kept.sweeper = Some(AbortOnDropHandle::new(tokio::spawn(sweeping)));
        }
        kept
    }
}

/// Closes idle readers, so that a consumer that has paused does not hold the batches that were read in advance.
async fn sweep(shared: Weak<Mutex<Kept>>) {
    loop {
        sleep(READER_IDLE_MAX / 2).await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        let mut kept = shared.lock().await;
        if !kept.set.close_idle(Instant::now(), READER_IDLE_MAX) {
            kept.sweeper = None;
            return;
        }
    }
}
