//! Operations on the log of a partition.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{
    JobGuard, NodeNumber, Offset, ProducerEpoch, ProducerId, RecordHash, RecordValue, Sequence,
    TopicPartition,
};

/// Sends records to one partition, in this order, as one batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Produce {
    pub partition: TopicPartition,
    pub records: Vec<SentRecord>,
    /// Only for an idempotent producer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub producer: Option<ProducerStamp>,
    /// Only for the owner of a job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guard: Option<JobGuard>,
    /// Only for a conditional append: the offset at which the log must end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_offset: Option<Offset>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SentRecord {
    pub value: RecordValue,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message_id: Option<String>,
    /// Only in a compacted topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<RecordKey>,
}

/// The key of a record in a compacted topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordKey {
    pub number: u32,
    /// Whether the record deletes the key.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_deletion: bool,
}

/// Identifies a batch, so that it is recognised when it is sent again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProducerStamp {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
    /// Sequence of the first record. The other records have consecutive sequences.
    pub base_sequence: Sequence,
}

/// The places of the records, one for each, in the order of the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Produced {
    pub places: Vec<Place>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Place {
    pub offset: Offset,
    /// Whether the record was already stored there before this request.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_duplicate: bool,
}

/// Assigns partitions to the consumer without a consumer group, and removes all others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Assign {
    pub partitions: BTreeSet<TopicPartition>,
}

/// Joins a consumer group, which distributes the partitions of topics among its members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Subscribe {
    pub topics: BTreeSet<String>,
}

/// Moves the consumer's position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Seek {
    pub partition: TopicPartition,
    pub to: Offset,
}

/// Fetches the next records of all partitions that are assigned to the consumer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fetch {
    pub assigned_by: AssignedBy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AssignedBy {
    Assign,
    Subscribe,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fetched {
    /// In the order in which the consumer received them.
    pub records: BTreeMap<TopicPartition, Vec<SeenRecord>>,
    /// Partitions that the consumer gained or lost during the fetch.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub rebalanced: BTreeSet<TopicPartition>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SeenRecord {
    pub offset: Offset,
    /// `None` if it is not an intact value of the run.
    pub value: Option<RecordValue>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hash: Option<RecordHash>,
}

/// Reads the high watermark. The result has to be up to date.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TailRead {
    pub partition: TopicPartition,
}

/// Reads the whole log of one replica, after all faults have ended and the cluster is idle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FinalRead {
    pub node: NodeNumber,
    pub partition: TopicPartition,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredLog {
    pub log_start: Offset,
    pub high_watermark: Offset,
    pub records: Vec<SeenRecord>,
}

const fn is_false(flag: &bool) -> bool {
    !*flag
}
