//! Records that a connector writes.

use bytes::Bytes;

/// A record for a topic. Records with the same key go to the same partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Event {
    pub(crate) topic: String,
    pub(crate) key: Option<Bytes>,
    /// `None` is a tombstone.
    pub(crate) value: Option<Bytes>,
    pub(crate) headers: Vec<(String, Option<Bytes>)>,
    /// Default: the time of the change.
    pub(crate) timestamp_ms: Option<i64>,
    /// Overrides the partition of the key.
    pub(crate) partition: Option<u32>,
}

/// Why a change cannot be written as an event. The row goes to the dead-letter topic.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct EventError(pub(crate) String);
