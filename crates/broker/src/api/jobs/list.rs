//! Lists jobs.

use std::sync::Arc;

use bytes::Bytes;
use flotilla_protocol::v1;
use flotilla_raft::Coordinator;
use flotilla_state::groups::{Job, JobOwner};
use flotilla_types::{FencingToken, JobName};
use tonic::Response;

use super::service::number_of;
use crate::api::sessions::Sessions;
use crate::core::coordinators::{Listed, Listing};
use crate::core::node::Node;

pub(crate) struct JobQuery {
    pub(super) sessions: Arc<Sessions>,
    pub(super) request: v1::ListJobsRequest,
}

impl Listing for v1::Job {
    type Request = v1::ListJobsRequest;
    type Source = JobQuery;

    fn request(query: &JobQuery) -> Self::Request {
        query.request
    }

    fn led(node: &Node, query: &JobQuery, coordinator: &Coordinator) -> Option<Vec<Self>> {
        let number = number_of(node, coordinator).ok()?;
        let reports = query.sessions.reports(coordinator);
        Some(coordinator.look(|state| {
            let message = |(name, job): (&JobName, &Job)| {
                let token = FencingToken::of_coordinator(number, job.token_count);
                let report = reports.get(name).cloned();
                job_message(name, job, token, report)
            };
            if query.request.owned_only {
                state.jobs().owned().map(message).collect()
            } else {
                state.jobs().jobs().map(message).collect()
            }
        }))
    }

    /// Without reports, because no owner can have renewed them.
    fn copied(node: &Node, query: &JobQuery, coordinator: &Coordinator) -> Option<Vec<Self>> {
        let mut jobs = Self::led(node, query, coordinator)?;
        jobs.iter_mut().for_each(|job| job.report = None);
        Some(jobs)
    }

    fn read(response: Response<v1::ListJobsResponse>) -> Listed<Self> {
        Listed::read(response, |response| response.jobs)
    }
}

/// By name.
pub(super) fn list_response(mut jobs: Vec<v1::Job>) -> v1::ListJobsResponse {
    jobs.sort_by(|a, b| a.name.cmp(&b.name));
    jobs.dedup_by(|a, b| a.name == b.name);
    v1::ListJobsResponse { jobs }
}

fn job_message(name: &JobName, job: &Job, token: FencingToken, report: Option<Bytes>) -> v1::Job {
    v1::Job {
        name: name.to_string(),
        token: token.get(),
        owner: job.owner.as_ref().map(owner_message),
        report,
    }
}

fn owner_message(owner: &JobOwner) -> v1::JobOwner {
    v1::JobOwner {
        owner_id: owner.id.to_string(),
        client_name: owner.client_name.clone(),
        session_timeout_ms: owner.session_timeout_ms,
        acquired_at_ms: owner.acquired_at.as_millis(),
    }
}
