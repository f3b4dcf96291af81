//! The changes that are sent to the writer, each with its completion.

use std::sync::Arc;

use bytes::Bytes;
use flotilla_types::{LogId, LogIndex};

use super::file::JournalFileHandle;
use super::group::Group;
use crate::entry::{Completion, LogEntry};
use crate::error::StorageError;
use crate::life::Life;

/// A queued change. It has already taken effect in memory.
#[derive(Debug)]
pub(crate) struct Mutation {
    pub(crate) change: Change,
    pub(crate) done: Done,
    /// Its position in the order of submission, from 1. The queue sets it.
    pub(crate) number: u64,
}

#[derive(Debug)]
pub(crate) enum Change {
    Append {
        group: Arc<Group>,
        life: Life,
        entries: Vec<LogEntry>,
        /// The entries replace the end of the log.
        replaces: bool,
    },
    Vote {
        group: Arc<Group>,
        vote: Bytes,
    },
    Truncate {
        group: Arc<Group>,
        first_removed: LogIndex,
    },
    Purge {
        group: Arc<Group>,
        last_purged: LogId,
    },
    Remove {
        group: Arc<Group>,
    },
    Reset {
        group: Arc<Group>,
        life: Life,
    },
    /// Changes nothing. Completes when everything before it is durable.
    Barrier,
    /// Changes nothing. Reports the error in the order of submission.
    Refused(StorageError),
    /// Copies needed data from the oldest full files to the end of the journal, if it has at most this many bytes
    /// per file.
    CopyForward {
        copy_bytes_max: u64,
        released: Released,
    },
    /// Begins a new file. No earlier file is reused.
    Rotate,
    ShutDown,
}

/// A completion that is always called. If it is dropped without a result, it reports that storage was closed.
pub(crate) struct Done(Option<Completion>);

/// A change that the writer did not accept because it has ended. Dropping it runs its completion, so no lock may be
/// held at that time.
pub(crate) struct Unsent(
    #[expect(dead_code, reason = "it is there to be dropped")] pub(super) Option<Mutation>,
);

/// The files that the writer has released.
pub(crate) type Released = Arc<parking_lot::Mutex<Vec<Arc<JournalFileHandle>>>>;

impl Mutation {
    pub(crate) fn new(change: Change, done: Completion) -> Self {
        Self {
            change,
            done: Done(Some(done)),
            number: 0,
        }
    }
}

impl Change {
    /// Approximate number of bytes that the change adds to a write.
    pub(crate) fn bytes(&self) -> u64 {
        let payload = match self {
            Self::Append { entries, .. } => return entries.iter().map(entry_bytes).sum(),
            Self::Vote { vote, .. } => vote.len(),
            _ => 0,
        };
        (super::format::FRAME_HEADER_BYTES + payload) as u64
    }
}

pub(crate) fn entry_bytes(entry: &LogEntry) -> u64 {
    (super::format::FRAME_HEADER_BYTES + entry.payload.len()) as u64
}

impl Done {
    pub(crate) fn complete(mut self, outcome: Result<(), StorageError>) {
        if let Some(completion) = self.0.take() {
            completion(outcome);
        }
    }
}

impl Drop for Done {
    fn drop(&mut self) {
        if let Some(completion) = self.0.take() {
            completion(Err(StorageError::Closed));
        }
    }
}

impl std::fmt::Debug for Done {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Done")
    }
}
