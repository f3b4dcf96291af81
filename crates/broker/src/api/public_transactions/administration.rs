//! Lists, describes and aborts transactions.

use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::internal::v1::{TransactionRefusal, TransactionState};
use flotilla_protocol::{ApiError, ErrorReason, v1};
use flotilla_state::access::Resource;
use flotilla_types::{ErrorCode, Timestamp};

use super::PublicTransactionService;
use super::producer::{indefinite, public_producer};
use crate::api::transactions::{check_support, read_id, require_accepted};
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::node::Node;
use crate::core::origin::Origin;

impl Call for v1::ListTransactionsRequest {
    type Service = PublicTransactionService;
    type Route = Local;

    /// The response has only the transactional ids that the caller may see.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ListTransactionsRequest {
    async fn handle(
        self,
        service: &PublicTransactionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        // `doctor` and the console also ask during an upgrade, and must not wait for it.
        if check_support(&service.node).is_err() {
            return Ok(v1::ListTransactionsResponse::default());
        }
        let list = internal::ListTransactionsRequest {
            id_pattern: String::new(),
            older_than_ms: None,
            skips_idle: !self.include_finished,
        };
        let listed = service.ask(list, &origin).await?;
        let now = service.node.now();
        let all = listed.transactions.into_iter();
        let wanted = all.filter(|one| self.include_finished || one.number.is_some());
        Ok(v1::ListTransactionsResponse {
            transactions: wanted.map(|one| public_summary(one, now)).collect(),
        })
    }
}

impl Call for v1::DescribeTransactionRequest {
    type Service = PublicTransactionService;
    type Route = Local;

    /// `Describe` on the transactional id, or `Consume` or `Delete` on a topic or group of its transaction.
    fn access(&self) -> Access<'_> {
        Access::AfterLookup
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        read_id(&self.transactional_id).map(drop)
    }
}

impl LocalCall for v1::DescribeTransactionRequest {
    async fn handle(
        self,
        service: &PublicTransactionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let describe = internal::DescribeTransactionRequest {
            transactional_id: self.transactional_id.clone(),
        };
        let described = service.ask(describe, &origin).await?;
        require_known(&self.transactional_id, described.refusal())?;
        let now = service.node.now();
        let topics = described.partitions.into_iter();
        let topics = topics.map(|of| v1::TransactionTopic {
            topic: of.topic,
            partitions: of.partitions,
        });
        Ok(v1::DescribeTransactionResponse {
            summary: described.summary.map(|one| public_summary(one, now)),
            topics: topics.collect(),
            group_ids: described.group_ids,
        })
    }
}

impl Call for v1::AbortTransactionRequest {
    type Service = PublicTransactionService;
    type Route = Local;

    /// `Publish` on the transactional id, or `Delete` on a topic or group of its transaction.
    fn access(&self) -> Access<'_> {
        Access::AfterLookup
    }

    fn audit(&self) -> Audit {
        let resource = Resource::Transaction(&self.transactional_id);
        Audit::Entry(Change::new("AbortTransaction", resource))
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        read_id(&self.transactional_id).map(drop)
    }
}

impl LocalCall for v1::AbortTransactionRequest {
    async fn handle(
        self,
        service: &PublicTransactionService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let abort = internal::AbortTransactionRequest {
            transactional_id: self.transactional_id.clone(),
            producer: None,
        };
        let response = service.ask(abort, &origin).await.map_err(indefinite)?;
        require_known(&self.transactional_id, response.refusal()).map_err(indefinite)?;
        Ok(v1::AbortTransactionResponse {})
    }
}

fn require_known(id: &str, refusal: TransactionRefusal) -> Result<(), ApiError> {
    if refusal != TransactionRefusal::UnknownId {
        return require_accepted(id, refusal);
    }
    let message = format!("transactional id {id} was never used, or has expired");
    let error = ApiError::new(ErrorCode::UnknownProducer, message);
    Err(error.with_reason(ErrorReason::UnknownTransactionalId))
}

fn public_summary(summary: internal::TransactionSummary, now: Timestamp) -> v1::TransactionSummary {
    let state = match summary.state() {
        TransactionState::Empty => v1::TransactionState::Empty,
        TransactionState::Open => v1::TransactionState::Open,
        TransactionState::Committing => v1::TransactionState::Committing,
        TransactionState::Aborting => v1::TransactionState::Aborting,
        TransactionState::Committed => v1::TransactionState::Committed,
        TransactionState::Aborted => v1::TransactionState::Aborted,
    };
    let age_ms = |opened_ms| u64::try_from(now.as_millis().saturating_sub(opened_ms)).unwrap_or(0);
    v1::TransactionSummary {
        transactional_id: summary.transactional_id,
        state: state.into(),
        producer: summary.producer.map(public_producer),
        timeout_ms: summary.timeout_ms,
        topics: summary.topics,
        group_ids: summary.group_ids,
        open_for_ms: summary.opened_at_ms.map(age_ms),
    }
}
