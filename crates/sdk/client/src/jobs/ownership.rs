//! The handle of a job owner.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::v1;
use flotilla_types::{FencingToken, JobName};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;

use super::acquisition::Acquired;
use super::renewal::{OwnershipState, Renewal};
use super::{Claim, JobQuestion, questions};
use crate::core::{Core, Repeat};
use crate::{ClientError, ProducerOwner};

/// The ownership of a job by this process. It is renewed in the background.
///
/// The ownership is lost when the coordinator reports it, or when no renewal has succeeded for the session
/// timeout. Another process may then own the job. A lost ownership cannot be regained: acquire the job again.
///
/// **Fencing.** A process that is paused, or whose clock runs slow, may not notice in time that it has lost the
/// job. Therefore, pass the [`token`](Self::token) to the systems that the process writes to. They must refuse
/// every token that is smaller than the greatest one they have seen.
///
/// If it is dropped without [`release`](Self::release), the renewals end, and the job becomes available when
/// the session timeout has passed.
#[derive(Debug)]
#[must_use = "the job is owned only while this is kept"]
pub struct JobOwnership {
    core: Arc<Core>,
    claim: Claim,
    session_timeout: Duration,
    state: watch::Receiver<OwnershipState>,
    report: watch::Sender<Option<Bytes>>,
    renewal: AbortOnDropHandle<()>,
}

impl JobOwnership {
    pub(super) fn start(core: Arc<Core>, acquired: Acquired) -> Self {
        let (claim, session_timeout) = (acquired.claim.clone(), acquired.session_timeout);
        let (report, reported) = watch::channel(None);
        let (renewal, state) = Renewal::new(Arc::clone(&core), acquired, reported);
        Self {
            core,
            claim,
            session_timeout,
            state,
            report,
            renewal: AbortOnDropHandle::new(tokio::spawn(renewal.run())),
        }
    }

    pub fn job(&self) -> &JobName {
        &self.claim.job
    }

    /// Fencing token. Greater than the tokens of all earlier owners of the job.
    pub fn token(&self) -> FencingToken {
        self.claim.token
    }

    /// For a producer that must write only while this process owns the job: see
    /// [`ProducerConfig::owner`](crate::ProducerConfig::owner).
    pub fn producer_owner(&self) -> ProducerOwner {
        ProducerOwner {
            job: self.claim.job.clone(),
            token: self.claim.token,
        }
    }

    /// Tells those who list jobs how the work is going, in any form, up to 64 KiB. The report is sent with the
    /// next renewal, within a second or so. It is not stored, so report again from time to time.
    pub fn report(&self, report: Bytes) {
        self.report.send_replace(Some(report));
    }

    /// Waits for questions to the owner of the job. Empty if there are none for a while. Reply to each one with
    /// [`answer`](Self::answer), or the caller waits in vain.
    pub async fn questions(&self) -> Result<Vec<JobQuestion>, ClientError> {
        questions::take(&self.core, &self.claim).await
    }

    /// Replies to a question, with up to 1 MiB.
    pub async fn answer(&self, question: &JobQuestion, reply: Bytes) -> Result<(), ClientError> {
        questions::reply(&self.core, &self.claim, question, reply).await
    }

    /// Another process may own the job by now.
    pub fn is_lost(&self) -> bool {
        !self.is_renewed_within(self.session_timeout)
    }

    /// Whether the job is owned, and the last successful renewal was requested less than `age` ago.
    pub fn is_renewed_within(&self, age: Duration) -> bool {
        let is_renewing = self.state.has_changed().is_ok();
        let margin = self.session_timeout.saturating_sub(age);
        match *self.state.borrow() {
            OwnershipState::Owned { until } => is_renewing && Instant::now() + margin < until,
            OwnershipState::Lost => false,
        }
    }

    /// Renews the ownership early, as a new [`report`](Self::report) does.
    pub fn renew_soon(&self) {
        self.report.send_modify(|_| {});
    }

    /// Waits until another process may own the job. Also returns when the ownership is released or dropped. The
    /// future is independent of this handle.
    pub fn lost(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut state = self.state.clone();
        async move {
            loop {
                let until = match *state.borrow_and_update() {
                    OwnershipState::Owned { until } => until,
                    OwnershipState::Lost => return,
                };
                tokio::select! {
                    biased;
                    renewed = state.changed() => {
                        if renewed.is_err() {
                            return;
                        }
                    }
                    () = sleep_until(until) => return,
                }
            }
        }
    }

    /// Releases the job, so that another process can get it immediately. If the call fails, the job becomes
    /// available when the session timeout has passed.
    pub async fn release(self) -> Result<(), ClientError> {
        drop(self.renewal);
        let request = v1::ReleaseJobRequest {
            job: self.claim.job.to_string(),
            owner_id: self.claim.owner.to_string(),
            token: self.claim.token.get(),
        };
        // After this time the ownership has ended anyway.
        let timeout = self.session_timeout.min(self.core.config.deadline);
        let deadline = Instant::now() + timeout;
        let released = self
            .core
            .call_until(deadline, Repeat::Always, request)
            .await;
        released.map(drop)
    }
}
