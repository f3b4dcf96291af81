//! Sizes of compacted partitions, and what compaction has removed.

use flotilla_protocol::ApiError;
use flotilla_types::{PartitionIndex, Timestamp, TopicName};

use super::{Admin, Scope};
use crate::ClientError;

/// A partition of a compacted topic. Its sizes are those of the record batches, in bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompactionDescription {
    pub topic: TopicName,
    pub index: PartitionIndex,
    pub bytes: u64,
    /// The part that was added since the last compaction.
    pub new_bytes: u64,
    /// When the last compaction ended. `None` if there was none.
    pub ended_at: Option<Timestamp>,
    /// By how much the last compaction has made the partition smaller.
    pub removed_bytes: u64,
}

impl Admin {
    /// Describes the partitions of the compacted topics that the caller may describe, if their leaders can be reached.
    pub async fn describe_compaction(&self) -> Result<Vec<CompactionDescription>, ClientError> {
        let response = self.ask_for_cluster(Scope::Visible).await?;
        let partitions = response.partitions.into_iter();
        let compacted = partitions.filter_map(|partition| {
            let status = partition.compaction?;
            let topic = TopicName::parse(&partition.topic).map_err(ApiError::from);
            Some(topic.map(|topic| CompactionDescription {
                topic,
                index: PartitionIndex::new(partition.index),
                bytes: status.bytes,
                new_bytes: status.new_bytes,
                ended_at: status.ended_at_ms.map(Timestamp::from_millis),
                removed_bytes: status.removed_bytes,
            }))
        });
        Ok(compacted.collect::<Result<_, _>>()?)
    }
}
