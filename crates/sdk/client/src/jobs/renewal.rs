//! The task that renews an ownership and tracks how long it is valid.
//!
//! ```text
//!   request ─────── session timeout ─────────► until
//!     │     renewed ───────── session timeout ─────────► until
//!     └ 1/3 ┘
//! ```
//!
//! The coordinator measures the session timeout from its response, which is later than the request. Therefore,
//! it does not give the job to another process before `until`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::ErrorCode;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};
use tracing::{debug, warn};

use super::Claim;
use super::acquisition::Acquired;
use crate::backoff::Backoff;
use crate::core::Core;

/// Reports are sent at most this often.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// What may be believed.
#[derive(Clone, Copy, Debug)]
pub(super) enum OwnershipState {
    Owned { until: Instant },
    Lost,
}

pub(super) struct Renewal {
    core: Arc<Core>,
    claim: Claim,
    session_timeout: Duration,
    /// When the last successful request was sent.
    asked_at: Instant,
    /// Number of failed attempts. Each attempt goes to another node.
    failures: usize,
    backoff: Backoff,
    state: watch::Sender<OwnershipState>,
    /// What the next renewal tells about the work.
    report: watch::Receiver<Option<Bytes>>,
}

impl Renewal {
    pub(super) fn new(
        core: Arc<Core>,
        acquired: Acquired,
        report: watch::Receiver<Option<Bytes>>,
    ) -> (Self, watch::Receiver<OwnershipState>) {
        let until = acquired.asked_at + acquired.session_timeout;
        let (state, told) = watch::channel(OwnershipState::Owned { until });
        let renewal = Self {
            backoff: Backoff::new(&core.config),
            core,
            claim: acquired.claim,
            session_timeout: acquired.session_timeout,
            asked_at: acquired.asked_at,
            failures: 0,
            state,
            report,
        };
        (renewal, told)
    }

    /// Runs until the ownership is lost.
    pub(super) async fn run(mut self) {
        loop {
            self.wait().await;
            let believed_until = self.asked_at + self.session_timeout;
            let Some(asked_at) = self.renew(believed_until).await else {
                self.state.send_replace(OwnershipState::Lost);
                return;
            };
            self.asked_at = asked_at;
            let until = asked_at + self.session_timeout;
            self.state.send_replace(OwnershipState::Owned { until });
        }
    }

    /// Until it is time for a renewal. A new report does not wait for long.
    async fn wait(&mut self) {
        let due = self.asked_at + self.session_timeout / 3;
        tokio::select! {
            () = sleep_until(due) => {}
            Ok(()) = self.report.changed() => {
                sleep_until(due.min(self.asked_at + REPORT_INTERVAL)).await;
            }
        }
    }

    /// When the renewal that succeeded was asked for, or `None` if the ownership is lost.
    async fn renew(&mut self, believed_until: Instant) -> Option<Instant> {
        let job = &self.claim.job;
        loop {
            let asked_at = Instant::now();
            let response = timeout_at(believed_until, self.renew_once()).await;
            let error = match response {
                // An ownership that was reported as lost must stay lost.
                Ok(Ok(())) if Instant::now() < believed_until => {
                    self.backoff.reset();
                    return Some(asked_at);
                }
                Ok(Err(error)) if error.code == ErrorCode::StaleToken => {
                    warn!(%job, token = %self.claim.token, "the ownership of a job has ended");
                    return None;
                }
                Ok(Err(error)) => error,
                Ok(Ok(())) | Err(_) => ApiError::new(ErrorCode::Timeout, "no node answers in time"),
            };
            debug!(%job, code = %error.code, message = error.message, "renewal failed");
            self.failures += 1;
            if !self.backoff.pause_until(believed_until).await {
                warn!(
                    %job,
                    token = %self.claim.token,
                    "the coordinator is unreachable: another process may own the job"
                );
                return None;
            }
        }
    }

    async fn renew_once(&self) -> Result<(), ApiError> {
        let request = v1::RenewJobRequest {
            job: self.claim.job.to_string(),
            owner_id: self.claim.owner.to_string(),
            token: self.claim.token.get(),
            report: self.report.borrow().clone(),
        };
        // Leaves time for a third attempt after two nodes that do not respond.
        let timeout = (self.session_timeout / 5).min(self.core.config.attempt_timeout);
        let response = self.core.attempt_nth(self.failures, timeout, request).await;
        response.map(drop)
    }
}
