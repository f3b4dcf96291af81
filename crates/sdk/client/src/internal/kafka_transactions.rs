//! Calls for transactions of Kafka's clients. Only the Kafka interface of a node can make them. It translates between two
//! wire formats, so it uses the generated messages.

use std::sync::Arc;
use std::time::Duration;

pub use flotilla_protocol::internal::v1::{
    AbortTransactionRequest, AbortTransactionResponse, AddOffsetsRequest, AddOffsetsResponse,
    CheckSupportRequest, CheckSupportResponse, DescribeTransactionRequest,
    DescribeTransactionResponse, EndTransactionRequest, EndTransactionResponse, EnlistRequest,
    EnlistResponse, InitTransactionsRequest, InitTransactionsResponse, ListPendingOffsetsRequest,
    ListPendingOffsetsResponse, ListTransactionsRequest, ListTransactionsResponse, OpenTransaction,
    RefusedPartitions, TopicPartitions, TransactionProducer, TransactionRefusal, TransactionState,
    TransactionSummary,
};
use flotilla_protocol::v1::DescribeProducersRequest;
pub use flotilla_protocol::v1::PartitionProducer;
use flotilla_protocol::{ErrorReason, Rpc, WireMessage};
use flotilla_types::TopicName;

use crate::core::{Call, Core};
use crate::{Client, ClientError};

/// Timeout of a call. Kafka's clients retry by themselves, possibly on another node.
const CALL_TIMEOUT: Duration = Duration::from_secs(8);

/// The calls of `flotilla.internal.v1.KafkaTransactions`.
#[derive(Clone, Debug)]
pub struct KafkaTransactions {
    core: Arc<Core>,
}

impl KafkaTransactions {
    pub fn new(client: &Client) -> Self {
        Self {
            core: Arc::clone(&client.core),
        }
    }

    /// Sends a call once.
    pub async fn call<R>(&self, request: &R) -> Result<R::Response, ClientError>
    where
        R: Rpc<Response: WireMessage> + WireMessage,
    {
        Ok(self
            .core
            .attempt_nth(0, CALL_TIMEOUT, Call::new(request))
            .await?)
    }

    /// The producers that a partition remembers.
    pub async fn producers(
        &self,
        topic: &TopicName,
        partition: u32,
    ) -> Result<Vec<PartitionProducer>, ClientError> {
        let request = DescribeProducersRequest {
            topic: topic.to_string(),
            partition,
            ..DescribeProducersRequest::default()
        };
        Ok(self.call(&request).await?.producers)
    }

    /// The partitions whose committed offsets an unfinished transaction may change, and the committed offsets unless the node
    /// is of an earlier release. A cluster that does not support transactions has none.
    pub async fn pending_offsets(
        &self,
        group_id: &str,
    ) -> Result<ListPendingOffsetsResponse, ClientError> {
        let request = ListPendingOffsetsRequest {
            group_id: group_id.to_owned(),
        };
        match self.call(&request).await {
            Err(error) if error.reason() == Some(ErrorReason::TransactionsUnsupported) => {
                Ok(ListPendingOffsetsResponse::default())
            }
            result => result,
        }
    }
}
