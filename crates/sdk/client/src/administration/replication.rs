//! How far the replicas of the partitions, the coordinators and the metadata are behind.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use flotilla_protocol::v1::group_replication::Subject;
use flotilla_protocol::{ApiError, v1};
use flotilla_types::{NodeId, PartitionIndex, RaftGroupId, TopicName};
use futures::future::BoxFuture;

use super::cluster::read_nodes;
use super::{Admin, ClusterDescription, PartitionDescription, ReplicaDescription, Scope};
use crate::core::Repeat;
use crate::{ClientError, PartitionName};

/// The leader itself waits for the node with the bad network, the longer the slower that is.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// A leader of an earlier release tells only a number of entries, each of which can be large. A follower may lack this many,
/// in addition to those in flight.
const EARLIER_RELEASE_ENTRIES_MAX: u64 = 16;
/// More entries than this without a majority are a backlog.
const IN_FLIGHT_ENTRIES_MAX: u64 = 256;

/// The replicas of all raft groups.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Replication {
    pub groups: BTreeMap<RaftGroupId, GroupReplication>,
    /// Nodes in the list of the cluster that have never started.
    pub unregistered_nodes: Vec<NodeId>,
    /// These nodes tell the lag in their partitions in entries only. The other groups that they lead are missing.
    pub earlier_release_nodes: Vec<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupReplication {
    pub subject: ReplicatedGroup,
    /// `None` if no leader is known.
    pub leader: Option<NodeId>,
    /// Sorted by node.
    pub replicas: Vec<ReplicaLag>,
    /// The group needs a majority of both its old and its new voters.
    pub is_changing_voters: bool,
}

/// What a raft group replicates.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReplicatedGroup {
    Metadata,
    /// With its number. It stores consumer groups, jobs and services.
    Coordinator(u32),
    Partition(PartitionName),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaLag {
    pub node: NodeId,
    pub state: ReplicaState,
    /// Whether it counts towards majorities.
    pub is_voter: bool,
    /// The group does not need it now: it is being moved, or follows the metadata without a vote.
    pub is_additional: bool,
    /// The entries of the leader's log that it has not confirmed.
    pub entries: Option<u64>,
    /// Estimated size of the committed entries that it lacks.
    pub bytes: Option<u64>,
    /// For how long the leader has had the oldest of those.
    pub time: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReplicaState {
    /// A voter that keeps up with its leader.
    Current,
    /// A voter that lacks too much, or that has not caught up since its node was away.
    Behind,
    /// It is being copied or rebuilt, or is not meant to vote.
    Learner,
    /// Its node responds, but is starting, or the replica is damaged or not open.
    NotServing,
    Down,
    /// The leader knows nothing about it yet, or there is no leader.
    Unknown,
}

impl Admin {
    /// Describes the replicas of all groups. `cluster` must be recent: it supplies what nodes of an earlier release know.
    pub async fn describe_replication(
        &self,
        cluster: &ClusterDescription,
    ) -> Result<Replication, ClientError> {
        self.replication_in(Scope::Cluster, cluster).await
    }

    /// The replicas of the partitions of [`describe_visible_partitions`](Self::describe_visible_partitions).
    pub async fn describe_visible_replication(
        &self,
        partitions: &ClusterDescription,
    ) -> Result<Replication, ClientError> {
        self.replication_in(Scope::Visible, partitions).await
    }

    pub(crate) fn replication_in<'a>(
        &'a self,
        scope: Scope,
        cluster: &'a ClusterDescription,
    ) -> BoxFuture<'a, Result<Replication, ClientError>> {
        Box::pin(async move {
            let visible_only = scope == Scope::Visible;
            let request = v1::DescribeReplicationRequest { visible_only };
            let Some(response) = self
                .core
                .call_if_supported(Repeat::ReadOnly, request)
                .await?
            else {
                return Ok(Replication::by_entries(cluster));
            };
            let response = self
                .second_opinion(request, &response, cluster)
                .await
                .unwrap_or(response);
            let mut replication = Replication {
                groups: BTreeMap::new(),
                unregistered_nodes: read_nodes(&response.unregistered_nodes),
                earlier_release_nodes: read_nodes(&response.earlier_release_nodes),
            };
            let is_mixed = !replication.earlier_release_nodes.is_empty();
            for group in response.groups {
                if group.leader.is_some() || !is_mixed {
                    replication
                        .groups
                        .insert(RaftGroupId::new(group.raft_group), read_group(group)?);
                }
            }
            replication.add_missing_partitions(cluster);
            Ok(replication)
        })
    }

    /// A node that misses others may be the one with the bad network. The leader of the metadata reaches a majority.
    async fn second_opinion(
        &self,
        request: v1::DescribeReplicationRequest,
        first: &v1::DescribeReplicationResponse,
        cluster: &ClusterDescription,
    ) -> Option<v1::DescribeReplicationResponse> {
        let is_known = |replica: &v1::ReplicaLag| {
            !matches!(
                replica.state(),
                v1::ReplicaState::Down | v1::ReplicaState::Unspecified
            )
        };
        let leader = cluster.metadata_leader?.node;
        // The node that has described the cluster can be another one than that of the first response.
        if first
            .groups
            .iter()
            .flat_map(|group| &group.replicas)
            .all(is_known)
        {
            return None;
        }
        let address = &cluster
            .nodes
            .iter()
            .find(|node| node.id == leader)?
            .addresses
            .client;
        if !self.core.metadata.addresses().contains(address) {
            return None;
        }
        self.core
            .attempt(address, LEADER_TIMEOUT, request)
            .await
            .ok()
    }
}

