//! Acquires jobs.

use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_types::{ErrorCode, FencingToken, MemberId};
use futures::future::BoxFuture;
use tokio::time::Instant;

use super::{Claim, JobConfig};
use crate::ClientError;
use crate::backoff::Backoff;
use crate::core::Core;
use crate::identity::new_identity;

/// A newly acquired ownership.
pub(super) struct Acquired {
    pub(super) claim: Claim,
    /// When the request was sent. The session timeout is measured from this time.
    pub(super) asked_at: Instant,
    pub(super) session_timeout: Duration,
}

/// `None` if another process owns the job at the deadline. All attempts use the same owner id, so that a lost
/// response does not prevent this process from acquiring the job.
pub(super) fn acquire<'a>(
    core: &'a Core,
    config: &'a JobConfig,
    deadline: Instant,
) -> BoxFuture<'a, Result<Option<Acquired>, ClientError>> {
    Box::pin(async move {
        let started = Instant::now();
        let owner = new_identity();
        let mut backoff = Backoff::new(&core.config);
        let (mut failures, mut definite) = (0, true);
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let last = match ask(core, config, &owner, failures, left).await {
                Ok(acquired) if acquired.is_fresh() => return Ok(Some(acquired)),
                // The owner gets a response immediately.
                Ok(_) => continue,
                Err(error) if !error.code.is_retryable() => return Err(error.into()),
                Err(error) => error,
            };
            let is_held = last.code == ErrorCode::JobHeld;
            if is_held {
                backoff.reset();
            } else {
                failures += 1;
                definite &= last.code.is_definite();
            }
            if backoff.pause_until(deadline).await {
                continue;
            }
            return if is_held {
                Ok(None)
            } else {
                Err(ClientError::GaveUp {
                    waited: started.elapsed(),
                    definite,
                    last,
                })
            };
        }
    })
}

/// Sends a request to one node, and to another one after each failure. The wait time is limited, so that the
/// ownership is still valid when the response arrives.
async fn ask(
    core: &Core,
    config: &JobConfig,
    owner: &MemberId,
    failures: usize,
    left: Duration,
) -> Result<Acquired, ApiError> {
    let asked_at = Instant::now();
    let share = config.session_timeout / 3;
    let wait = share.min(left);
    let request = v1::AcquireJobRequest {
        job: config.job.to_string(),
        owner_id: owner.to_string(),
        client_name: config.client_name.clone(),
        session_timeout_ms: config.session_timeout.as_millis() as u32,
        max_wait_ms: wait.as_millis() as u32,
    };
    let timeout = wait + share.min(core.config.attempt_timeout);
    let response = core.attempt_nth(failures, timeout, request).await?;
    let token = FencingToken::new(response.token);
    if !token.is_possible() {
        return Err(ClientError::missing("a token").into_api_error());
    }
    let session_timeout = Duration::from_millis(response.session_timeout_ms.into());
    Ok(Acquired {
        claim: Claim {
            job: config.job.clone(),
            owner: owner.clone(),
            token,
        },
        asked_at,
        session_timeout: if session_timeout.is_zero() {
            config.session_timeout
        } else {
            session_timeout
        },
    })
}

impl Acquired {
    /// Whether there is enough time left to renew the ownership.
    fn is_fresh(&self) -> bool {
        self.asked_at.elapsed() < self.session_timeout * 3 / 4
    }
}
