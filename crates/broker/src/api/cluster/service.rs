//! The `ClusterAdmin` service.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_raft::{Leadership, Partition};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::ReplicaGoal;
use flotilla_types::RaftGroupId;
use flotilla_types::{ErrorCode, NodeId, PartitionIndex, TopicName};
use tokio::time::{Instant, sleep, timeout};

use super::messages::{read_goal, write_moves_under_way, write_node_statuses};
use super::nodes::NodeReporter;
use super::placement::{PlanOptions, change_placement};
use super::status::{all_statuses, confirmed_metadata_leader, own_statuses};
use super::viewer::Viewer;
use crate::api::metadata::node_messages;
use crate::core::audit::Change;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::majority;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;
use crate::core::router::{Forwarding, LeaderLocation, Located};

/// Timeout for a leadership transfer, including the search for the leader.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// Maximum time that a description waits for the latest metadata.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) struct ClusterService {
    node: Arc<Node>,
    reporter: OnceLock<NodeReporter>,
}

impl ClusterService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self {
            node,
            reporter: OnceLock::new(),
        }
    }

    async fn transfer(
        &self,
        request: v1::TransferLeaderRequest,
        origin: &Origin,
    ) -> Result<v1::PartitionLeader, ApiError> {
        self.node.refuse_when_stopping()?;
        let name = TopicName::parse(&request.topic)?;
        let index = PartitionIndex::new(request.partition);
        let located = self.node.locate(&name, index).await?;
        let to = NodeId::new(request.to_node_id);
        require_replica(&located, to)?;
        let deadline = Instant::now() + TRANSFER_TIMEOUT;
        loop {
            let forwarding = Forwarding::of(origin, false);
            let result = match self
                .node
                .route_to_leader(&located, forwarding, deadline)
                .await?
            {
                LeaderLocation::Here(partition) => transfer_here(&partition, to, deadline).await,
                LeaderLocation::At(leader) => {
                    self.forward(leader, request.clone(), origin, deadline)
                        .await
                }
            };
            match result {
                Err(error)
                    if may_retry(&error, origin) && Instant::now() + RETRY_DELAY < deadline =>
                {
                    self.node.refuse_when_stopping()?;
                    sleep(RETRY_DELAY).await;
                }
                result => return result,
            }
        }
    }

    async fn forward(
        &self,
        leader: NodeId,
        request: v1::TransferLeaderRequest,
        origin: &Origin,
        deadline: Instant,
    ) -> Result<v1::PartitionLeader, ApiError> {
        let channel = self.node.peers.channel(leader).await?;
        let timeout = deadline.saturating_duration_since(Instant::now());
        let request = origin.forward(request, self.node.peers.cluster(), timeout);
        // Succeeds if the node already leads, so the call is idempotent.
        let response = call_peer(channel, request).await;
        let response =
            response.map_err(|status| self.node.peers.failed_to_read(leader, &status))?;
        response.into_inner().leader.ok_or_else(leader_unknown)
    }

    /// Sets how this node describes itself. Only the first call has an effect.
    pub(crate) fn report_with(&self, reporter: NodeReporter) {
        let _ = self.reporter.set(reporter);
    }
}

impl ApiService for ClusterService {
    const SERVES_UNREGISTERED: bool = true;

    fn node(&self) -> &Node {
        &self.node
    }
}

impl Call for v1::DescribeClusterRequest {
    type Service = ClusterService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        if self.visible_only {
            return Access::PerItem;
        }
        Access::Needs(AccessAction::Describe, Resource::Cluster)
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::DescribeClusterRequest {
    async fn handle(
        self,
        service: &ClusterService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        node.refuse_when_stopping()?;
        node.require_some_rule(&origin)?;
        // An operator may stop a node because it is reported as drained. A node that has just started and does
        // not know the latest metadata must not report that.
        let is_current = origin.local_only()
            || matches!(
                timeout(node.raft.extend(CATCH_UP_TIMEOUT), node.catch_up()).await,
                Ok(Ok(()))
            );
        let (state, partitions) = if origin.local_only() {
            (node.state(), own_statuses(node).await)
        } else {
            all_statuses(node).await
        };
        majority::note_if_missing(node, RaftGroupId::METADATA, &origin);
        let metadata_leader = confirmed_metadata_leader(node);
        let mut cluster = v1::DescribeClusterResponse {
            cluster_id: node.peers.cluster().to_string(),
            node_id: node.id.get(),
            nodes: node_messages(node),
            metadata_leader: metadata_leader.filter(|_| is_current),
            partitions,
            node_statuses: write_node_statuses(&state, &node.metadata.voters()),
            moves: write_moves_under_way(&state),
        };
        let viewer = Viewer {
            node,
            origin: &origin,
        };
        if self.visible_only {
            viewer.visible_cluster(&mut cluster);
        } else {
            viewer.cluster(&mut cluster);
        }
        Ok(cluster)
    }
}

impl Call for v1::DescribeNodesRequest {
    type Service = ClusterService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Cluster)
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::DescribeNodesRequest {
    async fn handle(
        self,
        service: &ClusterService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let origin = &origin;
        majority::note_if_missing(node, RaftGroupId::METADATA, origin);
        let mut nodes = super::nodes::describe(node, service.reporter.get(), self, origin).await;
        for report in &mut nodes {
            Viewer { node, origin }.metrics(&mut report.metrics);
            Viewer { node, origin }.conditions(&mut report.conditions);
        }
        Ok(v1::DescribeNodesResponse { nodes })
    }
}

impl Call for v1::TransferLeaderRequest {
    type Service = ClusterService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Cluster)
    }

    fn audit(&self) -> Audit {
        Audit::Entry(
            Change::new("TransferLeader", Resource::Topic(&self.topic))
                .with("partition", self.partition)
                .with("node", self.to_node_id),
        )
    }
}