impl Replication {
    /// What follows from a description alone, as in a cluster of an earlier release.
    pub(crate) fn by_entries(cluster: &ClusterDescription) -> Self {
        let mut replication = Self {
            groups: BTreeMap::new(),
            unregistered_nodes: Vec::new(),
            earlier_release_nodes: vec![cluster.answered_by],
        };
        replication.add_missing_partitions(cluster);
        replication
    }

    /// The partitions of `cluster` that have a leader, and a replica that is needed but not current.
    pub fn under_replicated<'a>(
        &'a self,
        cluster: &'a ClusterDescription,
    ) -> impl Iterator<Item = &'a PartitionDescription> {
        cluster
            .partitions
            .iter()
            .filter(|partition| self.is_under_replicated(partition))
    }

    pub fn is_under_replicated(&self, partition: &PartitionDescription) -> bool {
        let group = self.groups.get(&partition.raft_group);
        partition.leader.is_some() && group.is_some_and(|group| !group.is_healthy())
    }

    /// The coordinators and the metadata.
    pub fn internal_groups(&self) -> impl Iterator<Item = &GroupReplication> {
        self.groups
            .values()
            .filter(|group| !matches!(group.subject, ReplicatedGroup::Partition(_)))
    }

    pub fn replica(&self, group: RaftGroupId, node: NodeId) -> Option<&ReplicaLag> {
        let mut replicas = self.groups.get(&group)?.replicas.iter();
        replicas.find(|replica| replica.node == node)
    }

    fn add_missing_partitions(&mut self, cluster: &ClusterDescription) {
        for partition in &cluster.partitions {
            self.groups
                .entry(partition.raft_group)
                .or_insert_with(|| GroupReplication {
                    subject: ReplicatedGroup::Partition(PartitionName::new(
                        partition.topic.clone(),
                        partition.index,
                    )),
                    leader: partition.leader.map(|leader| leader.node),
                    replicas: partition
                        .replicas
                        .iter()
                        .map(|replica| lag_by_entries(cluster, partition, replica))
                        .collect(),
                    is_changing_voters: false,
                });
        }
    }
}

impl GroupReplication {
    /// Whether it has a leader, and all replicas that it needs are current.
    pub fn is_healthy(&self) -> bool {
        self.leader.is_some() && self.lagging().next().is_none()
    }

    /// The replicas that it needs and that are not current.
    pub fn lagging(&self) -> impl Iterator<Item = &ReplicaLag> {
        self.replicas
            .iter()
            .filter(|replica| !replica.is_additional && replica.state != ReplicaState::Current)
    }
}

impl ReplicaState {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Current => "current",
            Self::Behind => "behind",
            Self::Learner => "learner",
            Self::NotServing => "not-serving",
            Self::Down => "down",
            Self::Unknown => "unknown",
        }
    }
}

impl fmt::Display for ReplicatedGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Metadata => f.write_str("metadata"),
            Self::Coordinator(number) => write!(f, "coordinator {number}"),
            Self::Partition(name) => write!(f, "{}/{}", name.topic, name.partition),
        }
    }
}

