//! Deliveries of a subscription, as its endpoint sees them.

use serde::{Deserialize, Serialize};

use super::{FencingToken, Offset, RecordValue, TopicPartition};

/// A request to the endpoint with one message. It succeeds if the endpoint accepts the message. Otherwise, the message
/// must be delivered again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Delivery {
    pub subscription: String,
    pub partition: TopicPartition,
    pub offset: Offset,
    /// `None` if it is not an intact value of the run.
    pub value: Option<RecordValue>,
    /// Number of the attempt, from 1.
    pub attempt: u32,
}

/// A node was seen as the owner of the subscription. One process looks again and again, and records each result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeliveryOwner {
    pub subscription: String,
    pub token: FencingToken,
}

/// Waits until all messages of a subscription are delivered, after all faults have ended, and reads its dead letters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FinalDeliveries {
    pub subscription: String,
    pub topic: String,
    pub dead_letter_topic: String,
    /// Maximum number of deliveries that a new owner repeats.
    pub repeated_max: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeliveryResult {
    /// Number of messages that are neither delivered nor in the dead-letter topic.
    pub open: u64,
    /// The values in the dead-letter topic. `None` for a value that is not intact.
    pub dead_letters: Vec<Option<RecordValue>>,
}
