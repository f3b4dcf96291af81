//! The entries of a Raft log. Storage does not interpret the payload.

use bytes::Bytes;
use flotilla_types::LogId;

use crate::error::StorageError;

/// One entry of a Raft log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    pub id: LogId,
    pub kind: EntryKind,
    pub payload: Bytes,
}

/// The kind of an entry. The numbers are stored on disk and must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// Written by a new leader to find out which entries are committed. It has no payload.
    Blank,
    /// A change of the group's members.
    Membership,
    /// A command for the state machine.
    Command,
}

/// The first and last positions of a Raft log. Both are inclusive, like all Raft pointers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogBounds {
    /// All entries up to this one are permanently deleted.
    pub last_purged: Option<LogId>,
    /// The last entry, or `last_purged` if there is no later entry.
    pub last: Option<LogId>,
}

/// Called once with the result of a durable change. It runs on the writer thread after the sync that covers the
/// change, strictly in the order in which the changes were submitted. It must not block.
pub type Completion = Box<dyn FnOnce(Result<(), StorageError>) + Send + 'static>;

impl EntryKind {
    pub(crate) const fn to_byte(self) -> u8 {
        match self {
            Self::Blank => 0,
            Self::Membership => 1,
            Self::Command => 2,
        }
    }

    pub(crate) const fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            0 => Some(Self::Blank),
            1 => Some(Self::Membership),
            2 => Some(Self::Command),
            _ => None,
        }
    }
}
