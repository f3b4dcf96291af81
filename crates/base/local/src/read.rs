//! Reads record batches from the replicas of this node.

use bytes::Bytes;
use flotilla_protocol::ApiError;
use flotilla_types::{Offset, PartitionIndex, TopicId, TopicName};
use futures::future::BoxFuture;

/// Where a reader starts.
#[derive(Clone, Debug)]
pub struct ReadTarget {
    pub topic: TopicName,
    /// If `None`, any topic with this name.
    pub topic_id: Option<TopicId>,
    pub partition: PartitionIndex,
    pub start: Offset,
}

/// How much one read returns.
#[derive(Clone, Copy, Debug)]
pub struct ReadLimits {
    /// The usual size of a read, in bytes. The last batch may exceed it.
    pub bytes_target: usize,
    /// The exact limit, in bytes. With 0, only the offsets of the log are returned.
    pub bytes_max: usize,
    /// The first batch is returned even if it exceeds a `bytes_max` above 0.
    pub needs_progress: bool,
}

/// The offsets of a log at the time of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogOffsets {
    pub log_start: Offset,
    pub high_watermark: Offset,
}

/// The next batches of a partition.
#[derive(Clone, Debug)]
pub struct ReadResult {
    /// Whole batches. The first one may begin before the position of the reader.
    pub batches: Vec<Bytes>,
    /// The new position. In a compacted log, it may be after the end of the last batch.
    pub next: Offset,
    pub log: LogOffsets,
    /// There is no majority, so this replica may be behind.
    pub is_copy: bool,
}

/// Follows the replica of one partition for one caller. It cannot be used after an error.
///
/// The interface counts the batches against the quota of its caller, and against the memory budget until they are sent.
pub trait PartitionReader: Send + Sync {
    /// Checks access, and returns the batches that are available. It does not wait for new ones.
    fn read(&mut self, limits: ReadLimits) -> BoxFuture<'_, Result<ReadResult, ApiError>>;

    /// Completes when there is more to read, or when the metadata, the leader or the log start offset has changed since the
    /// last read began. Changes that come with time, such as a lost majority, are seen only by the next read.
    fn changed(&self) -> BoxFuture<'static, ()>;
}
