//! The `Jobs` service.

use std::sync::Arc;

use flotilla_protocol::{ApiError, InternalUse, v1};
use flotilla_raft::Coordinator;
use flotilla_state::access::Resource;

use super::list::{JobQuery, list_response};
use super::questions::Questions;
use crate::api::sessions::Sessions;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::coordinators::{Listed, list_coordinated};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;

pub(crate) struct JobService {
    pub(super) node: Arc<Node>,
    pub(super) sessions: Arc<Sessions>,
    pub(super) questions: Questions,
}

impl JobService {
    pub(crate) fn new(node: Arc<Node>, sessions: Arc<Sessions>) -> Self {
        Self {
            node,
            sessions,
            questions: Questions::default(),
        }
    }

    /// The jobs with an owner, and their reports, regardless of the access of the caller.
    pub(crate) async fn list_owned(&self, origin: &Origin) -> Result<Listed<v1::Job>, ApiError> {
        self.list(v1::ListJobsRequest { owned_only: true }, origin)
            .await
    }

    async fn list(
        &self,
        request: v1::ListJobsRequest,
        origin: &Origin,
    ) -> Result<Listed<v1::Job>, ApiError> {
        let sessions = Arc::clone(&self.sessions);
        let query = JobQuery { sessions, request };
        let mut listed = list_coordinated::<v1::Job>(&self.node, &query, origin).await?;
        if request.owned_only {
            // Nodes of earlier releases list all.
            listed.parts.retain(|job| job.owner.is_some());
        }
        Ok(listed)
    }
}

impl ApiService for JobService {
    fn node(&self) -> &Node {
        &self.node
    }
}

impl Call for v1::ListJobsRequest {
    type Service = JobService;
    type Route = Local;

    /// The response has only the jobs that the caller may describe.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ListJobsRequest {
    async fn handle(
        self,
        service: &JobService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.node.refuse_when_stopping()?;
        let mut listed = service.list(self, &origin).await?;
        let sees = |job: &v1::Job| service.node.sees(&origin, Resource::Job(&job.name));
        listed.parts.retain(sees);
        // The report of a subscription quotes responses of its endpoint, which can repeat messages.
        if !service.node.may_everything(origin.caller()) {
            for job in &mut listed.parts {
                if let Some(InternalUse::Subscription(_)) = InternalUse::of(&job.name) {
                    job.report = None;
                }
            }
        }
        Ok(list_response(listed.parts))
    }
}

/// The coordinator's number. It is part of the token, so that coordinators never issue the same token.
pub(super) fn number_of(node: &Node, coordinator: &Coordinator) -> Result<u8, ApiError> {
    let metadata = node.state();
    let mut placed = metadata.coordinators().iter();
    let number = placed
        .position(|placed| placed.raft_group == coordinator.raft_group())
        .and_then(|number| u8::try_from(number).ok());
    number.ok_or_else(errors::metadata_lags)
}
