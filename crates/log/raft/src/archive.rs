//! The places of records that a replica does not have, or cannot read. The broker provides them.

use std::ops::Range;

use flotilla_state::partition::RewrittenBatch;
use flotilla_types::{LogIndex, Offset, RaftGroupId, Timestamp};
use futures::future::BoxFuture;

/// The records that have left the disks. The end of each range is the local start offset.
pub trait Archive: Send + Sync {
    /// Returns the next batches of the range, of about `bytes_max`. It always advances.
    fn read(
        &self,
        group: RaftGroupId,
        offsets: Range<Offset>,
        bytes_max: usize,
    ) -> BoxFuture<'_, Result<CommittedBatches, CopyError>>;

    /// An offset below which the range has no record with this timestamp or a later one.
    fn seek(
        &self,
        group: RaftGroupId,
        offsets: Range<Offset>,
        timestamp: Timestamp,
    ) -> BoxFuture<'_, Result<Offset, CopyError>>;
}

/// The other copies of records that are damaged on this disk.
pub trait Copies: Send + Sync {
    /// Returns the next batches of the range, of about `bytes_max`. It always advances.
    fn read(
        &self,
        damaged: DamagedRecords,
        bytes_max: usize,
    ) -> BoxFuture<'_, Result<CommittedBatches, CopyError>>;
}

/// Records in entries that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedRecords {
    pub group: RaftGroupId,
    pub offsets: Range<Offset>,
    /// The run of the compaction that has written them. A copy from before it may have records that it has removed.
    pub run: Option<u64>,
    /// The last entry that the replica has applied.
    pub applied: LogIndex,
}

/// Why records cannot be read elsewhere.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct CopyError {
    /// For users.
    pub message: String,
    /// Set if it is certain that these records have no intact copy.
    pub lost: Option<Range<Offset>>,
}

impl CopyError {
    /// A copy may exist, but cannot be reached now.
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            lost: None,
        }
    }
}

/// Batches with their append times. There may be gaps between and after them.
#[derive(Debug)]
pub struct CommittedBatches {
    pub batches: Vec<RewrittenBatch>,
    pub next_offset: Offset,
}

impl CommittedBatches {
    /// No records before this offset.
    pub const fn gap_until(next_offset: Offset) -> Self {
        Self {
            batches: Vec::new(),
            next_offset,
        }
    }
}
