//! The place of the records that have left the disks. The broker provides it.

use std::ops::Range;

use flotilla_state::partition::RewrittenBatch;
use flotilla_types::{Offset, RaftGroupId, Timestamp};
use futures::future::BoxFuture;

/// The end of each range is the local start offset. The errors are messages for users.
pub trait Archive: Send + Sync {
    /// Returns the next batches of the range, of about `bytes_max`. It always advances.
    fn read(
        &self,
        group: RaftGroupId,
        offsets: Range<Offset>,
        bytes_max: usize,
    ) -> BoxFuture<'_, Result<CommittedBatches, String>>;

    /// An offset below which the range has no record with this timestamp or a later one.
    fn seek(
        &self,
        group: RaftGroupId,
        offsets: Range<Offset>,
        timestamp: Timestamp,
    ) -> BoxFuture<'_, Result<Offset, String>>;
}

/// Batches with their append times. There may be gaps between and after them.
#[derive(Debug)]
pub struct CommittedBatches {
    pub batches: Vec<RewrittenBatch>,
    pub next_offset: Offset,
}
