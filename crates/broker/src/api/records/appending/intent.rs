//! What a produce request asks for beside the append: a transaction, or a condition.

use std::sync::Arc;

use flotilla_batch::{BatchFormat, RecordBatch};
use flotilla_local::AppendTransaction;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_protocol::{ApiError, ErrorReason, v1};
use flotilla_raft::{AppendError, AppendTerms, Partition, Ticket};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::groups::transactions::TransactionalId;
use flotilla_state::metadata::FormatLevel;
use flotilla_state::partition::{FirstBatchRule, Rejection};
use flotilla_types::{ErrorCode, Offset, PartitionId, SourcePosition, Timestamp};
use tokio::time::{Instant, timeout_at};

use crate::api::records::response::timed_out;
use crate::api::records::submission::SubmitError;
use crate::api::transactions::{FirstBatch, TransactionService};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::router::Located;

/// From this format level on, every leader checks the condition of an append.
const CONDITIONS_LEVEL: FormatLevel = FormatLevel::new(2);

/// The fields of a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Intent {
    /// Set if and only if the batch is transactional.
    pub(crate) transaction: Option<AppendTransaction>,
    pub(crate) expected_offset: Option<Offset>,
}

/// All that the leader needs to submit a batch.
pub(crate) struct Terms {
    rule: FirstBatchRule,
    expected_offset: Option<Offset>,
    enlisting: Option<Enlisting>,
    deadline: Instant,
}

/// How to find the transaction of a first batch.
struct Enlisting {
    service: Arc<TransactionService>,
    transaction: AppendTransaction,
    partition: PartitionId,
}

impl Intent {
    pub(crate) fn read(request: &v1::ProduceRequest) -> Result<Self, ApiError> {
        let is_transactional =
            |batch: &[u8]| BatchFormat::peek(batch).is_some_and(BatchFormat::is_transactional);
        let is_conditional = request.expected_offset.is_some();
        let mut transaction = None;
        match &request.payload {
            Some(Payload::Batch(batch)) if is_transactional(batch) => {
                transaction = Some(read_transaction(request)?);
            }
            Some(Payload::Positioned(positioned)) if is_transactional(&positioned.batch) => {
                return Err(errors::invalid(
                    "a batch with a source position cannot be part of a transaction",
                ));
            }
            Some(Payload::Records(_)) if request.transactional_id.is_some() => {
                return Err(errors::invalid(
                    "plain records cannot be part of a transaction: send a transactional batch",
                ));
            }
            Some(Payload::Records(records))
                if is_conditional && records.records.iter().any(|one| one.message_id.is_some()) =>
            {
                return Err(errors::invalid(
                    "expected_offset cannot be combined with message ids: remove one of them",
                ));
            }
            _ => {}
        }
        if is_conditional && request.partition.is_none() {
            return Err(errors::invalid(
                "expected_offset refers to one partition: set partition as well",
            ));
        }
        Ok(Self {
            transaction,
            expected_offset: request.expected_offset.map(Offset::new),
        })
    }

    /// A request that has only these fields.
    pub(crate) fn to_request(&self) -> v1::ProduceRequest {
        let transaction = self.transaction.as_ref();
        v1::ProduceRequest {
            transactional_id: transaction.map(|transaction| transaction.id.to_string()),
            joins_transaction: transaction.is_some_and(|transaction| transaction.joins),
            expected_offset: self.expected_offset.map(Offset::get),
            ..v1::ProduceRequest::default()
        }
    }

    /// Checks access to the transactional id, and that no leader would ignore the condition.
    pub(crate) async fn admit(&self, node: &Node, origin: &Origin) -> Result<(), ApiError> {
        if let Some(transaction) = &self.transaction {
            let id = Resource::Transaction(&transaction.id);
            let allowed = node.allow(origin, AccessAction::Publish, id);
            allowed.map_err(|error| match error.code {
                ErrorCode::PermissionDenied => error.with_reason(ErrorReason::TransactionDenied),
                _ => error,
            })?;
        }
        if self.expected_offset.is_some() {
            let required = Box::pin(node.require_level(CONDITIONS_LEVEL, "conditional appends"));
            let refusal = |error: ApiError| ApiError::new(ErrorCode::ConfigInvalid, error.message);
            required.await.map_err(refusal)?;
        }
        Ok(())
    }

    pub(crate) fn terms(
        &self,
        rule: FirstBatchRule,
        service: &Arc<TransactionService>,
        located: &Located,
        deadline: Instant,
    ) -> Terms {
        Terms {
            rule,
            deadline,
            expected_offset: self.expected_offset,
            enlisting: self.transaction.clone().map(|transaction| Enlisting {
                service: Arc::clone(service),
                transaction,
                partition: PartitionId {
                    topic: located.topic,
                    index: located.index,
                },
            }),
        }
    }
}

impl Terms {
    /// Only the first batch of a transaction in a partition waits for the coordinator, and the first that this node sees
    /// of a producer.
    pub(crate) async fn submit(
        &self,
        batch: &RecordBatch,
        position: Option<&SourcePosition>,
        partition: &Partition,
        now: Timestamp,
    ) -> Result<Ticket, SubmitError> {
        let enlisting = self.enlisting.as_ref().zip(batch.producer());
        let asking = enlisting.map(|(enlisting, producer)| {
            let first = FirstBatch {
                transactional_id: &enlisting.transaction.id,
                producer: producer.id,
                epoch: producer.epoch,
                partition: enlisting.partition,
                enlists: enlisting.transaction.joins,
            };
            (&enlisting.service, first)
        });
        let mut terms = AppendTerms {
            position,
            rule: self.rule,
            transaction: None,
            needs_coordinator: asking.is_some_and(|(service, first)| !service.is_confirmed(first)),
            expected_offset: self.expected_offset,
        };
        let submitted = partition.submit_with(batch, terms, now).await;
        let is_first = matches!(
            submitted,
            Err(AppendError::Rejected(Rejection::TransactionUnknown { .. }))
        );
        let (true, Some((service, first))) = (is_first, asking) else {
            return submitted.map_err(SubmitError::Append);
        };
        // After the deadline, the client may have aborted, and the number could be that of its next transaction.
        let number = timeout_at(self.deadline, Box::pin(service.number_for(first))).await;
        let number = number.map_err(|_| SubmitError::Refused(timed_out()))?;
        terms.transaction = Some(number.map_err(SubmitError::Refused)?);
        let submitted = partition.submit_with(batch, terms, now).await;
        if let Err(AppendError::Rejected(Rejection::TransactionEnded { .. })) = submitted {
            // The marker has overtaken the batch. Only the coordinator knows whether it has fenced the producer.
            let verifying = service.number_for(FirstBatch {
                enlists: false,
                ..first
            });
            if let Ok(Err(error)) = timeout_at(self.deadline, Box::pin(verifying)).await
                && error.code == ErrorCode::ProducerFenced
            {
                return Err(SubmitError::Refused(error));
            }
        }
        submitted.map_err(SubmitError::Append)
    }
}

fn read_transaction(request: &v1::ProduceRequest) -> Result<AppendTransaction, ApiError> {
    let Some(id) = request.transactional_id.as_deref() else {
        return Err(errors::invalid(
            "the batch is transactional: set transactional_id as well",
        ));
    };
    TransactionalId::parse(id).map_err(|error| errors::invalid(error.to_string()))?;
    Ok(AppendTransaction {
        id: id.into(),
        joins: request.joins_transaction,
    })
}
