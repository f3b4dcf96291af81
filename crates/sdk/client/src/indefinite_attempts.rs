//! Tracks whether an earlier attempt of a call may have been applied, even if the last one was definitely not.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use flotilla_protocol::ApiError;
use tonic::Status;

use crate::ClientError;

/// The number of attempts that may have been applied.
#[derive(Clone, Debug, Default)]
pub(crate) struct IndefiniteAttempts(Arc<AtomicU32>);

impl IndefiniteAttempts {
    /// Sends one attempt. It counts until a response confirms that the request was not applied, even if the caller no
    /// longer waits.
    pub(crate) async fn attempt<T>(
        self,
        attempt: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        self.0.fetch_add(1, Ordering::Relaxed);
        let response = attempt.await;
        if let Err(status) = &response
            && ApiError::from(status.clone()).code.is_definite()
        {
            self.0.fetch_sub(1, Ordering::Relaxed);
        }
        response
    }

    /// The error of the whole call, given the error of its last attempt.
    pub(crate) fn resolve(&self, error: ClientError) -> ClientError {
        if self.0.load(Ordering::Relaxed) == 0 {
            return error;
        }
        match error {
            ClientError::GaveUp { waited, last, .. } => ClientError::GaveUp {
                waited,
                definite: false,
                last,
            },
            ClientError::Api(last) if last.code.is_definite() => ClientError::Doubtful { last },
            error => error,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::time::Duration;

    use flotilla_types::ErrorCode;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_refusal_is_definite_only_if_every_attempt_was_refused() {
        let indefinite = IndefiniteAttempts::default();
        let refusal = || ApiError::new(ErrorCode::InvalidArgument, "too late");
        let refused = ready(Err::<(), _>(Status::from(refusal())));
        let _ = indefinite.clone().attempt(refused).await;
        assert!(indefinite.resolve(refusal().into()).is_definite());

        let hanging = indefinite.clone().attempt(pending::<Result<(), Status>>());
        assert!(timeout(Duration::from_secs(1), hanging).await.is_err());
        assert!(!indefinite.resolve(refusal().into()).is_definite());
    }
}
