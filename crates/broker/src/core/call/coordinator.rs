//! Routes calls about consumer groups, jobs and services to the node that leads the coordinator.

use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::{ApiError, Method, WireMessage};
use flotilla_raft::{Coordinator, Leadership};
use flotilla_state::metadata::Partition;
use flotilla_types::{ErrorCode, NodeId, RaftGroupId};
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout_at};

use super::any_response::AnyResponse;
use super::{ApiService, Call, Route};
use crate::core::coordinators::{Coordinated, coordinator_of, no_leader};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_encoded;
use crate::core::router::choose_replica;
use crate::core::{errors, majority};

/// Timeout of a call in addition to its wait time.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The route to the leader of a coordinator.
pub(crate) struct ToCoordinator;

/// A call that only the leader of a coordinator handles.
pub(crate) trait CoordinatorCall:
    Call<Response: WireMessage> + WireMessage + Clone + Sync
{
    /// The type of object that the call is about.
    type Subject: Coordinated + Clone;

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
}

/// A call on its way to the leader, whatever its type.
struct RoutedCall<'a> {
    node: &'a Node,
    origin: &'a Origin,
    subject: &'a dyn Coordinated,
    attempts: &'a dyn Attempts,
    method: Method,
    may_repeat: bool,
    only_reads: bool,
    reads_copy: bool,
    deadline: Instant,
}

/// The steps of an attempt that depend on the type of the call. `waited` is the time since the first attempt began.
trait Attempts: Sync {
    fn handle<'a>(
        &'a self,
        coordinator: &'a Coordinator,
        origin: &'a Origin,
        waited: Duration,
    ) -> BoxFuture<'a, Result<AnyResponse, ApiError>>;

    fn encode(&self, waited: Duration) -> Bytes;
}

struct TypedCall<'a, C: CoordinatorCall> {
    service: &'a C::Service,
    call: C,
    subject: C::Subject,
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

    fn run(
        service: &C::Service,
        call: C,
        origin: Origin,
    ) -> BoxFuture<'_, Result<C::Response, ApiError>> {
        Box::pin(async move {
            let typed = TypedCall {
                service,
                subject: C::Subject::parse(call.subject())?,
                call,
            };
            let routed = RoutedCall {
                node: service.node(),
                origin: &origin,
                subject: &typed.subject,
                attempts: &typed,
                method: C::METHOD,
                may_repeat: C::MAY_REPEAT,
                only_reads: C::ONLY_READS,
                reads_copy: C::READS_COPY,
                deadline: Instant::now() + typed.call.timeout(),
            };
            routed.run().await?.into_message()
        })
    }
}

impl<C: CoordinatorCall> TypedCall<'_, C> {
    fn after(&self, waited: Duration) -> C {
        let mut call = self.call.clone();
        call.note_waited(waited);
        call
    }
}

impl<C: CoordinatorCall> Attempts for TypedCall<'_, C> {
    fn handle<'a>(
        &'a self,
        coordinator: &'a Coordinator,
        origin: &'a Origin,
        waited: Duration,
    ) -> BoxFuture<'a, Result<AnyResponse, ApiError>> {
        Box::pin(async move {
            let call = self.after(waited);
            let handled = call.handle(self.service, coordinator, self.subject.clone(), origin);
            Ok(AnyResponse::Handled(Box::new(handled.await?)))
        })
    }

    fn encode(&self, waited: Duration) -> Bytes {
        self.after(waited).to_bytes()
    }
}

impl RoutedCall<'_> {
    /// Finds the leader of the coordinator, and processes or forwards the call.
    async fn run(&self) -> Result<AnyResponse, ApiError> {
        let node = self.node;
        let began = Instant::now();
        loop {
            // The coordinator may be moved while the call waits.
            let placed = coordinator_of(node, self.subject, self.deadline).await?;
            let group = placed.raft_group;
            match self.attempt(&placed, began.elapsed()).await {
                Err(error) if majority::lost(node, group, &error).is_some() => {
                    return self.read_copy(group, error).await;
                }
                Err(error) if self.may_retry(&error) => {
                    node.refuse_when_stopping()?;
                    sleep(RETRY_DELAY).await;
                }
                result => return result,
            }
        }
    }

    /// Processes or forwards the call once.
    async fn attempt(&self, placed: &Partition, waited: Duration) -> Result<AnyResponse, ApiError> {
        let node = self.node;
        let group = placed.raft_group;
        let location = find_leader(node, placed, self.origin, self.subject, self.deadline);
        let location = majority::unless_lost(node, group, location).await?;
        let handled = Box::pin(async {
            match location {
                CoordinatorLocation::Here(coordinator) => {
                    let handled = self.handle_here(&coordinator, waited);
                    let in_time = timeout_at(self.deadline, handled).await;
                    in_time.unwrap_or_else(|_| Err(not_in_time(self.subject)))
                }
                CoordinatorLocation::At(leader) => self.forward(leader, waited).await,
            }
        });
        if self.reads_copy {
            majority::unless_lost(node, group, handled).await
        } else {
            majority::change_unless_lost(node, group, handled).await
        }
    }

    /// Handles the call with this node's replica if it may, after `error` has reported that the majority is missing.
    async fn read_copy(
        &self,
        group: RaftGroupId,
        error: ApiError,
    ) -> Result<AnyResponse, ApiError> {
        if !self.reads_copy {
            return Err(error);
        }
        let Some(copy) = self.node.raft.coordinator(group) else {
            return Err(error);
        };
        majority::use_copy(self.node, group, self.origin, error)?;
        self.attempts
            .handle(&copy, self.origin, Duration::ZERO)
            .await
    }

    /// Whether this node may retry the call. A forwarded call is retried by the node that has forwarded it.
    fn may_retry(&self, error: &ApiError) -> bool {
        let is_transient = match error.code {
            ErrorCode::NotLeader | ErrorCode::LeaderNotAvailable | ErrorCode::ShuttingDown => true,
            ErrorCode::ResultUnknown => self.may_repeat,
            _ => false,
        };
        is_transient && !self.origin.is_node() && Instant::now() + RETRY_DELAY < self.deadline
    }

    async fn handle_here(
        &self,
        coordinator: &Coordinator,
        waited: Duration,
    ) -> Result<AnyResponse, ApiError> {
        let settled = if self.only_reads {
            coordinator.confirm_leading().await
        } else {
            coordinator.wait_settled().await
        };
        settled.map_err(|error| errors::from_propose(&error))?;
        self.attempts.handle(coordinator, self.origin, waited).await
    }

    async fn forward(&self, leader: NodeId, waited: Duration) -> Result<AnyResponse, ApiError> {
        let peers = &self.node.peers;
        let channel = peers.channel(leader).await?;
        let timeout = self.deadline.saturating_duration_since(Instant::now());
        let message = self.attempts.encode(waited);
        let mut request = self.origin.forward(message, peers.cluster(), timeout);
        if self.reads_copy {
            request = self.origin.offer_copy(request);
        }
        self.node.meters.forwarded.increment(1);
        match call_encoded(channel, self.method, request).await {
            Ok(response) => Ok(AnyResponse::Forwarded(self.origin.note_response(response))),
            Err(status) if self.may_repeat => Err(peers.failed_to_read(leader, &status)),
            Err(status) => Err(peers.failed(leader, &status)),
        }
    }
}

fn find_leader<'a>(
    node: &'a Node,
    placed: &'a Partition,
    origin: &'a Origin,
    subject: &'a dyn Coordinated,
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

fn not_in_time(subject: &dyn Coordinated) -> ApiError {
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
