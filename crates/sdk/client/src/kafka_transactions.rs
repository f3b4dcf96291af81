//! Calls for transactions of Kafka's clients. Only the Kafka interface of a node can make them. It translates between two
//! wire formats, so it uses the generated messages.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::ErrorReason;
use flotilla_protocol::internal::v1::kafka_transactions_client::KafkaTransactionsClient;
pub use flotilla_protocol::internal::v1::{
    AbortTransactionRequest, AbortTransactionResponse, AddOffsetsRequest, AddOffsetsResponse,
    CheckSupportRequest, CheckSupportResponse, DescribeTransactionRequest,
    DescribeTransactionResponse, EndTransactionRequest, EndTransactionResponse, EnlistRequest,
    EnlistResponse, InitTransactionsRequest, InitTransactionsResponse, ListPendingOffsetsRequest,
    ListPendingOffsetsResponse, ListTransactionsRequest, ListTransactionsResponse, OpenTransaction,
    RefusedPartitions, TopicPartitions, TransactionProducer, TransactionRefusal, TransactionState,
    TransactionSummary,
};
use flotilla_protocol::limits::TRANSACTION_LIST_BYTES_MAX;
use flotilla_protocol::v1::DescribeProducersRequest;
pub use flotilla_protocol::v1::PartitionProducer;
use flotilla_protocol::v1::producers_client::ProducersClient;
use flotilla_types::TopicName;

use crate::ClientError;
use crate::core::{Core, within};

/// Timeout of a call. Kafka's clients retry by themselves, possibly on another node.
const CALL_TIMEOUT: Duration = Duration::from_secs(8);

/// The calls of `flotilla.internal.v1.KafkaTransactions`.
#[derive(Clone, Debug)]
pub struct KafkaTransactions {
    pub(crate) core: Arc<Core>,
}

macro_rules! calls {
    ($($name:ident($request:ty) -> $response:ty;)*) => {
        $(pub async fn $name(&self, request: &$request) -> Result<$response, ClientError> {
            let send = |channel, timeout| async move {
                let client = KafkaTransactionsClient::new(channel);
                let mut client = client.max_decoding_message_size(TRANSACTION_LIST_BYTES_MAX);
                client.$name(within(timeout, <$request>::clone(request))).await
            };
            Ok(self.core.attempt_nth(0, CALL_TIMEOUT, &send).await?)
        })*
    };
}

impl KafkaTransactions {
    calls! {
        check_support(CheckSupportRequest) -> CheckSupportResponse;
        init(InitTransactionsRequest) -> InitTransactionsResponse;
        enlist(EnlistRequest) -> EnlistResponse;
        add_offsets(AddOffsetsRequest) -> AddOffsetsResponse;
        end(EndTransactionRequest) -> EndTransactionResponse;
        abort(AbortTransactionRequest) -> AbortTransactionResponse;
        describe(DescribeTransactionRequest) -> DescribeTransactionResponse;
        list(ListTransactionsRequest) -> ListTransactionsResponse;
        list_pending_offsets(ListPendingOffsetsRequest) -> ListPendingOffsetsResponse;
    }

    /// The producers that a partition remembers.
    pub async fn producers(
        &self,
        topic: &TopicName,
        partition: u32,
    ) -> Result<Vec<PartitionProducer>, ClientError> {
        let send = |channel, timeout| async move {
            let request = DescribeProducersRequest {
                topic: topic.to_string(),
                partition,
                ..DescribeProducersRequest::default()
            };
            ProducersClient::new(channel)
                .describe_producers(within(timeout, request))
                .await
        };
        let described = self.core.attempt_nth(0, CALL_TIMEOUT, &send).await?;
        Ok(described.producers)
    }

    /// The partitions whose committed offsets an unfinished transaction may change. Call this before the offsets are
    /// read. A cluster that does not support transactions has none.
    pub async fn unstable_partitions(
        &self,
        group_id: &str,
    ) -> Result<Vec<TopicPartitions>, ClientError> {
        let request = ListPendingOffsetsRequest {
            group_id: group_id.to_owned(),
        };
        match self.list_pending_offsets(&request).await {
            Ok(response) => Ok(response.partitions),
            Err(error) if error.reason() == Some(ErrorReason::TransactionsUnsupported) => {
                Ok(Vec::new())
            }
            Err(error) => Err(error),
        }
    }
}