impl LocalCall for v1::TransferLeaderRequest {
    async fn handle(
        self,
        service: &ClusterService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let leader = Some(service.transfer(self, &origin).await?);
        Ok(v1::TransferLeaderResponse { leader })
    }
}

impl Call for v1::ChangePlacementRequest {
    type Service = ClusterService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Cluster)
    }

    fn audit(&self) -> Audit {
        placement_change(self).into()
    }
}

impl LocalCall for v1::ChangePlacementRequest {
    async fn handle(
        self,
        service: &ClusterService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let goal = ReplicaGoal::Nodes(read_goal(self.goal)?);
        let options = PlanOptions {
            dry_run: self.dry_run,
            if_placement_version: self.if_placement_version,
        };
        change_placement(&service.node, goal, options, &origin).await
    }
}

async fn transfer_here(
    partition: &Partition,
    to: NodeId,
    deadline: Instant,
) -> Result<v1::PartitionLeader, ApiError> {
    // Writes would wait for a successor that is behind.
    let is_behind = || {
        partition
            .progress()
            .iter()
            .any(|one| one.node == to && !(one.is_voter && one.has_caught_up()))
    };
    while partition.leadership().leader != Some(to) && is_behind() {
        if Instant::now() + TRANSFER_TIMEOUT / 2 >= deadline {
            let message = format!(
                "the replica on node {to} has not caught up, so the leader stays: try again when `flotilla cluster status` no longer lists it"
            );
            return Err(ApiError::new(ErrorCode::Timeout, message));
        }
        sleep(RETRY_DELAY).await;
    }
    let timeout = deadline.saturating_duration_since(Instant::now());
    let leads = partition.leadership().leader == Some(to);
    if leads || partition.transfer_leader(to, timeout).await {
        return leader_message(partition.leadership()).ok_or_else(leader_unknown);
    }
    Err(ApiError::new(
        ErrorCode::Timeout,
        format!(
            "node {to} did not become leader in time: check that it is up and that its replica has caught up"
        ),
    ))
}

fn require_replica(located: &Located, to: NodeId) -> Result<(), ApiError> {
    if located.replicas.contains(&to) {
        return Ok(());
    }
    let replicas: Vec<_> = located.replicas.iter().map(NodeId::to_string).collect();
    let message = format!(
        "node {to} holds no replica of partition {} of topic {}: choose one of {}",
        located.index,
        located.name,
        replicas.join(", ")
    );
    Err(ApiError::new(ErrorCode::UnknownNode, message))
}

fn may_retry(error: &ApiError, origin: &Origin) -> bool {
    let no_leader = matches!(
        error.code,
        ErrorCode::NotLeader | ErrorCode::LeaderNotAvailable
    );
    no_leader && !origin.is_node() && error.missing_majority().is_none()
}

pub(super) fn leader_message(leadership: Leadership) -> Option<v1::PartitionLeader> {
    Some(v1::PartitionLeader {
        node_id: leadership.leader?.get(),
        leader_epoch: leadership.epoch.get(),
    })
}

fn leader_unknown() -> ApiError {
    ApiError::new(
        ErrorCode::ResultUnknown,
        "a leadership transfer is in progress: check the leader again later",
    )
}

fn placement_change(request: &v1::ChangePlacementRequest) -> Option<Change> {
    use v1::change_placement_request::Goal;
    let change = Change::new("ChangePlacement", Resource::Cluster);
    Some(match request.goal.as_ref().filter(|_| !request.dry_run)? {
        Goal::AddNode(add) => change.with("add_node", add.node_id),
        Goal::DrainNode(drain) if drain.cancel => change.with("cancel_drain", drain.node_id),
        Goal::DrainNode(drain) => change.with("drain", drain.node_id),
        Goal::ReplaceNode(replace) => change
            .with("replace", replace.node_id)
            .with_some("with", replace.with_node_id),
        Goal::Rebalance(_) => change.with("rebalance", true),
    })
}
