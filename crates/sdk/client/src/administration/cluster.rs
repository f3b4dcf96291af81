//! The state of the cluster.

use std::time::Duration;

use std::collections::BTreeMap;

use flotilla_protocol::{ApiError, v1};
use flotilla_types::{
    ClusterId, LeaderEpoch, NodeAddresses, NodeDuty, NodeId, Offset, PartitionIndex, RaftGroupId,
    TopicName,
};
use futures::StreamExt;
use futures::stream::FuturesUnordered;

use super::Admin;
use super::placement::{PlacementMove, read_duty, read_move};
use crate::ClientError;
use crate::core::Repeat;

/// Timeout for a second opinion about the cluster.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);

/// How much of the cluster a description covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    Cluster,
    /// Only what the caller may describe.
    Visible,
}

/// The current state of nodes, leaders and partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterDescription {
    pub cluster_id: ClusterId,
    /// The node that responded.
    pub answered_by: NodeId,
    /// Sorted by id.
    pub nodes: Vec<NodeDescription>,
    /// Ids of nodes that were permanently removed.
    pub removed_nodes: Vec<NodeId>,
    /// `None` if no leader is known.
    pub metadata_leader: Option<PartitionLeader>,
    /// Sorted by topic and index.
    pub partitions: Vec<PartitionDescription>,
    /// Replica moves in progress, sorted by raft group.
    pub moves: Vec<PlacementMove>,
}

impl ClusterDescription {
    /// By default, a replica may be this many log entries behind its leader.
    pub const LAG_ENTRIES_MAX: u64 = 1_000;

    pub fn is_alive(&self, node: NodeId) -> bool {
        self.nodes
            .iter()
            .any(|known| known.id == node && known.alive)
    }

    /// The replicas that are unavailable or lag behind. The leader itself never does, and a replica that is still being
    /// copied to a new node does not count. A few entries can be many bytes: [`Admin::describe_replication`] measures those.
    pub fn lagging_replicas<'a>(
        &'a self,
        partition: &'a PartitionDescription,
        lag_entries_max: u64,
    ) -> impl Iterator<Item = &'a ReplicaDescription> {
        let leader = partition.leader.map(|leader| leader.node);
        partition.replicas.iter().filter(move |replica| {
            let is_copied =
                partition.moving_to.contains(&replica.node) && replica.is_voter == Some(false);
            let keeps_up = self.is_alive(replica.node)
                && replica.is_voter != Some(false)
                && replica
                    .lag_entries
                    .is_some_and(|lag| lag <= lag_entries_max);
            !is_copied && Some(replica.node) != leader && !keeps_up
        })
    }

    pub fn leaderless(&self) -> impl Iterator<Item = &PartitionDescription> {
        self.partitions
            .iter()
            .filter(|partition| partition.leader.is_none())
    }

    /// The partitions with a leader and a replica that lags behind by entries. Prefer
    /// [`Replication::under_replicated`](super::Replication::under_replicated).
    pub fn under_replicated(&self) -> impl Iterator<Item = &PartitionDescription> {
        let led = self
            .partitions
            .iter()
            .filter(|partition| partition.leader.is_some());
        led.filter(|partition| {
            self.lagging_replicas(partition, Self::LAG_ENTRIES_MAX)
                .next()
                .is_some()
        })
    }

    /// Whether all changes of the placement are completed: no replicas are being moved, and nodes that were told to
    /// drain can be stopped.
    pub fn is_settled(&self) -> bool {
        let mut nodes = self.nodes.iter();
        // Without a leader, the list of moves may be incomplete.
        self.metadata_leader.is_some()
            && self.moves.is_empty()
            && nodes.all(|node| node.duty != NodeDuty::Draining || node.is_drained)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeDescription {
    pub id: NodeId,
    pub addresses: NodeAddresses,
    /// Whether the responding node has recently received messages from this node.
    pub alive: bool,
    pub duty: NodeDuty,
    pub holdings: NodeHoldings,
    /// Whether the node is draining, and holds neither replicas nor a vote in the metadata group any more. It can be
    /// stopped.
    pub is_drained: bool,
}

/// The number of partitions and coordinators with replicas on a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeHoldings {
    /// Replicas on the node.
    pub replicas: u32,
    /// Number of these replicas that are being moved to other nodes.
    pub leaving: u32,
    /// Replicas that are being moved to the node.
    pub arriving: u32,
}

