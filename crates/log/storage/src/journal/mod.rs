//! The journal: one append-only log for all Raft groups of a node.
//!
//! ```text
//!  append, vote, truncate, purge        ┌──────── journal/ ─────────────────────────┐
//!     │ index, under the group's lock   │ 0000000007.log   full, indexed            │
//!     ▼                                 │ 0000000008.log   full, indexed            │
//!  queue ──► writer: one write, ───────►│ 0000000009.log   current                  │
//!            one sync, completions      │ spare-3          allocated, waits its turn│
//!                                       └───────────────────────────────────────────┘
//! ```
//!
//! Invariants:
//!
//! - A completion runs after the sync that covers its change. Completions run in the order of submission.
//! - The entries of a group form one contiguous range. They are readable before they are durable.
//! - Each write is synced before the next one begins, and starts on a new page. A complete write therefore proves that
//!   everything before it was durable. If an earlier write is invalid at startup, acknowledged data is damaged, and the
//!   node stops. An invalid write after the last complete one is an incomplete write that was never acknowledged.
//! - A file is released only when everything that is still needed in it is durable in another place.
//!
//! The journal does not interpret payloads, and does not decide when entries may leave it: the sealer does. After a
//! failed write it does not continue: it reports the failure and acknowledges nothing more.

mod block;
mod cache;
mod chain;
mod check;
mod dwindling;
mod file;
mod files;
mod format;
mod group;
mod handle;
mod mutation;
mod prefetch;
mod queue;
mod read;
mod recovery;
mod release;
mod replay;
mod scan;
mod shared;
mod slowness;
mod spares;
mod sync_pace;
mod table;
mod writer;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::PathBuf;

use bytes::Bytes;
use flotilla_types::{LogId, LogIndex, RaftGroupId};

use crate::life::Life;

pub(crate) use chain::parse_file_name;
pub(crate) use check::FileCheck;
pub(crate) use handle::Journal;
pub(crate) use mutation::Released;
pub(crate) use writer::Writer;

/// The configuration of the journal.
#[derive(Clone, Debug)]
pub(crate) struct JournalConfig {
    /// Directory of the journal files. It is created if it does not exist.
    pub(crate) directory: PathBuf,
    /// Size of one journal file, in bytes, rounded up to pages.
    pub(crate) file_bytes: u64,
    /// Maximum number of released files that are kept for reuse.
    pub(crate) spare_files_max: usize,
    /// Bytes of written entries that stay in memory, for the whole node.
    pub(crate) cache_bytes: usize,
    /// A random number that is different at each start. It ensures that no payload looks like a valid frame.
    pub(crate) salt: u64,
}

/// The state that was found at startup.
#[derive(Debug, Default)]
pub(crate) struct Recovered {
    pub(crate) groups: BTreeMap<RaftGroupId, RecoveredGroup>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecoveredGroup {
    pub(crate) vote: Option<Bytes>,
    pub(crate) last_purged: Option<LogId>,
    /// The last entry that was in a segment when its journal file was released. The segments must reach at least
    /// this entry, otherwise acknowledged entries are missing.
    pub(crate) sealed: Option<LogId>,
    /// First and last entry in the journal, both inclusive.
    pub(crate) range: Option<(LogId, LogId)>,
    pub(crate) removed: bool,
    /// The current life of the log.
    pub(crate) life: Life,
}

/// A journal file, as the sealer sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JournalFile {
    pub(crate) sequence: u32,
    /// Bytes in use.
    pub(crate) bytes: u64,
    /// Nothing more is written to the file.
    pub(crate) full: bool,
    /// For each group, the first and last entry in the file that was not yet sealed, purged, truncated or removed.
    /// Both are inclusive.
    pub(crate) groups: Vec<(RaftGroupId, LogIndex, LogIndex)>,
}

/// Whether the journal has created the file with this name. The root of a volume also has others.
pub(crate) fn is_journal_file(name: &str) -> bool {
    parse_file_name(name).is_some() || spares::is_spare(name)
}
