//! The call with which a member of a share group finds out which of several queues has work for it.

use std::time::Duration;

use flotilla_local::QueueCall;
use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1 as internal;
use flotilla_state::access::AccessAction;

use super::route::{LocalQueue, OwnerCall, at_owner};
use super::service::QueueService;
use crate::core::call::{Access, Audit, Call, Local, LocalCall, remaining_wait_ms};
use crate::core::origin::Origin;

impl Call for internal::WatchQueueRequest {
    type Service = QueueService;
    type Route = Local;

    const COUNTS_AS_REQUEST: bool = false;

    fn access(&self) -> Access<'_> {
        Access::AfterLookup
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for internal::WatchQueueRequest {
    async fn handle(
        self,
        service: &QueueService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        at_owner(service, &self, &origin).await
    }
}

impl OwnerCall for internal::WatchQueueRequest {
    const ACTION: AccessAction = AccessAction::Consume;

    fn queue(&self) -> &str {
        &self.queue
    }

    fn wait(&self) -> Duration {
        Duration::from_millis(self.max_wait_ms.into())
    }

    fn note_waited(&mut self, waited: Duration) {
        self.max_wait_ms = remaining_wait_ms(self.max_wait_ms, waited);
    }

    async fn handle_here(self, queue: &LocalQueue) -> Result<Self::Response, ApiError> {
        queue.call(|reply| QueueCall::Watch(self, reply)).await
    }
}
