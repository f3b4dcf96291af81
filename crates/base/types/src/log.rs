//! Positions in a log.
//!
//! ```text
//!  offset     0        3    5            visible to users: every record has an offset, without gaps
//!             |-batch--|-b--|-batch--|
//!  log index  1   2    3    4    5       used by Raft: every entry has an index; blank and
//!            blank           member      membership entries have no offset
//! ```
//!
//! Offset ranges are half-open: the log end offset is the next offset to be assigned. Raft pointers are
//! inclusive: `last`, `applied` and `purged` refer to an existing entry. Only the `raft` crate converts between
//! the two.

use std::fmt;

use crate::ids::{Term, id};

id! {
    /// Position of a record in a partition, from 0.
    Offset(u64)
}
id! {
    /// Index of an entry in a raft log.
    LogIndex(u64)
}

impl Offset {
    pub const ZERO: Self = Self::new(0);

    /// The offset `count` records later.
    #[must_use]
    pub const fn advance(self, count: u64) -> Self {
        Self::new(self.get() + count)
    }

    /// The number of records from `start` (inclusive) to this offset (exclusive), or 0 if `start` is greater.
    pub const fn distance_from(self, start: Self) -> u64 {
        self.get().saturating_sub(start.get())
    }
}

impl LogIndex {
    #[must_use]
    pub const fn next(self) -> Self {
        Self::new(self.get() + 1)
    }

    /// The index before this one, if there is one.
    pub const fn previous(self) -> Option<Self> {
        match self.get().checked_sub(1) {
            Some(index) => Some(Self::new(index)),
            None => None,
        }
    }
}

/// Identifies a raft log entry by its leader and index. Entries with equal log ids are identical.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogId {
    pub term: Term,
    pub index: LogIndex,
}

impl LogId {
    pub const fn new(term: Term, index: LogIndex) -> Self {
        Self { term, index }
    }
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.term, self.index)
    }
}
