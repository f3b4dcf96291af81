//! The interface that executes the commands of the text protocol.

use std::time::Duration;

use flotilla_client::{
    ClientError, Offset, OffsetSpec, PartitionIndex, Publication, Published, TopicName,
};
use flotilla_net::RemoteCertificate;
use futures::future::BoxFuture;

use crate::error::TextError;
use crate::response::TextRecord;

/// Executes commands. Every future must complete within a bounded time, even if the cluster does not respond.
pub trait TextBackend: Send + Sync + 'static {
    /// The caller of a connection.
    type Caller: Clone + Send + Sync + 'static;

    /// The caller of a new connection without a token. The certificate is available after the first read.
    fn initial_caller(&self, certificate: &RemoteCertificate) -> Self::Caller;

    /// The caller with this token, on the connection of `previous`. The error must not contain the token; it is usually
    /// [`Unauthenticated`](super::TextCode::Broker(ErrorCode::Unauthenticated)).
    fn authenticate(
        &self,
        previous: &Self::Caller,
        token: String,
    ) -> impl Future<Output = Result<Self::Caller, TextError>> + Send;

    /// Whether the caller of a new connection is refused until it sends a token. `None` while that is not known.
    fn needs_token(&self, _caller: &Self::Caller) -> impl Future<Output = Option<bool>> + Send {
        async { Some(false) }
    }

    /// The number of partitions of the topic. It is called for every record and for many fetches, so the result should
    /// be cached. `UNKNOWN_TOPIC` should be returned without waiting for the topic to be created.
    fn partitions(
        &self,
        caller: &Self::Caller,
        topic: &TopicName,
    ) -> impl Future<Output = Result<u32, ClientError>> + Send;

    /// Creates a topic with one partition. When it returns, records can be published to the topic.
    fn create_topic(
        &self,
        caller: &Self::Caller,
        topic: &TopicName,
    ) -> impl Future<Output = Result<(), ClientError>> + Send;

    /// Adds the record to a queue. This can wait while the queue is full. The [`Receipt`] is ready when the record is
    /// stored. A connection queues its records one after another without waiting for receipts, so the records of one
    /// partition must be stored in the order in which they were queued. Several receipts are awaited at the same time.
    /// Dropping a receipt does not cancel the record.
    fn publish(
        &self,
        caller: &Self::Caller,
        publication: Publication,
    ) -> impl Future<Output = Result<Receipt, ClientError>> + Send;

    /// Reads records. The future is dropped when the node stops.
    fn fetch(
        &self,
        caller: &Self::Caller,
        query: TextFetch,
    ) -> impl Future<Output = Result<TextFetched, ClientError>> + Send;
}

/// Ready when a record is stored, when it is definitely not stored, or when the result is unknown.
pub type Receipt = BoxFuture<'static, Result<Published, ClientError>>;

/// A request to read records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextFetch {
    pub topic: TopicName,
    pub partition: PartitionIndex,
    /// An offset from the log start offset to the high watermark, inclusive. For other offsets, the error is
    /// `OFFSET_OUT_OF_RANGE`, if possible with the available offsets.
    pub start: OffsetSpec,
    /// Maximum number of records, at least 1.
    pub records_max: usize,
    /// Maximum size of the values. The first record is returned even if it is larger.
    pub bytes_max: usize,
    /// Time to wait if there is no record at the start yet. Zero does not wait.
    pub wait: Duration,
}

/// The result of a [`TextFetch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextFetched {
    /// The records in the order of their offsets. Empty if there was none within the timeout.
    pub records: Vec<TextRecord>,
    /// The offset for the next request.
    pub next_offset: Offset,
    pub log_start: Offset,
    pub high_watermark: Offset,
}
