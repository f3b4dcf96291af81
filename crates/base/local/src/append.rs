//! Appends record batches to the partitions that this node leads.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::ApiError;
use flotilla_types::{ErrorCode, Offset, PartitionIndex, Principal, Timestamp, TopicName};
use futures::channel::oneshot;
use futures::future::BoxFuture;

/// The two halves with which one connection appends.
pub struct Appending {
    pub appender: Box<dyn Appender>,
    /// Validates and proposes the batches, and delivers their outcomes. It never ends. The connection must keep polling it
    /// while it waits for anything else, because other producers can wait for its batches. Dropping it abandons them.
    pub work: BoxFuture<'static, ()>,
}

/// Accepts the batches of one connection.
pub trait Appender: Send {
    /// Accepts the batches of one request. The batches of a partition are appended in the order of these calls. Waits while
    /// the node has no memory for them. A node that does not lead a partition refuses its batch with `NOT_LEADER`.
    fn append<'a>(&'a mut self, caller: &'a Principal, appends: Vec<Append>) -> BoxFuture<'a, ()>;
}

/// One record batch of a Kafka producer.
#[derive(Debug)]
pub struct Append {
    pub topic: TopicName,
    pub partition: PartitionIndex,
    pub batch: Bytes,
    pub timeout: Duration,
    pub order: AppendOrder,
    /// Must be set if and only if the batch is transactional.
    pub transaction: Option<AppendTransaction>,
    pub reply: AppendReply,
}

/// The transaction of a batch.
#[derive(Clone, Debug)]
pub struct AppendTransaction {
    /// The transactional id of the producer.
    pub id: Arc<str>,
    /// The batch adds its partition to the transaction. Otherwise the producer must have added it.
    pub joins: bool,
}

/// How a batch relates to the previous one for its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendOrder {
    /// The batch does not depend on earlier ones.
    Independent,
    /// The batch is refused if the previous one fails and its producer will send it again.
    AfterPrevious,
}

/// A batch that a majority of the replicas has on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendReceipt {
    pub base_offset: Offset,
    /// The timestamp that the leader has given the records.
    pub append_time: Option<Timestamp>,
    pub log_start: Option<Offset>,
}

/// Delivers the outcome of a batch to its [`PendingAppend`].
#[derive(Debug)]
pub struct AppendReply(oneshot::Sender<Result<AppendReceipt, ApiError>>);

/// A batch whose outcome is not known yet.
#[derive(Debug)]
#[must_use = "the batch is acknowledged only by `wait`"]
pub struct PendingAppend(oneshot::Receiver<Result<AppendReceipt, ApiError>>);

impl AppendReply {
    pub fn channel() -> (Self, PendingAppend) {
        let (sender, receiver) = oneshot::channel();
        (Self(sender), PendingAppend(receiver))
    }

    pub fn send(self, outcome: Result<AppendReceipt, ApiError>) {
        // Fails if the client has disconnected.
        let _ = self.0.send(outcome);
    }
}

impl PendingAppend {
    pub async fn wait(self) -> Result<AppendReceipt, ApiError> {
        self.0.await.unwrap_or_else(|_| {
            let message = "the node has abandoned the batch: it may still be stored";
            Err(ApiError::new(ErrorCode::ResultUnknown, message))
        })
    }
}
