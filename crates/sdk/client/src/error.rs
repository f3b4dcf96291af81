//! Errors of the client.

use std::time::Duration;

use flotilla_batch::BatchError;
use flotilla_config::QuotaKind;
use flotilla_protocol::{ApiError, ErrorReason, MissingMajority};
use flotilla_types::{ErrorCode, Offset};

/// Why an operation failed.
///
/// To handle an error, use [`code`](Self::code), [`is_definite`](Self::is_definite) and
/// [`is_retryable`](Self::is_retryable). The variants and their messages are for display.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ClientError {
    /// A node refused the request, or the connection to it broke.
    #[error(transparent)]
    Api(#[from] ApiError),
    /// The deadline was reached while the client was retrying.
    #[error("gave up after {} ms", waited.as_millis())]
    GaveUp {
        waited: Duration,
        /// Whether it is certain that no attempt was applied.
        definite: bool,
        /// The error of the last attempt.
        #[source]
        last: ApiError,
    },
    /// A node refused a request after an earlier attempt that may have been applied.
    #[error("a retry was refused, but an earlier attempt may have been applied")]
    Doubtful {
        #[source]
        last: ApiError,
    },
    /// A record cannot be encoded, or received records cannot be decoded.
    #[error("invalid record batch")]
    Batch(#[from] BatchError),
    /// The producer or consumer was closed before the operation was complete. Requests that were already sent
    /// may have been applied.
    #[error("the {what} is closed")]
    Closed { what: &'static str, definite: bool },
    /// A setting, an address or an argument is invalid.
    #[error("{message}")]
    InvalidArgument { message: String },
}

impl ClientError {
    /// The error code. It is the same in all interfaces of the broker.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Api(error) | Self::Doubtful { last: error } => error.code,
            Self::GaveUp {
                definite: true,
                last,
                ..
            } if last.code.needs_action()
                || last.exceeded_quota().is_some()
                || matches!(
                    last.reason(),
                    Some(ErrorReason::MessageIdsFull | ErrorReason::ProducersFull)
                ) =>
            {
                last.code
            }
            Self::GaveUp {
                definite: true,
                last,
                ..
            } if last.code.is_definite() && last.missing_majority().is_some() => last.code,
            Self::GaveUp { last, .. }
                if last.code == ErrorCode::CorruptData
                    || last.reason() == Some(ErrorReason::ArchiveUnavailable) =>
            {
                last.code
            }
            Self::GaveUp { .. } => ErrorCode::Timeout,
            Self::Batch(error) => error.code(),
            Self::Closed { .. } => ErrorCode::ShuttingDown,
            Self::InvalidArgument { .. } => ErrorCode::InvalidArgument,
        }
    }

    /// Whether the operation was definitely not applied. If false, it may have been applied.
    pub fn is_definite(&self) -> bool {
        match self {
            Self::Api(error) => error.code.is_definite(),
            Self::GaveUp { definite, .. } | Self::Closed { definite, .. } => *definite,
            Self::Doubtful { .. } => false,
            Self::Batch(_) | Self::InvalidArgument { .. } => true,
        }
    }

    /// Whether the same operation may succeed when it is tried again later. The client itself has already
    /// retried it, if that was safe.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Api(error) | Self::Doubtful { last: error } => error.code.is_retryable(),
            Self::GaveUp { .. } => true,
            Self::Batch(_) | Self::Closed { .. } | Self::InvalidArgument { .. } => false,
        }
    }

    /// The error that a node returned, if any. It may contain the leader or the readable offsets.
    pub fn api_error(&self) -> Option<&ApiError> {
        match self {
            Self::Api(error)
            | Self::GaveUp { last: error, .. }
            | Self::Doubtful { last: error } => Some(error),
            Self::Batch(_) | Self::Closed { .. } | Self::InvalidArgument { .. } => None,
        }
    }

    /// Set if the operation needs a majority that is not reachable.
    pub fn missing_majority(&self) -> Option<&MissingMajority> {
        self.api_error()?.missing_majority()
    }

    /// The exact cause, if the code is only the nearest one.
    pub fn reason(&self) -> Option<ErrorReason> {
        self.api_error()?.reason()
    }

    /// The end of the partition, if a conditional append has expected another one.
    pub fn actual_end(&self) -> Option<Offset> {
        let range = self.api_error()?.offsets()?;
        (self.reason() == Some(ErrorReason::UnexpectedOffset)).then_some(range.high_watermark)
    }

    /// Set if a quota is the reason for the error.
    pub fn exceeded_quota(&self) -> Option<QuotaKind> {
        self.api_error()?.exceeded_quota()
    }

    /// Converts the error to the form in which nodes return errors.
    pub(crate) fn into_api_error(self) -> ApiError {
        match self.api_error() {
            Some(error) => error.clone(),
            None => ApiError::new(self.code(), self.to_string()),
        }
    }

    /// The error of a request whose last attempt has ended with `last`. `may_be_applied` covers the earlier attempts.
    pub(crate) fn of_last_attempt(last: ApiError, may_be_applied: bool) -> Self {
        if may_be_applied && last.code.is_definite() {
            return Self::Doubtful { last };
        }
        Self::Api(last)
    }

    /// A node's response does not conform to the API.
    pub(crate) fn missing(what: &str) -> Self {
        ApiError::new(
            ErrorCode::Internal,
            format!("the node's answer lacks {what}"),
        )
        .into()
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::InvalidArgument {
            message: message.into(),
        }
    }
}
