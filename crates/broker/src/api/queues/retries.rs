//! The calls that list and start the waiting retries of a queue.

use flotilla_local::QueueCall;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};

use super::calls::at_most;
use super::route::{LocalQueue, OwnerCall, at_owner};
use super::service::QueueService;
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::limits::QUEUE_RETRIES_PER_CALL_MAX;

const LISTED_DEFAULT: u32 = 100;

impl Call for v1::ListRetriesRequest {
    type Service = QueueService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::AfterLookup
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        at_most(
            "the number of retries",
            self.max_retries as usize,
            QUEUE_RETRIES_PER_CALL_MAX,
        )
    }
}

impl LocalCall for v1::ListRetriesRequest {
    async fn handle(
        mut self,
        service: &QueueService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.node.refuse_on_standby()?;
        service.require_upgrade("listing retries").await?;
        if self.max_retries == 0 {
            self.max_retries = LISTED_DEFAULT;
        }
        at_owner(service, &self, &origin).await
    }
}

impl OwnerCall for v1::ListRetriesRequest {
    const ACTION: AccessAction = AccessAction::Describe;

    fn queue(&self) -> &str {
        &self.queue
    }

    async fn handle_here(self, queue: &LocalQueue) -> Result<Self::Response, ApiError> {
        queue
            .call(|reply| QueueCall::ListRetries(self, reply))
            .await
    }
}

impl Call for v1::StartRetriesRequest {
    type Service = QueueService;
    type Route = Local;

    const IS_WRITE: bool = true;

    fn access(&self) -> Access<'_> {
        Access::AfterLookup
    }

    fn audit(&self) -> Audit {
        Audit::Entry(Change::new("StartRetries", Resource::Group(&self.queue)))
    }

    fn amend_audit(change: Change, response: &Self::Response) -> Option<Change> {
        Some(change.with("started", response.started))
    }

    fn validate(&self, _: &Node) -> Result<(), ApiError> {
        if self.all != self.positions.is_empty() {
            return Err(errors::invalid(
                "give either the positions of the retries to start, or `all`",
            ));
        }
        at_most(
            "the number of positions",
            self.positions.len(),
            QUEUE_RETRIES_PER_CALL_MAX,
        )
    }
}

impl LocalCall for v1::StartRetriesRequest {
    async fn handle(
        self,
        service: &QueueService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.require_upgrade("starting retries").await?;
        at_owner(service, &self, &origin).await
    }
}

impl OwnerCall for v1::StartRetriesRequest {
    const ACTION: AccessAction = AccessAction::Alter;

    fn queue(&self) -> &str {
        &self.queue
    }

    fn has_changes(&self) -> bool {
        true
    }

    async fn handle_here(self, queue: &LocalQueue) -> Result<Self::Response, ApiError> {
        queue
            .call(|reply| QueueCall::StartRetries(self, reply))
            .await
    }
}
