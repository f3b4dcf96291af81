//! Calls that change a partition without appending records. The partition leader processes them.

use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::{ApiError, Method, WireMessage};
use flotilla_raft::{AppendError, Partition};
use flotilla_types::{ErrorCode, NodeId, PartitionIndex, TopicName};
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout_at};

use super::any_response::AnyResponse;
use super::{ApiService, Call, Route};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_encoded;
use crate::core::router::{Forwarding, LeaderLocation, Located};
use crate::core::{errors, majority};

/// How long a call may take, the search for the leader included.
const TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The route to the leader of a partition.
pub(crate) struct ToPartitionLeader;

/// A call to the leader of a partition. It must be idempotent, so that it can be retried after any error.
pub(crate) trait LeaderCall:
    Call<Response: WireMessage> + WireMessage + Clone + Sync
{
    fn topic(&self) -> &str;
    fn partition(&self) -> PartitionIndex;
    /// Whether the client has disabled forwarding.
    fn no_forward(&self) -> bool;

    /// Processes the call. This node leads the partition and has applied everything that earlier leaders
    /// committed.
    fn handle(
        self,
        node: &Node,
        partition: &Partition,
    ) -> impl Future<Output = Result<Self::Response, AppendError>> + Send;
}

/// A [`LeaderCall`], whatever its type.
trait AnyLeaderCall: Sync {
    fn method(&self) -> Method;
    fn encode(&self) -> Bytes;
    fn handle_at<'a>(
        &self,
        node: &'a Node,
        partition: &'a Partition,
    ) -> BoxFuture<'a, Result<AnyResponse, AppendError>>;
}

impl<C: LeaderCall> Route<C> for ToPartitionLeader {
    fn validate(call: &C, node: &Node) -> Result<(), ApiError> {
        node.refuse_when_stopping()?;
        TopicName::parse(call.topic())?;
        Ok(())
    }

    fn run(
        service: &C::Service,
        call: C,
        origin: Origin,
    ) -> BoxFuture<'_, Result<C::Response, ApiError>> {
        Box::pin(async move { call_leader(service.node(), call, &origin).await })
    }
}

impl<C: LeaderCall> AnyLeaderCall for C {
    fn method(&self) -> Method {
        C::METHOD
    }

    fn encode(&self) -> Bytes {
        self.to_bytes()
    }

    fn handle_at<'a>(
        &self,
        node: &'a Node,
        partition: &'a Partition,
    ) -> BoxFuture<'a, Result<AnyResponse, AppendError>> {
        let call = self.clone();
        Box::pin(async move {
            let response = call.handle(node, partition).await?;
            Ok(AnyResponse::Handled(Box::new(response)))
        })
    }
}

/// Handles the call at the leader, without an access check.
pub(crate) async fn call_leader<C: LeaderCall>(
    node: &Node,
    call: C,
    origin: &Origin,
) -> Result<C::Response, ApiError> {
    let name = TopicName::parse(call.topic())?;
    let located = node.locate(&name, call.partition()).await?;
    let forwarding = Forwarding::of(origin, call.no_forward());
    let response = Box::pin(run_at_leader(node, &call, &located, forwarding, origin)).await?;
    response.into_message()
}

async fn run_at_leader(
    node: &Node,
    call: &dyn AnyLeaderCall,
    located: &Located,
    forwarding: Forwarding,
    origin: &Origin,
) -> Result<AnyResponse, ApiError> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let result = match node.route_to_leader(located, forwarding, deadline).await? {
            LeaderLocation::Here(partition) => handle_here(node, &partition, call, deadline).await,
            LeaderLocation::At(leader) => tokio::select! {
                biased;
                result = forward(node, leader, call, origin, deadline) => result,
                () = node.until_replaced(leader, located.group) => Err(ApiError::new(
                    ErrorCode::ResultUnknown,
                    format!("node {leader} does not answer, and no longer leads"),
                )),
            },
        };
        match result {
            Err(error) if majority::lost(node, located.group, &error).is_some() => {
                return Err(error);
            }
            Err(error) if may_retry(&error, origin) && Instant::now() + RETRY_DELAY < deadline => {
                node.refuse_when_stopping()?;
                sleep(RETRY_DELAY).await;
            }
            result => return result,
        }
    }
}

/// A newly elected leader must first apply everything that earlier leaders committed.
async fn handle_here(
    node: &Node,
    partition: &Partition,
    call: &dyn AnyLeaderCall,
    deadline: Instant,
) -> Result<AnyResponse, ApiError> {
    let handled = async {
        partition.wait_settled().await?;
        call.handle_at(node, partition).await
    };
    match timeout_at(deadline, handled).await {
        Ok(result) => result.map_err(|error| errors::from_append(&error)),
        Err(_) => Err(ApiError::new(
            ErrorCode::Timeout,
            "a majority did not confirm the request in time: it may still be applied",
        )),
    }
}

async fn forward(
    node: &Node,
    leader: NodeId,
    call: &dyn AnyLeaderCall,
    origin: &Origin,
    deadline: Instant,
) -> Result<AnyResponse, ApiError> {
    let channel = node.peers.channel(leader).await?;
    let timeout = deadline.saturating_duration_since(Instant::now());
    let request = origin.forward(call.encode(), node.peers.cluster(), timeout);
    node.meters.forwarded.increment(1);
    let response = call_encoded(channel, call.method(), request)
        .await
        .map_err(|status| node.peers.failed_to_read(leader, &status))?;
    Ok(AnyResponse::Forwarded(response.into_inner()))
}

fn may_retry(error: &ApiError, origin: &Origin) -> bool {
    let is_transient = matches!(
        error.code,
        ErrorCode::NotLeader
            | ErrorCode::LeaderNotAvailable
            | ErrorCode::ResultUnknown
            | ErrorCode::ShuttingDown
    );
    is_transient && !origin.is_node()
}
