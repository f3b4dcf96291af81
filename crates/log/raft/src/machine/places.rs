//! The results of searches for records in the log of a partition.

use flotilla_types::{LogIndex, Offset, Timestamp};

/// The first batch of a log that was appended at a certain time or later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OldestKept {
    /// The requested time.
    pub(crate) bound: Timestamp,
    pub(crate) offset: Offset,
    /// The batch is at this index or after it.
    pub(crate) index: LogIndex,
    /// `None` if there is no such batch yet.
    pub(crate) appended_at: Option<Timestamp>,
}

/// Where the records at an offset are that a finished run has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) run: u64,
    /// The entry with these records. `None` if none are left.
    pub(crate) index: Option<LogIndex>,
    /// The offset after the records of this entry.
    pub(crate) end: Offset,
}

/// Where the search for an offset starts: at this index or after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IndexBound {
    /// Known from memory.
    At(LogIndex),
    /// The row at or before the offset must be read from storage.
    Stored,
}
