//! The calls of a queue's workers.

use serde::{Deserialize, Serialize};

use super::{Delivery, Nanos};

/// Asks a queue for messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Receive {}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lease {
    pub message: Delivery,
    /// All messages of a key are in one partition, and the queue keeps their order.
    pub key: Option<String>,
    /// Unique in the run.
    pub receipt: String,
    /// How long the lease lasts, unless it is renewed.
    pub duration: Nanos,
    /// Whether the message becomes a dead letter if this attempt fails.
    #[serde(default)]
    pub is_last_attempt: bool,
}

/// Ends or renews one lease. The settlements of one request are separate operations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settle {
    pub receipt: String,
    pub action: SettleAction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SettleAction {
    Accept,
    Release,
    Reject,
    Renew,
    Defer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SettleOutcome {
    /// The lease was valid, or no other worker has had the message since it ended.
    Settled,
    /// The message was finished before, possibly by an earlier attempt of this call.
    AlreadyFinished,
    /// Nothing has changed.
    Refused,
}