/// The leader of a partition and its epoch, which increases with each leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionLeader {
    pub node: NodeId,
    pub epoch: LeaderEpoch,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionDescription {
    pub topic: TopicName,
    pub index: PartitionIndex,
    /// As used in logs and metrics of the nodes.
    pub raft_group: RaftGroupId,
    /// `None` if no leader is known.
    pub leader: Option<PartitionLeader>,
    /// `None` if the leader could not be reached.
    pub log_start: Option<Offset>,
    /// `None` if the leader could not be reached.
    pub high_watermark: Option<Offset>,
    /// Disk space that the partition's log uses on its leader, in bytes. Deleted records are included until
    /// their space is freed. `None` if the leader could not be reached.
    pub stored_bytes: Option<u64>,
    /// Sorted by node. While the partition is being moved, the target nodes are included.
    pub replicas: Vec<ReplicaDescription>,
    /// The target nodes, preferred leader first. Empty if the partition is not being moved.
    pub moving_to: Vec<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaDescription {
    pub node: NodeId,
    /// Number of raft log entries that the leader has and this replica has not confirmed, if known.
    pub lag_entries: Option<u64>,
    /// False while the replica catches up and does not count towards majorities. `None` if unknown.
    pub is_voter: Option<bool>,
}

/// A node, as Kafka's clients need it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct KafkaNode {
    pub id: NodeId,
    /// `None` if the node does not serve Kafka's clients.
    pub address: Option<String>,
    /// The same for clients in another network.
    pub external_address: Option<String>,
    pub alive: bool,
}

impl Admin {
    /// The id of the cluster, and all nodes. Only for interfaces of a node.
    #[doc(hidden)]
    pub async fn list_kafka_nodes(&self) -> Result<(String, Vec<KafkaNode>), ClientError> {
        let response = self.ask_for_node_list().await?;
        let nodes = response.nodes.into_iter().map(read_kafka_node);
        Ok((response.cluster_id, nodes.collect()))
    }

    pub(crate) async fn ask_for_node_list(&self) -> Result<v1::GetMetadataResponse, ClientError> {
        let request = v1::GetMetadataRequest {
            nodes_only: true,
            ..v1::GetMetadataRequest::default()
        };
        self.core.call(Repeat::ReadOnly, request).await
    }

    /// Describes nodes and partitions, with data from all reachable nodes. The partitions of topics that the caller may not
    /// describe have the topic `_flotilla.hidden`, and no offsets or sizes.
    pub async fn describe_cluster(&self) -> Result<ClusterDescription, ClientError> {
        self.describe_in(Scope::Cluster).await
    }

    /// Like [`describe_cluster`](Self::describe_cluster), but needs no rule for the cluster. It has only the partitions that the
    /// caller may describe, and neither moves nor the nodes' numbers of replicas.
    pub async fn describe_visible_partitions(&self) -> Result<ClusterDescription, ClientError> {
        self.describe_in(Scope::Visible).await
    }

    pub(crate) async fn describe_in(
        &self,
        scope: Scope,
    ) -> Result<ClusterDescription, ClientError> {
        read_cluster(self.ask_for_cluster(scope).await?)
    }

    pub(crate) async fn ask_for_cluster(
        &self,
        scope: Scope,
    ) -> Result<v1::DescribeClusterResponse, ClientError> {
        let visible_only = scope == Scope::Visible;
        let request = v1::DescribeClusterRequest { visible_only };
        let first = self.core.call(Repeat::ReadOnly, request).await?;
        if is_whole(&first) || is_from_leader(&first) {
            return Ok(first);
        }
        Ok(self
            .ask_metadata_leader(request, &first)
            .await
            .unwrap_or(first))
    }

    /// A node that misses others may be the one with the bad network. The leader of the metadata reaches a majority, so it answers
    /// instead, and gets the next calls.
    async fn ask_metadata_leader(
        &self,
        request: v1::DescribeClusterRequest,
        first: &v1::DescribeClusterResponse,
    ) -> Option<v1::DescribeClusterResponse> {
        let may_lead = |node: &&v1::Node| match first.metadata_leader {
            Some(leader) => node.id == leader.node_id,
            None => node.id != first.node_id,
        };
        let ask = async |node: &v1::Node| {
            let address = &node.client_address;
            let response = self.core.attempt(address, LEADER_TIMEOUT, request).await;
            let response = response.ok().filter(is_from_leader)?;
            self.core.metadata.prefer(address);
            Some(response)
        };
        let known = self.core.metadata.addresses();
        let mut responses = FuturesUnordered::new();
        for node in first.nodes.iter().filter(may_lead) {
            if known.contains(&node.client_address) {
                responses.push(ask(node));
            }
        }
        loop {
            if let Some(response) = responses.next().await? {
                return Some(response);
            }
        }
    }

    /// Confirms that the clocks are right after they have jumped ahead, so that retention follows them at once instead of after 24
    /// hours. Returns by how much retention was behind.
    pub async fn confirm_clock(&self) -> Result<Duration, ClientError> {
        let response = self
            .core
            .call(Repeat::Always, v1::ConfirmClockRequest {})
            .await?;
        Ok(Duration::from_millis(response.jump_ms))
    }

