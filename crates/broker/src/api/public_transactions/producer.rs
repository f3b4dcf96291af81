//! The calls of a producer that keeps a transaction open over several calls.

use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::internal::v1::TransactionRefusal;
use flotilla_protocol::{ApiError, ErrorReason, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::ErrorCode;

use super::PublicTransactionService;
use crate::api::transactions::{read_id, require_accepted};
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::TRANSACTION_TIMEOUT_MS_DEFAULT;

impl Call for v1::InitProducerRequest {
    type Service = PublicTransactionService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        let resource = Resource::Transaction(&self.transactional_id);
        Access::Needs(AccessAction::Publish, resource)
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        read_id(&self.transactional_id).map(drop)
    }
}

impl LocalCall for v1::InitProducerRequest {
    async fn handle(
        self,
        service: &PublicTransactionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let init = internal::InitTransactionsRequest {
            transactional_id: self.transactional_id.clone(),
            timeout_ms: match self.timeout_ms {
                0 => TRANSACTION_TIMEOUT_MS_DEFAULT,
                millis => millis,
            },
            current: None,
        };
        let response = service.ask(init, &origin).await?;
        require_initialized(&self.transactional_id, response.refusal())?;
        Ok(v1::InitProducerResponse {
            producer: response.producer.map(public_producer),
        })
    }
}

impl Call for v1::EndTransactionRequest {
    type Service = PublicTransactionService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        let resource = Resource::Transaction(&self.transactional_id);
        Access::Needs(AccessAction::Publish, resource)
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        read_id(&self.transactional_id).map(drop)
    }
}

impl LocalCall for v1::EndTransactionRequest {
    async fn handle(
        self,
        service: &PublicTransactionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let (id, producer) = (&self.transactional_id, read_producer(self.producer)?);
        let next = end(service, &origin, id, producer, self.commits).await?;
        Ok(v1::EndTransactionResponse {
            producer: next.map(public_producer),
        })
    }
}

/// Commits or aborts, and returns the producer of the next transaction.
pub(super) async fn end(
    service: &PublicTransactionService,
    origin: &Origin,
    id: &str,
    producer: internal::TransactionProducer,
    commits: bool,
) -> Result<Option<internal::TransactionProducer>, ApiError> {
    let request = internal::EndTransactionRequest {
        transactional_id: id.to_owned(),
        producer: Some(producer),
        commits,
        raises_epoch: true,
        number: None,
    };
    let response = service.ask(request, origin).await.map_err(indefinite)?;
    require_accepted(id, response.refusal()).map_err(indefinite)?;
    Ok(response.producer)
}

/// A temporary failure may have come after the verdict was stored, while the call waited for the markers.
pub(super) fn indefinite(mut error: ApiError) -> ApiError {
    if error.code.is_retryable() && error.code.is_definite() {
        error.code = ErrorCode::ResultUnknown;
    }
    error
}

pub(super) fn require_initialized(id: &str, refusal: TransactionRefusal) -> Result<(), ApiError> {
    if refusal != TransactionRefusal::InvalidState {
        return require_accepted(id, refusal);
    }
    let message = format!(
        "transactional id {id} cannot be used both by a producer and for a commit in one call: choose another id"
    );
    Err(errors::invalid(message).with_reason(ErrorReason::InvalidTransactionState))
}

pub(super) fn read_producer(
    producer: Option<v1::TransactionalProducer>,
) -> Result<internal::TransactionProducer, ApiError> {
    let producer = producer.ok_or_else(|| errors::invalid("the request has no producer"))?;
    Ok(internal::TransactionProducer {
        id: producer.id,
        epoch: producer.epoch,
    })
}

pub(super) const fn public_producer(
    producer: internal::TransactionProducer,
) -> v1::TransactionalProducer {
    v1::TransactionalProducer {
        id: producer.id,
        epoch: producer.epoch,
    }
}
