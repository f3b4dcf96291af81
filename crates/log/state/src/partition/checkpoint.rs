//! The checkpoints in the log of a partition. All replicas have the same ones.

use flotilla_types::{LogIndex, Offset, Timestamp};

/// The entry that ends an interval of the log. Segments never contain entries of two intervals, retention deletes
/// whole intervals, and a snapshot contains the state as of this entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The last entry of the interval.
    pub index: LogIndex,
    /// The offset of the first record after the interval.
    pub end_offset: Offset,
    /// Bytes of record batches in the interval.
    pub bytes: u64,
    /// When the last batch of the interval was appended. Retention uses this time.
    pub appended_at: Timestamp,
}