    /// Transfers the leadership of a partition to another of its replicas.
    pub async fn transfer_leader(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
        to: NodeId,
    ) -> Result<PartitionLeader, ClientError> {
        let request = v1::TransferLeaderRequest {
            topic: topic.to_string(),
            partition: partition.get(),
            to_node_id: to.get(),
        };
        let response = self.core.call(Repeat::IfDefinite, request).await?;
        response
            .leader
            .map(read_leader)
            .ok_or_else(|| ClientError::missing("the leader"))
    }
}

/// Whether the node has reached all others. Only the leader of a partition knows its voters.
fn is_whole(response: &v1::DescribeClusterResponse) -> bool {
    let mut replicas = response
        .partitions
        .iter()
        .flat_map(|partition| &partition.replicas);
    response.metadata_leader.is_some()
        && response.nodes.iter().all(|node| node.alive)
        && replicas.all(|replica| replica.is_voter.is_some())
}

fn is_from_leader(response: &v1::DescribeClusterResponse) -> bool {
    response.metadata_leader.map(|leader| leader.node_id) == Some(response.node_id)
}

fn read_cluster(response: v1::DescribeClusterResponse) -> Result<ClusterDescription, ClientError> {
    let cluster_id = ClusterId::parse(&response.cluster_id);
    let partitions = response.partitions.into_iter().map(read_partition);
    let moves = response.moves.into_iter().map(read_move);
    let mut statuses = BTreeMap::new();
    let mut removed_nodes = Vec::new();
    for status in response.node_statuses {
        let node = NodeId::new(status.node_id);
        let duty = read_duty(status.duty())?;
        match duty {
            NodeDuty::Removed => removed_nodes.push(node),
            _ => {
                statuses.insert(node, (duty, status));
            }
        }
    }
    let nodes = response.nodes.into_iter().map(|node| {
        let status = statuses.remove(&NodeId::new(node.id));
        let (duty, status) = status.ok_or_else(|| ClientError::missing("the duty of a node"))?;
        Ok(describe_node(node, duty, &status))
    });
    Ok(ClusterDescription {
        cluster_id: cluster_id.ok_or_else(|| ClientError::missing("a cluster id"))?,
        answered_by: NodeId::new(response.node_id),
        nodes: nodes.collect::<Result<_, ClientError>>()?,
        removed_nodes,
        metadata_leader: response.metadata_leader.map(read_leader),
        partitions: partitions.collect::<Result<_, _>>()?,
        moves: moves.collect::<Result<_, _>>()?,
    })
}

fn describe_node(node: v1::Node, duty: NodeDuty, status: &v1::NodeStatus) -> NodeDescription {
    NodeDescription {
        id: NodeId::new(node.id),
        addresses: NodeAddresses {
            client: node.client_address,
            peer: node.peer_address,
        },
        alive: node.alive,
        duty,
        holdings: NodeHoldings {
            replicas: status.replicas,
            leaving: status.replicas_leaving,
            arriving: status.replicas_arriving,
        },
        is_drained: status.is_drained,
    }
}

fn read_partition(partition: v1::PartitionStatus) -> Result<PartitionDescription, ClientError> {
    let replicas = partition.replicas.into_iter();
    Ok(PartitionDescription {
        topic: TopicName::parse(&partition.topic).map_err(ApiError::from)?,
        index: PartitionIndex::new(partition.index),
        raft_group: RaftGroupId::new(partition.raft_group),
        leader: partition.leader.map(read_leader),
        log_start: partition.log_start.map(Offset::new),
        high_watermark: partition.high_watermark.map(Offset::new),
        stored_bytes: partition.stored_bytes,
        replicas: replicas
            .map(|replica| ReplicaDescription {
                node: NodeId::new(replica.node_id),
                lag_entries: replica.lag_entries,
                is_voter: replica.is_voter,
            })
            .collect(),
        moving_to: read_nodes(&partition.moving_to),
    })
}

pub(crate) fn read_kafka_node(node: v1::Node) -> KafkaNode {
    KafkaNode {
        id: NodeId::new(node.id),
        external_address: Some(node.kafka_external_address).filter(|address| !address.is_empty()),
        address: Some(node.kafka_address).filter(|address| !address.is_empty()),
        alive: node.alive,
    }
}

pub(super) fn read_leader(leader: v1::PartitionLeader) -> PartitionLeader {
    PartitionLeader {
        node: NodeId::new(leader.node_id),
        epoch: LeaderEpoch::new(leader.leader_epoch),
    }
}

pub(super) fn read_nodes(ids: &[u64]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId::new).collect()
}
