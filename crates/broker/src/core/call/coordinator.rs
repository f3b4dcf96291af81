//! Routes calls about consumer groups, jobs and services to the node that leads the coordinator.

use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_raft::{Coordinator, Leadership};
use flotilla_state::metadata::Partition;
use flotilla_types::{ErrorCode, NodeId};
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::{Request, Response, Status};

use super::{ApiService, Call, Route};
use crate::core::coordinators::{Coordinated, coordinator_of, no_leader};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::router::choose_replica;
use crate::core::{errors, majority};

/// Timeout of a call in addition to its wait time.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The route to the leader of a coordinator.
pub(crate) struct ToCoordinator;

/// A call that only the leader of a coordinator handles.
pub(crate) trait CoordinatorCall: Call + Clone + Sync {
    /// The type of object that the call is about.
    type Subject: Coordinated;

    /// Whether the call is idempotent.
    const MAY_REPEAT: bool;
    /// Whether the call proposes nothing. The leadership must then be confirmed first, because a former leader
    /// would not notice that it has been replaced.
    const ONLY_READS: bool = false;
    /// Whether the call only describes the replicated state, so that any replica can handle it without a majority.
    const READS_COPY: bool = false;

    /// The name of the object.
    fn subject(&self) -> &str;

    /// Timeout of the call.
    fn timeout(&self) -> Duration {
        Duration::from_secs(15)
    }

    /// Called before a retry, with the time that the call has already waited.
    fn note_waited(&mut self, _waited: Duration) {}

    /// Processes the call. This node leads the coordinator and has applied everything that earlier leaders
    /// committed, unless the call [reads a copy](Self::READS_COPY).
    fn handle(
        self,
        service: &Self::Service,
        coordinator: &Coordinator,
        subject: Self::Subject,
        origin: &Origin,
    ) -> impl Future<Output = Result<Self::Response, ApiError>> + Send;

    fn forward(
        request: Request<Self>,
        client: <Self::Subject as Coordinated>::Client,
    ) -> impl Future<Output = Result<Response<Self::Response>, Status>> + Send;
}

enum CoordinatorLocation {
    Here(Coordinator),
    At(NodeId),
}

impl<C: CoordinatorCall> Route<C> for ToCoordinator {
    fn validate(call: &C, node: &Node) -> Result<(), ApiError> {
        node.refuse_when_stopping()?;
        C::Subject::parse(call.subject())?;
        Ok(())
    }

    async fn run(service: &C::Service, call: C, origin: Origin) -> Result<C::Response, ApiError> {
        call_coordinator(service, call, &origin).await
    }
}

/// Finds the leader of the coordinator, and processes or forwards the call.
async fn call_coordinator<C: CoordinatorCall>(
    service: &C::Service,
    call: C,
    origin: &Origin,
) -> Result<C::Response, ApiError> {
    let node = service.node();
    let subject = C::Subject::parse(call.subject())?;
    let began = Instant::now();
    let deadline = began + call.timeout();
    loop {
        // The coordinator may be moved while the call waits.
        let placed = coordinator_of(node, &subject, deadline).await?;
        let group = placed.raft_group;
        let mut attempted = call.clone();
        attempted.note_waited(began.elapsed());
        match attempt(service, attempted, &placed, &subject, origin, deadline).await {
            Err(error) if majority::lost(node, group, &error).is_some() => {
                let Some(copy) = node.raft.coordinator(group).filter(|_| C::READS_COPY) else {
                    return Err(error);
                };
                majority::use_copy(node, group, origin, error)?;
                return Box::pin(call.handle(service, &copy, subject, origin)).await;
            }
            Err(error)
                if may_repeat::<C>(&error, origin) && Instant::now() + RETRY_DELAY < deadline =>
            {
                node.refuse_when_stopping()?;
                sleep(RETRY_DELAY).await;
            }
            result => return result,
        }
    }
}

/// Processes or forwards the call once.
async fn attempt<C: CoordinatorCall>(
    service: &C::Service,
    call: C,
    placed: &Partition,
    subject: &C::Subject,
    origin: &Origin,
    deadline: Instant,
) -> Result<C::Response, ApiError> {
    let (node, group) = (service.node(), placed.raft_group);
    let location = find_leader(node, placed, origin, subject, deadline);
    let location = majority::unless_lost(node, group, location).await?;
    let handled = Box::pin(async {
        match location {
            CoordinatorLocation::Here(coordinator) => {
                let handled = handle_here(service, call, &coordinator, subject, origin);
                let in_time = timeout_at(deadline, handled).await;
                in_time.unwrap_or_else(|_| Err(not_in_time(subject)))
            }
            CoordinatorLocation::At(leader) => forward(node, leader, call, origin, deadline).await,
        }
    });
    if C::READS_COPY {
        majority::unless_lost(node, group, handled).await
    } else {
        majority::change_unless_lost(node, group, handled).await
    }
}