/// Such as `node 3 by 200 entries, 61.5 MiB, 12.0 s`, or `node 3 is down`.
impl fmt::Display for ReplicaLag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {}", self.node)?;
        match self.state {
            ReplicaState::Down => return f.write_str(" is down"),
            ReplicaState::NotServing => {
                return f.write_str(" is starting, or its replica is damaged or not open");
            }
            ReplicaState::Learner => f.write_str(" has no vote yet, and is behind")?,
            ReplicaState::Current | ReplicaState::Behind | ReplicaState::Unknown => {}
        }
        let Some(entries) = self.entries else {
            return f.write_str(" by an unknown number of entries");
        };
        write!(f, " by {entries} entries")?;
        if let Some(bytes) = self.bytes {
            write!(f, ", {:.1} MiB", bytes as f64 / f64::from(1 << 20))?;
        }
        self.time
            .map_or(Ok(()), |time| write!(f, ", {:.1} s", time.as_secs_f64()))
    }
}

fn lag_by_entries(
    cluster: &ClusterDescription,
    partition: &PartitionDescription,
    replica: &ReplicaDescription,
) -> ReplicaLag {
    let is_voter = replica.is_voter != Some(false);
    let state = match replica.lag_entries {
        _ if partition
            .leader
            .is_some_and(|leader| leader.node == replica.node) =>
        {
            ReplicaState::Current
        }
        _ if !cluster.is_alive(replica.node) => ReplicaState::Down,
        _ if !is_voter => ReplicaState::Learner,
        Some(entries) if entries <= tolerated_entries(partition) => ReplicaState::Current,
        Some(_) => ReplicaState::Behind,
        None => ReplicaState::Unknown,
    };
    ReplicaLag {
        node: replica.node,
        state,
        is_voter,
        is_additional: !is_voter && partition.moving_to.contains(&replica.node),
        entries: replica.lag_entries,
        bytes: None,
        time: None,
    }
}

/// What even a majority lacks is not committed yet. The other followers may be a whole round of such entries further behind.
fn tolerated_entries(partition: &PartitionDescription) -> u64 {
    let voters = partition
        .replicas
        .iter()
        .filter(|replica| replica.is_voter != Some(false));
    let mut lags: Vec<_> = voters
        .map(|replica| replica.lag_entries.unwrap_or(u64::MAX))
        .collect();
    lags.sort_unstable();
    let uncommitted = lags.get(lags.len() / 2).copied().unwrap_or(0);
    EARLIER_RELEASE_ENTRIES_MAX + 2 * uncommitted.min(IN_FLIGHT_ENTRIES_MAX)
}

fn read_group(group: v1::GroupReplication) -> Result<GroupReplication, ClientError> {
    let replicas = group.replicas.iter().map(|replica| ReplicaLag {
        node: NodeId::new(replica.node_id),
        state: match replica.state() {
            v1::ReplicaState::Current => ReplicaState::Current,
            v1::ReplicaState::Behind => ReplicaState::Behind,
            v1::ReplicaState::Learner => ReplicaState::Learner,
            v1::ReplicaState::NotServing => ReplicaState::NotServing,
            v1::ReplicaState::Down => ReplicaState::Down,
            v1::ReplicaState::Unspecified => ReplicaState::Unknown,
        },
        is_voter: replica.is_voter,
        is_additional: replica.is_additional,
        entries: replica.lag_entries,
        bytes: replica.lag_bytes,
        time: replica.lag_ms.map(Duration::from_millis),
    });
    Ok(GroupReplication {
        subject: match &group.subject {
            None => ReplicatedGroup::Metadata,
            Some(Subject::Coordinator(number)) => ReplicatedGroup::Coordinator(*number),
            Some(Subject::Partition(partition)) => {
                ReplicatedGroup::Partition(read_name(partition)?)
            }
        },
        leader: group
            .leader
            .as_ref()
            .map(|leader| NodeId::new(leader.node_id)),
        replicas: replicas.collect(),
        is_changing_voters: group.is_changing_voters,
    })
}

fn read_name(partition: &v1::TopicPartition) -> Result<PartitionName, ClientError> {
    let topic = TopicName::parse(&partition.topic).map_err(ApiError::from)?;
    Ok(PartitionName::new(
        topic,
        PartitionIndex::new(partition.index),
    ))
}
