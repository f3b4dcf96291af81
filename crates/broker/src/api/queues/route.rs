//! Takes a call to the node that delivers its queue, and repeats it while the queue moves.

use std::time::Duration;

use flotilla_local::{QueueCall, QueueReply};
use flotilla_protocol::limits::QUEUE_CALL_MS_MAX;
use flotilla_protocol::{ApiError, WireMessage};
use flotilla_state::access::AccessAction;
use flotilla_types::{ErrorCode, NodeId, WorkName};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout_at};

use super::cancel::PendingLeases;
use super::owners::SEARCH_INTERVAL;
use super::service::QueueService;
use crate::core::call::Call;
use crate::core::node::shutting_down;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;

pub(super) const RETRY_DELAY: Duration = SEARCH_INTERVAL
    .checked_div(2)
    .expect("invariant: the divisor is not 0");

/// A call that the node which delivers a queue handles. It can be repeated after any error.
pub(super) trait OwnerCall:
    Call<Response: WireMessage + Send> + WireMessage + Clone + Sync
{
    const ACTION: AccessAction;

    fn queue(&self) -> &str;

    /// Whether it has settlements or other changes. If so, an error is definite only if no attempt can have stored them.
    fn has_changes(&self) -> bool {
        false
    }

    /// How long the call may wait for messages.
    fn wait(&self) -> Duration {
        Duration::ZERO
    }

    /// Called before each attempt. Returns the id by which its leases can be canceled, if it leases messages.
    fn assign_id(&mut self, _origin: &Origin) -> Option<u64> {
        None
    }

    /// Called before a repetition, with the time that the call has already taken.
    fn note_waited(&mut self, _waited: Duration) {}

    fn handle_here(
        self,
        queue: &LocalQueue,
    ) -> impl Future<Output = Result<Self::Response, ApiError>> + Send;
}

/// A queue that this node delivers.
pub(super) struct LocalQueue {
    name: WorkName,
    calls: mpsc::Sender<QueueCall>,
    /// The error if the queue stops while it has the call.
    lost: fn(&WorkName) -> ApiError,
}

impl LocalQueue {
    pub(super) async fn call<T>(
        &self,
        call: impl FnOnce(QueueReply<T>) -> QueueCall,
    ) -> Result<T, ApiError> {
        let (reply, replied) = oneshot::channel();
        let sent = self.calls.send(call(reply)).await;
        sent.map_err(|_| no_owner(&self.name))?;
        replied.await.map_err(|_| (self.lost)(&self.name))?
    }
}

/// Checks access, and handles the call here or on another node.
pub(super) async fn at_owner<C: OwnerCall>(
    service: &QueueService,
    call: &C,
    origin: &Origin,
) -> Result<C::Response, ApiError> {
    let name = WorkName::parse(call.queue())?;
    let mut may_be_stored = false;
    match repeat(service, &name, call, origin, &mut may_be_stored).await {
        Err(error) if may_be_stored && error.code.is_definite() => {
            let message = format!("the changes may have been stored, but then: {error}");
            Err(ApiError::new(ErrorCode::ResultUnknown, message))
        }
        result => result,
    }
}