/// Whether this node may retry the call. A forwarded call is retried by the node that has forwarded it.
fn may_repeat<C: CoordinatorCall>(error: &ApiError, origin: &Origin) -> bool {
    let is_transient = match error.code {
        ErrorCode::NotLeader | ErrorCode::LeaderNotAvailable | ErrorCode::ShuttingDown => true,
        ErrorCode::ResultUnknown => C::MAY_REPEAT,
        _ => false,
    };
    is_transient && !origin.is_node()
}

async fn handle_here<C: CoordinatorCall>(
    service: &C::Service,
    call: C,
    coordinator: &Coordinator,
    subject: &C::Subject,
    origin: &Origin,
) -> Result<C::Response, ApiError> {
    let settled = if C::ONLY_READS {
        coordinator.confirm_leading().await
    } else {
        coordinator.wait_settled().await
    };
    settled.map_err(|error| errors::from_propose(&error))?;
    call.handle(service, coordinator, subject.clone(), origin)
        .await
}

async fn forward<C: CoordinatorCall>(
    node: &Node,
    leader: NodeId,
    call: C,
    origin: &Origin,
    deadline: Instant,
) -> Result<C::Response, ApiError> {
    let channel = node.peers.channel(leader).await?;
    let client = C::Subject::client(channel);
    let timeout = deadline.saturating_duration_since(Instant::now());
    let mut request = origin.forward(call, node.peers.cluster(), timeout);
    if C::READS_COPY {
        request = origin.offer_copy(request);
    }
    node.meters.forwarded.increment(1);
    match C::forward(request, client).await {
        Ok(response) => Ok(origin.note_response(response)),
        Err(status) if C::MAY_REPEAT => Err(node.peers.failed_to_read(leader, &status)),
        Err(status) => Err(node.peers.failed(leader, &status)),
    }
}

fn find_leader<'a, S: Coordinated>(
    node: &'a Node,
    placed: &'a Partition,
    origin: &'a Origin,
    subject: &'a S,
    deadline: Instant,
) -> BoxFuture<'a, Result<CoordinatorLocation, ApiError>> {
    Box::pin(async move {
        let found = async {
            let replica = node.raft.coordinator(placed.raft_group);
            if let Some(coordinator) = replica.filter(Coordinator::is_leader) {
                return Ok(CoordinatorLocation::Here(coordinator));
            }
            let is_here =
                placed.replicas.contains(&node.id) && !node.raft.is_parked(placed.raft_group);
            if is_here {
                wait_for_leader(node, placed, origin).await
            } else {
                any_replica(node, placed, origin).ok_or_else(|| no_leader(subject))
            }
        };
        match timeout_at(deadline, found).await {
            Ok(route) => route,
            Err(_) => Err(no_leader(subject)),
        }
    })
}

async fn wait_for_leader(
    node: &Node,
    placed: &Partition,
    origin: &Origin,
) -> Result<CoordinatorLocation, ApiError> {
    loop {
        let Some(coordinator) = node.raft.coordinator(placed.raft_group) else {
            // The coordinator is being opened, has just been closed, or was moved to other nodes.
            node.refuse_when_stopping()?;
            let now = node.state().placement(placed.raft_group).cloned();
            if now.as_ref() != Some(placed) {
                let message = "the coordinator was moved to other nodes: retry the request";
                return Err(ApiError::new(ErrorCode::LeaderNotAvailable, message));
            }
            sleep(RETRY_DELAY).await;
            continue;
        };
        let leadership = coordinator.leadership();
        if coordinator.is_leader() {
            return Ok(CoordinatorLocation::Here(coordinator));
        }
        if let Some(leader) = leadership.leader.filter(|leader| *leader != node.id) {
            return if origin.may_forward() {
                Ok(CoordinatorLocation::At(leader))
            } else {
                Err(not_leader(node, leadership))
            };
        }
        let changed = |now: &Leadership| *now != leadership || coordinator.is_leader();
        if coordinator.wait_leadership(changed).await.is_none() {
            sleep(RETRY_DELAY).await;
        }
    }
}

/// A node with a replica of the coordinator, which therefore knows its leader.
fn any_replica(node: &Node, placed: &Partition, origin: &Origin) -> Option<CoordinatorLocation> {
    if !origin.may_forward() {
        return None;
    }
    choose_replica(&placed.replicas, &node.raft.connected_peers(), None)
        .map(CoordinatorLocation::At)
}

fn not_in_time<S: Coordinated>(subject: &S) -> ApiError {
    let message = format!(
        "a majority of the coordinator's replicas for {} did not confirm the request in time: it may still be applied",
        subject.described()
    );
    ApiError::new(ErrorCode::Timeout, message)
}

/// The rest of a wait time.
pub(crate) fn remaining_wait_ms(wait_ms: u32, waited: Duration) -> u32 {
    let waited_ms = u32::try_from(waited.as_millis()).unwrap_or(u32::MAX);
    wait_ms.saturating_sub(waited_ms)
}

pub(crate) fn not_leader(node: &Node, leadership: Leadership) -> ApiError {
    let message = format!("node {} does not lead the coordinator", node.id);
    let error = ApiError::new(ErrorCode::NotLeader, message);
    match node.leader_hint(leadership) {
        Some(hint) => error.with_leader(hint),
        None => error,
    }
}
