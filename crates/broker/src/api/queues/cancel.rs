//! Takes leases back whose response reaches no worker: the call has failed or was dropped, on any node that it has passed.

use std::time::Duration;

use flotilla_local::QueueCall;
use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::limits::QUEUE_CALL_MS_MAX;
use flotilla_state::access::AccessAction;
use flotilla_types::WorkName;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::route::{LocalQueue, OwnerCall, RETRY_DELAY, at_owner, attempt, has_moved};
use super::service::QueueService;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::origin::Origin;

/// How long a node that stops looks for the next owner of the queue.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Cancels the leases of one attempt of a call if it is dropped while it is armed.
pub(super) struct PendingLeases<'a> {
    service: &'a QueueService,
    queue: &'a WorkName,
    /// `None` if the call leases nothing.
    call_id: Option<u64>,
    /// A node that stops waits for it.
    armed: Option<TaskTrackerToken>,
}

impl<'a> PendingLeases<'a> {
    pub(super) fn new(
        service: &'a QueueService,
        queue: &'a WorkName,
        call_id: Option<u64>,
    ) -> Self {
        Self {
            service,
            queue,
            call_id,
            armed: None,
        }
    }

    /// The queue may get the call from now on.
    pub(super) fn arm(&mut self) {
        self.armed = Some(self.service.node.tasks.token());
    }

    /// The caller gets the leases, or there are none.
    pub(super) fn disarm(&mut self) {
        self.armed = None;
    }
}

impl Drop for PendingLeases<'_> {
    fn drop(&mut self) {
        if self.armed.is_some()
            && let Some(call_id) = self.call_id
            && let Ok(runtime) = Handle::try_current()
        {
            let canceling = cancel(self.service.clone(), self.queue.clone(), call_id);
            self.service
                .node
                .tasks
                .spawn_on(Box::pin(canceling), &runtime);
        }
    }
}

/// If this fails, the leases expire. Usually there are none, because the call was only waiting.
async fn cancel(service: QueueService, queue: WorkName, call_id: u64) {
    let deadline = Instant::now() + Duration::from_millis(QUEUE_CALL_MS_MAX.into());
    let origin = Origin::default();
    let repeating = async {
        loop {
            let request = internal::CancelReceiveRequest {
                queue: queue.to_string(),
                call_id,
            };
            let mut none = PendingLeases::new(&service, &queue, None);
            match attempt(&service, &queue, request, &origin, deadline, &mut none).await {
                Err(error) if has_moved(&error) => sleep(RETRY_DELAY).await,
                result => return result,
            }
        }
    };
    let stopped = async {
        service.node.stop.cancelled().await;
        if !service.node.raft.connected_peers().is_empty() {
            sleep(STOP_TIMEOUT).await;
        }
    };
    tokio::select! {
        biased;
        result = repeating => if let Err(error) = result {
            tracing::debug!(%queue, %error, "cannot cancel the leases of a failed call");
        },
        () = stopped => tracing::debug!(%queue, "stopped before the leases of a failed call were canceled"),
        () = sleep_until(deadline) => tracing::debug!(%queue, "no node has canceled the leases of a failed call"),
    }
}

impl Call for internal::CancelReceiveRequest {
    type Service = QueueService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::PeerPort
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for internal::CancelReceiveRequest {
    async fn handle(
        self,
        service: &QueueService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        at_owner(service, &self, &origin).await
    }
}

impl OwnerCall for internal::CancelReceiveRequest {
    const ACTION: AccessAction = AccessAction::Consume;

    fn queue(&self) -> &str {
        &self.queue
    }

    async fn handle_here(self, queue: &LocalQueue) -> Result<Self::Response, ApiError> {
        queue
            .call(|reply| QueueCall::Cancel(self.call_id, reply))
            .await?;
        Ok(internal::CancelReceiveResponse {})
    }
}
