//! Keeps openraft running on a log with damaged entries. All of them are committed, and applied.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use flotilla_storage::{GroupLog, StorageError};
use flotilla_types::{LogIndex, Term};

/// The entry at which replication has last met damage. A follower that needs it gets the snapshot when the entry is purged.
#[derive(Debug, Default)]
pub(crate) struct ReplicationBarrier {
    /// One more than its index, or 0.
    after: AtomicU64,
}

impl ReplicationBarrier {
    pub(super) fn set(&self, index: u64) {
        self.after.store(index + 1, Ordering::Relaxed);
    }

    pub(crate) fn is_at(&self, index: u64) -> bool {
        self.after.load(Ordering::Relaxed) == index + 1
    }
}

/// A damaged entry counts as one of the term before it. That is exact unless a term began in the damage. Then it affects only
/// entries that no follower can get.
pub(super) fn term_at(log: &GroupLog, index: LogIndex) -> io::Result<Term> {
    let term = match read_term(log, index) {
        Err(error) if error.damaged_entry().is_some() => {
            let damaged = log.damaged_around(index).map_err(io::Error::other)?;
            let purged = log.bounds().last_purged;
            match damaged.start.get().checked_sub(1).map(LogIndex::new) {
                Some(before) if Some(before) > purged.map(|id| id.index) => read_term(log, before),
                Some(_) | None => Ok(Some(purged.map_or(Term::new(0), |id| id.term))),
            }
        }
        read => read,
    };
    term.map_err(io::Error::other)?
        .ok_or_else(|| io::Error::other(format!("the log entry at index {index} is missing")))
}

/// Like a consumer, which can read the intact entries of a damaged block.
fn read_term(log: &GroupLog, index: LogIndex) -> Result<Option<Term>, StorageError> {
    log.term_at(index).or_else(|error| {
        error.damaged_entry().ok_or(error)?;
        let entries = log.read_at_least(index..index.next(), 0)?;
        Ok(entries.first().map(|entry| entry.id.term))
    })
}