/// Returns the result of the last attempt. Sets `may_be_stored` if any attempt may have stored changes.
async fn repeat<C: OwnerCall>(
    service: &QueueService,
    name: &WorkName,
    call: &C,
    origin: &Origin,
    may_be_stored: &mut bool,
) -> Result<C::Response, ApiError> {
    let began = Instant::now();
    let deadline = began + call.wait() + Duration::from_millis(QUEUE_CALL_MS_MAX.into());
    let mut waited = Duration::ZERO;
    loop {
        service.allow(name, C::ACTION, origin).await?;
        let mut remaining = call.clone();
        remaining.note_waited(waited);
        let mut leases = PendingLeases::new(service, name, remaining.assign_id(origin));
        let attempted = tokio::select! {
            biased;
            attempted = timeout_at(deadline, attempt(service, name, remaining, origin, deadline, &mut leases)) => attempted,
            () = service.node.stop.cancelled() => {
                *may_be_stored |= call.has_changes();
                return Err(shutting_down());
            }
        };
        let result = attempted.unwrap_or_else(|_| Err(not_in_time(name)));
        let is_refused = result.as_ref().is_err_and(|error| error.code.is_definite());
        *may_be_stored |= call.has_changes() && !is_refused;
        match result {
            // The node that has forwarded a call repeats it itself.
            Err(error)
                if has_moved(&error)
                    && !origin.is_node()
                    && Instant::now() + RETRY_DELAY < deadline =>
            {
                drop(leases);
                sleep(RETRY_DELAY).await;
                waited = began.elapsed();
            }
            Ok(response) => {
                // A right can be revoked while the call waits.
                if !call.wait().is_zero() {
                    service.allow(name, C::ACTION, origin).await?;
                }
                leases.disarm();
                return Ok(response);
            }
            Err(error) => return Err(error),
        }
    }
}

pub(super) async fn attempt<C: OwnerCall>(
    service: &QueueService,
    name: &WorkName,
    call: C,
    origin: &Origin,
    deadline: Instant,
    leases: &mut PendingLeases<'_>,
) -> Result<C::Response, ApiError> {
    let node = &service.node;
    let lost = if call.has_changes() {
        lost_during_change
    } else {
        no_owner
    };
    if let Some(calls) = service.local.sender(name) {
        let name = name.clone();
        leases.arm();
        let handled = call.handle_here(&LocalQueue { name, calls, lost }).await;
        return handled.inspect_err(|_| leases.disarm());
    }
    if origin.is_node() {
        return Err(no_owner(name));
    }
    let owner = service.owners.find(node, name).await;
    let owner = owner.ok_or_else(|| no_owner(name))?;
    leases.arm();
    let forwarded = tokio::select! {
        biased;
        forwarded = forward(service, owner, call, origin, deadline) => forwarded,
        // A node that hangs does not close its connections.
        () = node.raft.until_silent(owner) => {
            node.peers.forget(owner);
            Err(lost(name))
        }
    };
    if forwarded.as_ref().is_err_and(has_moved) {
        service.owners.forget(node, name, owner).await;
    }
    forwarded
}

async fn forward<C: OwnerCall>(
    service: &QueueService,
    owner: NodeId,
    call: C,
    origin: &Origin,
    deadline: Instant,
) -> Result<C::Response, ApiError> {
    let peers = &service.node.peers;
    let channel = peers.channel(owner).await?;
    let timeout = deadline.saturating_duration_since(Instant::now());
    let has_changes = call.has_changes();
    service.node.meters.forwarded.increment(1);
    match call_peer(channel, origin.forward(call, peers.cluster(), timeout)).await {
        Ok(response) => Ok(response.into_inner()),
        Err(status) if has_changes => Err(peers.failed(owner, &status)),
        Err(status) => Err(peers.failed_to_read(owner, &status)),
    }
}

pub(super) fn has_moved(error: &ApiError) -> bool {
    matches!(
        error.code,
        ErrorCode::LeaderNotAvailable | ErrorCode::ResultUnknown | ErrorCode::ShuttingDown
    )
}

fn no_owner(queue: &WorkName) -> ApiError {
    let message = format!(
        "no node delivers queue {queue} at the moment: retry, and run `flotilla doctor` if it stays so"
    );
    ApiError::new(ErrorCode::LeaderNotAvailable, message)
}

fn lost_during_change(queue: &WorkName) -> ApiError {
    let message = format!(
        "the node that delivered queue {queue} has lost it, and may have stored the changes: repeat the call"
    );
    ApiError::new(ErrorCode::ResultUnknown, message)
}

fn not_in_time(queue: &WorkName) -> ApiError {
    let message = format!(
        "queue {queue} has not responded in time, and may still store the changes: repeat the call. \
         `flotilla subscription describe {queue}` shows what it waits for"
    );
    ApiError::new(ErrorCode::Timeout, message)
}
