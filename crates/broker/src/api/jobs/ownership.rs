//! Renews and releases job ownerships.

use flotilla_protocol::{ApiError, v1};
use flotilla_raft::Coordinator;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::groups::{CoordinatorCommand, CoordinatorOutcome, JobCommand, JobOutcome};
use flotilla_types::{FencingToken, JobName, MemberId};

use super::service::JobService;
use super::service::number_of;
use crate::api::sessions::Session;
use crate::core::call::{Access, Audit, Call, CoordinatorCall, ToCoordinator};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::JOB_REPORT_BYTES_MAX;

impl Call for v1::RenewJobRequest {
    type Service = JobService;
    type Route = ToCoordinator;

    const COUNTS_AS_REQUEST: bool = false;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Own, Resource::Job(&self.job))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::RenewJobRequest {
    type Subject = JobName;
    const MAY_REPEAT: bool = true;
    const ONLY_READS: bool = true;

    fn subject(&self) -> &str {
        &self.job
    }

    async fn handle(
        self,
        service: &JobService,
        coordinator: &Coordinator,
        job: JobName,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let owner = MemberId::parse(&self.owner_id)?;
        let token = FencingToken::new(self.token);
        let session = if is_ours(node, coordinator, token)? {
            session_of(coordinator, &job, &owner, token.count())
        } else {
            None
        };
        let session = session.ok_or_else(|| errors::stale_token(&job, token))?;
        service
            .sessions
            .note_heartbeat(coordinator, session.clone());
        if service.sessions.is_expiring(coordinator, &session) {
            return Err(errors::stale_token(&job, token));
        }
        // The ownership must not end because of a report that is too large.
        match self.report {
            Some(report) if report.len() > JOB_REPORT_BYTES_MAX => {
                let bytes = report.len();
                tracing::warn!(%job, bytes, max = JOB_REPORT_BYTES_MAX, "the report of a job is too large and is ignored");
            }
            Some(report) => service.sessions.note_report(coordinator, job, report),
            None => {}
        }
        Ok(v1::RenewJobResponse {})
    }
}

impl Call for v1::ReleaseJobRequest {
    type Service = JobService;
    type Route = ToCoordinator;

    const COUNTS_AS_REQUEST: bool = false;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Own, Resource::Job(&self.job))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl CoordinatorCall for v1::ReleaseJobRequest {
    type Subject = JobName;
    const MAY_REPEAT: bool = true;

    fn subject(&self) -> &str {
        &self.job
    }

    async fn handle(
        self,
        service: &JobService,
        coordinator: &Coordinator,
        job: JobName,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let owner = MemberId::parse(&self.owner_id)?;
        let token = FencingToken::new(self.token);
        if !is_ours(node, coordinator, token)? {
            return Ok(v1::ReleaseJobResponse {});
        }
        let command = JobCommand::Release {
            job: job.clone(),
            owner: owner.clone(),
            token_count: token.count(),
            now: node.now(),
        };
        // Also succeeds if the ownership has already ended.
        if propose(coordinator, command).await? == JobOutcome::Ended {
            tracing::info!(%job, %owner, "job released");
        }
        Ok(v1::ReleaseJobResponse {})
    }
}

/// Proposes a command, and reads a rejection as an error.
pub(super) async fn propose(
    coordinator: &Coordinator,
    command: JobCommand,
) -> Result<JobOutcome, ApiError> {
    let outcome = coordinator.propose(&CoordinatorCommand::Job(command)).await;
    match outcome.map_err(|error| errors::from_propose(&error))? {
        CoordinatorOutcome::Job(JobOutcome::Rejected(rejection)) => {
            Err(errors::from_job_rejection(&rejection))
        }
        CoordinatorOutcome::Job(outcome) => Ok(outcome),
        outcome => unreachable!("invariant: what is about a job is answered so, not {outcome:?}"),
    }
}

/// The session of an ownership, if it has not ended.
pub(super) fn session_of(
    coordinator: &Coordinator,
    job: &JobName,
    owner: &MemberId,
    token_count: u64,
) -> Option<Session> {
    coordinator.look(|state| {
        let known = state.jobs().owner(job, owner, token_count)?;
        Some(Session::Owner {
            job: job.clone(),
            acquired: known.acquired,
        })
    })
}

/// Whether this coordinator can have issued the token.
pub(super) fn is_ours(
    node: &Node,
    coordinator: &Coordinator,
    token: FencingToken,
) -> Result<bool, ApiError> {
    let number = number_of(node, coordinator)?;
    Ok(token == FencingToken::of_coordinator(number, token.count()))
}
