//! Appends record batches to the partitions that this node leads.

use std::time::Duration;

use bytes::Bytes;
use flotilla_types::{PartitionIndex, TopicName};

/// One record batch of a Kafka producer.
#[derive(Clone, Debug)]
pub struct Append {
    pub topic: TopicName,
    pub partition: PartitionIndex,
    pub batch: Bytes,
    pub timeout: Duration,
    pub order: AppendOrder,
}

/// How a batch relates to the previous one for its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendOrder {
    /// The batch does not depend on earlier ones.
    Independent,
    /// The batch is refused if the previous one fails and its producer will send it again.
    AfterPrevious,
}
