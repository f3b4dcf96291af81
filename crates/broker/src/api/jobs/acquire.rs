//! Acquires jobs for callers, and waits for jobs that are owned by others.

use std::time::Duration;

use flotilla_protocol::limits::JOB_WAIT_MS_MAX;
use flotilla_protocol::{ApiError, v1};
use flotilla_raft::Coordinator;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::groups::{JobCommand, JobOutcome};
use flotilla_types::{ErrorCode, FencingToken, JobName, MemberId};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::ownership::{propose, session_of};
use super::service::JobService;
use super::service::number_of;
use crate::api::sessions::{Sessions, read_client_name, read_session_timeout};
use crate::core::call::{
    Access, Audit, Call, CoordinatorCall, RESPONSE_TIMEOUT, ToCoordinator, not_leader,
    remaining_wait_ms,
};
use crate::core::errors;
use crate::core::node::{Node, shutting_down};
use crate::core::origin::Origin;

impl Call for v1::AcquireJobRequest {
    type Service = JobService;
    type Route = ToCoordinator;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Own, Resource::Job(&self.job))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::AcquireJobRequest {
    type Subject = JobName;
    const MAY_REPEAT: bool = true;

    fn subject(&self) -> &str {
        &self.job
    }

    fn timeout(&self) -> Duration {
        Duration::from_millis(self.max_wait_ms.min(JOB_WAIT_MS_MAX).into()) + RESPONSE_TIMEOUT
    }

    fn note_waited(&mut self, waited: Duration) {
        self.max_wait_ms = remaining_wait_ms(self.max_wait_ms, waited);
    }

    async fn handle(
        self,
        service: &JobService,
        coordinator: &Coordinator,
        job: JobName,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        if self.max_wait_ms > JOB_WAIT_MS_MAX {
            return Err(errors::invalid(format!(
                "max_wait_ms is {}, but must be at most {JOB_WAIT_MS_MAX}",
                self.max_wait_ms
            )));
        }
        let owner = MemberId::parse(&self.owner_id)?;
        let session_timeout_ms = read_session_timeout(self.session_timeout_ms)?;
        let command = JobCommand::Acquire {
            job: job.clone(),
            owner: owner.clone(),
            client_name: read_client_name(self.client_name)?,
            session_timeout_ms,
            now: node.now(),
        };
        let until = Instant::now() + Duration::from_millis(self.max_wait_ms.into());
        let acquisition = Acquisition {
            node,
            sessions: &service.sessions,
            coordinator,
            job,
            owner,
        };
        let number = number_of(node, coordinator)?;
        let count = acquisition.acquire(command, until).await?;
        Ok(v1::AcquireJobResponse {
            token: FencingToken::of_coordinator(number, count).get(),
            session_timeout_ms,
        })
    }
}

/// A request for a job whose coordinator this node leads.
struct Acquisition<'a> {
    node: &'a Node,
    sessions: &'a Sessions,
    coordinator: &'a Coordinator,
    job: JobName,
    owner: MemberId,
}

/// Why waiting for the job has ended.
enum Waited {
    /// The state of the job may have changed.
    On,
    /// The timeout has passed, and this node is still the leader.
    Over,
}

impl Acquisition<'_> {
    /// Waits for the job, and returns the count of its token. After the timeout, the state is checked once
    /// more, and it is confirmed that no other leader has changed it.
    async fn acquire(&self, mut command: JobCommand, until: Instant) -> Result<u64, ApiError> {
        let mut changes = self.coordinator.watch();
        let mut waited = Waited::On;
        loop {
            changes.mark_unchanged();
            let held = match self.held() {
                Some(held) => held,
                None => match self.try_acquire(&mut command).await {
                    // Another caller has acquired the job first.
                    Err(held) if held.code == ErrorCode::JobHeld => held,
                    acquired => return acquired,
                },
            };
            if matches!(waited, Waited::Over) {
                return Err(held);
            }
            waited = self.wait(&mut changes, until).await?;
        }
    }

    fn held(&self) -> Option<ApiError> {
        let held = self
            .coordinator
            .look(|state| state.jobs().held_by_another(&self.job, &self.owner));
        held.map(|held| errors::from_job_rejection(&held))
    }

    async fn try_acquire(&self, command: &mut JobCommand) -> Result<u64, ApiError> {
        if let JobCommand::Acquire { now, .. } = command {
            *now = self.node.now();
        }
        let mut outcome = propose(self.coordinator, command.clone()).await;
        if matches!(&outcome, Err(error) if error.code == ErrorCode::CoordinatorFull) {
            // Without an eviction, another request may have made room.
            if let Some(eviction) = self.coordinator.look(|state| state.jobs().plan_eviction()) {
                let evicted = propose(self.coordinator, eviction).await?;
                tracing::info!(?evicted, "jobs without an owner make room for new ones");
            }
            outcome = propose(self.coordinator, command.clone()).await;
        }
        let count = match outcome? {
            JobOutcome::Acquired { token_count } => token_count,
            outcome => unreachable!("invariant: who asks for a job gets it or not: {outcome:?}"),
        };
        let Acquisition {
            sessions,
            coordinator,
            job,
            owner,
            ..
        } = self;
        // If the ownership has already ended, the next renewal reports it.
        if let Some(session) = session_of(coordinator, job, owner, count) {
            sessions.note_heartbeat(coordinator, session);
        }
        tracing::info!(%job, %owner, token_count = count, "job acquired");
        Ok(count)
    }

    async fn wait(
        &self,
        changes: &mut watch::Receiver<u64>,
        until: Instant,
    ) -> Result<Waited, ApiError> {
        let (node, coordinator) = (self.node, self.coordinator);
        if Instant::now() < until {
            tokio::select! {
                _ = timeout_at(until, changes.changed()) => return Ok(Waited::On),
                () = node.stop.cancelled() => return Err(shutting_down()),
                _ = coordinator.wait_leadership(|now| now.leader != Some(node.id)) => {
                    return Err(not_leader(node, coordinator.leadership()));
                }
            }
        }
        let confirmed = coordinator.confirm_leading().await;
        confirmed.map_err(|error| errors::from_propose(&error))?;
        Ok(Waited::Over)
    }
}
