//! The ways in which a call about a transaction fails.

use flotilla_protocol::internal::v1::TransactionRefusal;
use flotilla_protocol::{ApiError, ErrorReason};
use flotilla_state::groups::transactions::TransactionRejection;
use flotilla_types::ErrorCode;

pub(super) enum TransactionError {
    /// Becomes a part of the response, like `Refused`.
    Rejected(TransactionRejection),
    Refused(TransactionRefusal),
    Failed(ApiError),
}

impl TransactionError {
    pub(super) fn into_refusal(self) -> Result<TransactionRefusal, ApiError> {
        let rejection = match self {
            Self::Rejected(rejection) => rejection,
            Self::Refused(refusal) => return Ok(refusal),
            Self::Failed(error) => return Err(error),
        };
        Ok(match rejection {
            // Both pass when the call is repeated.
            TransactionRejection::Concurrent | TransactionRejection::NeedsProducerId => {
                TransactionRefusal::Concurrent
            }
            TransactionRejection::Fenced => TransactionRefusal::Fenced,
            TransactionRejection::AlreadyCommitted
            | TransactionRejection::InvalidState
            | TransactionRejection::OtherTransaction(_) => TransactionRefusal::InvalidState,
            TransactionRejection::Limit => TransactionRefusal::Limit,
            TransactionRejection::NotEnlisted => TransactionRefusal::NotEnlisted,
            TransactionRejection::UnknownProducer => TransactionRefusal::UnknownProducer,
        })
    }
}

impl From<TransactionRejection> for TransactionError {
    fn from(rejection: TransactionRejection) -> Self {
        Self::Rejected(rejection)
    }
}

impl From<ApiError> for TransactionError {
    fn from(error: ApiError) -> Self {
        Self::Failed(error)
    }
}

/// Turns the refusal in a response into an error of the public API.
pub(crate) fn require_accepted(id: &str, refusal: TransactionRefusal) -> Result<(), ApiError> {
    let (code, reason, what) = match refusal {
        TransactionRefusal::None => return Ok(()),
        TransactionRefusal::Concurrent => (
            ErrorCode::Overloaded,
            Some(ErrorReason::ConcurrentTransactions),
            "its previous transaction is still ending: retry",
        ),
        TransactionRefusal::Fenced => (
            ErrorCode::ProducerFenced,
            None,
            "another producer has taken it over, or its transaction has timed out",
        ),
        TransactionRefusal::UnknownProducer | TransactionRefusal::UnknownId => (
            ErrorCode::ProducerFenced,
            Some(ErrorReason::UnknownTransactionalId),
            "it has expired, or does not belong to this producer",
        ),
        TransactionRefusal::NotEnlisted => (
            ErrorCode::InvalidArgument,
            Some(ErrorReason::NotInTransaction),
            "the partition or group is not part of an open transaction",
        ),
        TransactionRefusal::InvalidState => (
            ErrorCode::InvalidArgument,
            Some(ErrorReason::InvalidTransactionState),
            "no transaction is open, or it has ended in the other way",
        ),
        TransactionRefusal::InvalidTimeout => (
            ErrorCode::InvalidArgument,
            None,
            "the timeout is out of range: lower it, or raise broker.transaction_timeout_ms_max on the nodes",
        ),
        TransactionRefusal::Limit => (
            ErrorCode::CoordinatorFull,
            None,
            "the transaction or its coordinator has reached a limit",
        ),
        TransactionRefusal::UnknownPartition => (
            ErrorCode::UnknownPartition,
            None,
            "a partition does not exist",
        ),
        TransactionRefusal::TopicDenied | TransactionRefusal::GroupDenied => (
            ErrorCode::PermissionDenied,
            None,
            "the caller may not use a topic or group of the transaction",
        ),
    };
    let error = ApiError::new(code, format!("cannot use transactional id {id}: {what}"));
    Err(match reason {
        Some(reason) => error.with_reason(reason),
        None => error,
    })
}
