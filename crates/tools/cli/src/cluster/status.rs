//! The status of a cluster, computed from its description.

use std::collections::BTreeMap;

use flotilla_client::admin::{
    ArchiveRole, GroupReplication, ReplicaLag, ReplicaState, Replication,
};
use flotilla_client::{ClusterDescription, NodeDuty, NodeId, PartitionDescription};

/// The load of all nodes, and the partitions that need attention.
pub(super) struct Status<'a> {
    pub(super) cluster: &'a ClusterDescription,
    pub(super) replication: Replication,
    pub(super) nodes: Vec<NodeLoad>,
    /// Nodes without a zone are absent.
    pub(super) zones: BTreeMap<NodeId, String>,
    /// `None` without an archive, and if the leader of the metadata does not respond.
    pub(super) role: Option<ArchiveRole>,
    pub(super) leaderless: Vec<&'a PartitionDescription>,
    pub(super) under_replicated: Vec<UnderReplicated<'a>>,
    /// The coordinators and the metadata, if they have no leader or replicas that lag.
    pub(super) internal: Vec<(GroupReplication, Vec<ReplicaLag>)>,
}

/// The load of one node. The order is that of the nodes in the description.
pub(super) struct NodeLoad {
    pub(super) leaders: usize,
    pub(super) replicas: usize,
}

/// A partition that has a leader, but replicas that are unavailable or lag behind.
pub(super) struct UnderReplicated<'a> {
    pub(super) partition: &'a PartitionDescription,
    pub(super) behind: Vec<ReplicaLag>,
}

impl<'a> Status<'a> {
    pub(super) fn of(
        cluster: &'a ClusterDescription,
        replication: Replication,
        lag_entries_max: Option<u64>,
    ) -> Self {
        let partitions = &cluster.partitions;
        let (led, leaderless): (Vec<_>, Vec<_>) = partitions
            .iter()
            .partition(|partition| partition.leader.is_some());
        let under_replicated = led.into_iter().filter_map(|partition| {
            let group = replication.groups.get(&partition.raft_group)?;
            let behind = behind(group, lag_entries_max);
            (!behind.is_empty()).then_some(UnderReplicated { partition, behind })
        });
        let under_replicated = under_replicated.collect();
        let internal = replication.internal_groups().filter_map(|group| {
            let behind = behind(group, lag_entries_max);
            (group.leader.is_none() || !behind.is_empty()).then(|| (group.clone(), behind))
        });
        let internal = internal.collect();
        Self {
            cluster,
            nodes: cluster
                .nodes
                .iter()
                .map(|node| load(cluster, node.id))
                .collect(),
            zones: BTreeMap::new(),
            role: None,
            leaderless,
            under_replicated,
            internal,
            replication,
        }
    }

    pub(super) fn is_well(&self) -> bool {
        self.problems().is_empty()
    }

    /// Whether replicas are behind by the number of entries, which is all that a leader of an earlier release reports.
    pub(super) fn may_lag_only_for_a_moment(&self) -> bool {
        let mut behind = self.under_replicated.iter().flat_map(|one| &one.behind);
        behind.any(|replica| replica.state == ReplicaState::Behind && replica.bytes.is_none())
    }

    /// Whether the node that has answered may be cut off from a working majority.
    pub(super) fn is_view_of_minority(&self) -> bool {
        let nodes = &self.cluster.nodes;
        let down = nodes.iter().filter(|node| !node.alive).count();
        self.cluster.metadata_leader.is_none() && 2 * down >= nodes.len()
    }

    /// Why one node does not do its part. The state of the other nodes does not count.
    pub(super) fn problems_of(&self, node: NodeId) -> Vec<String> {
        let mut problems = Vec::new();
        if self.cluster.metadata_leader.is_none() {
            problems.push("the metadata has no leader".to_owned());
        }
        if !self.cluster.is_alive(node) {
            problems.push("it is down, or has not joined".to_owned());
        }
        let partitions = self.under_replicated.iter().map(|one| &one.behind);
        let internal = self
            .internal
            .iter()
            .filter(|(group, _)| group.leader.is_some());
        let behind = partitions
            .chain(internal.map(|(_, behind)| behind))
            .flatten();
        let count = behind.filter(|replica| replica.node == node).count();
        if count > 0 {
            problems.push(format!("{count} of its replicas are behind"));
        }
        problems
    }

    /// Why the cluster is not healthy.
    pub(super) fn problems(&self) -> Vec<String> {
        let nodes = &self.cluster.nodes;
        let mut problems = Vec::new();
        if nodes.iter().all(|node| node.duty != NodeDuty::Active) {
            problems.push("there is no active node".to_owned());
        }
        if self.cluster.metadata_leader.is_none() {
            problems.push("the metadata has no leader".to_owned());
        }
        let down = nodes.iter().filter(|node| !node.alive && !node.is_drained);
        problems.extend(down.map(|node| format!("node {} is down", node.id)));
        let unregistered = self.replication.unregistered_nodes.iter();
        problems.extend(unregistered.map(|node| format!("node {node} has never joined")));
        let counts = [
            (self.leaderless.len(), "partitions have no leader"),
            (
                self.under_replicated.len(),
                "partitions are under-replicated",
            ),
            (
                self.internal.len(),
                "internal groups lack a leader or a replica",
            ),
        ];
        let counts = counts.into_iter().filter(|(count, _)| *count > 0);
        problems.extend(counts.map(|(count, what)| format!("{count} {what}")));
        problems
    }
}

fn load(cluster: &ClusterDescription, node: NodeId) -> NodeLoad {
    let leads = |partition: &&PartitionDescription| {
        partition.leader.is_some_and(|leader| leader.node == node)
    };
    let holds = |partition: &&PartitionDescription| {
        partition
            .replicas
            .iter()
            .any(|replica| replica.node == node)
    };
    NodeLoad {
        leaders: cluster.partitions.iter().filter(leads).count(),
        replicas: cluster.partitions.iter().filter(holds).count(),
    }
}

/// The replicas that are unavailable or lag behind. A limit above the former default says that a large lag is tolerated.
fn behind(group: &GroupReplication, lag_entries_max: Option<u64>) -> Vec<ReplicaLag> {
    let is_tolerant = lag_entries_max > Some(ClusterDescription::LAG_ENTRIES_MAX);
    let is_healthy = |replica: &ReplicaLag| {
        let fits = Some(replica.node) == group.leader
            || lag_entries_max.is_none_or(|max| replica.entries <= Some(max));
        match replica.state {
            ReplicaState::Current => fits,
            ReplicaState::Behind => fits && is_tolerant,
            _ => false,
        }
    };
    let needed = group.replicas.iter().filter(|one| !one.is_additional);
    needed.filter(|one| !is_healthy(one)).copied().collect()
}

#[cfg(test)]
pub(super) mod tests {
    use flotilla_client::{
        NodeDescription, NodeHoldings, PartitionIndex, PartitionLeader, ReplicaDescription,
        TopicName,
    };
    use flotilla_types::{ClusterId, LeaderEpoch, NodeAddresses, RaftGroupId};

    use super::*;

    pub(in crate::cluster) fn status_of(cluster: &ClusterDescription, lag_max: u64) -> Status<'_> {
        let replication = flotilla_client::internal::replication_by_entries(cluster);
        Status::of(cluster, replication, Some(lag_max))
    }

    /// Three nodes, of which `dead` do not respond; `orders` with partitions of three replicas each.
    pub(in crate::cluster) fn cluster(
        dead: &[u64],
        partitions: &[(Option<u64>, [Option<u64>; 3])],
    ) -> ClusterDescription {
        let node = |id| NodeDescription {
            id: NodeId::new(id),
            addresses: NodeAddresses {
                client: format!("127.0.0.1:74{id}0"),
                peer: format!("127.0.0.1:74{id}1"),
            },
            alive: !dead.contains(&id),
            duty: NodeDuty::Active,
            holdings: NodeHoldings::default(),
            is_drained: false,
        };
        let leader = |id| PartitionLeader {
            node: NodeId::new(id),
            epoch: LeaderEpoch::new(3),
        };
        let partition = |(index, (leads, lags)): (u32, &(Option<u64>, [Option<u64>; 3]))| {
            let replica = |(node, lag_entries)| ReplicaDescription {
                node: NodeId::new(node),
                lag_entries,
                is_voter: Some(true),
            };
            PartitionDescription {
                topic: TopicName::parse("orders").unwrap(),
                index: PartitionIndex::new(index),
                raft_group: RaftGroupId::new(index + 1),
                leader: leads.map(leader),
                log_start: None,
                high_watermark: None,
                stored_bytes: None,
                replicas: (1..).zip(*lags).map(replica).collect(),
                moving_to: Vec::new(),
            }
        };
        ClusterDescription {
            cluster_id: ClusterId::new([7; 16]),
            answered_by: NodeId::new(1),
            nodes: (1..=3).map(node).collect(),
            removed_nodes: Vec::new(),
            moves: Vec::new(),
            metadata_leader: Some(leader(1)),
            partitions: (0..).zip(partitions).map(partition).collect(),
        }
    }

    #[test]
    fn healthy_cluster_passes_the_check() {
        let cluster = cluster(&[], &[(Some(1), [None, Some(0), Some(10)])]);
        let status = status_of(&cluster, 1_000);
        assert!(status.is_well());
        let loads = status
            .nodes
            .iter()
            .map(|load| (load.leaders, load.replicas));
        assert_eq!(loads.collect::<Vec<_>>(), [(1, 1), (0, 1), (0, 1)]);
    }

    #[test]
    fn a_replica_is_behind_if_it_lags_is_unknown_or_its_node_is_dead() {
        let lagging = cluster(&[], &[(Some(1), [Some(0), Some(1_001), None])]);
        let status = status_of(&lagging, 1_000);
        let nodes: Vec<_> = status.under_replicated[0]
            .behind
            .iter()
            .map(|behind| (behind.node.get(), behind.entries))
            .collect();
        assert_eq!(nodes, [(2, Some(1_001)), (3, None)]);

        let dead = cluster(&[2], &[(Some(1), [Some(0), Some(0), Some(0)])]);
        let status = status_of(&dead, 1_000);
        assert_eq!(status.under_replicated[0].behind.len(), 1);
        assert!(!status.is_well());
    }

    #[test]
    fn a_drained_node_may_be_down_and_a_replica_that_is_copied_may_lag() {
        let mut cluster = cluster(&[3], &[(Some(1), [Some(0), Some(9_000), Some(0)])]);
        cluster.nodes[2].is_drained = true;
        let partition = &mut cluster.partitions[0];
        partition.replicas.pop();
        partition.replicas[1].is_voter = Some(false);
        assert!(!status_of(&cluster, 1_000).is_well());
        cluster.partitions[0].moving_to = vec![NodeId::new(1), NodeId::new(2)];
        assert!(status_of(&cluster, 1_000).is_well());
    }

    #[test]
    fn only_a_high_limit_of_entries_tolerates_a_replica_that_is_behind() {
        let cluster = cluster(&[], &[(Some(1), [Some(0), Some(0), Some(900)])]);
        assert!(!status_of(&cluster, 1_000).is_well());
        assert!(status_of(&cluster, 5_000).is_well());
    }

    #[test]
    fn current_node_passes_its_own_check_while_another_is_down() {
        let cluster = cluster(&[3], &[(Some(1), [Some(0), Some(0), None])]);
        let status = status_of(&cluster, 1_000);
        assert!(!status.is_well());
        assert!(status.problems_of(NodeId::new(2)).is_empty());
        assert_eq!(status.problems_of(NodeId::new(3)).len(), 2);
    }

    #[test]
    fn entries_in_flight_to_all_followers_are_no_lag() {
        let loaded = cluster(&[], &[(Some(1), [Some(0), Some(55), Some(110)])]);
        assert!(status_of(&loaded, 1_000).is_well());
        let behind = cluster(&[], &[(Some(1), [Some(0), Some(3), Some(110)])]);
        assert!(!status_of(&behind, 1_000).is_well());
    }

    #[test]
    fn cluster_without_active_nodes_fails_the_check() {
        let mut cluster = cluster(&[], &[]);
        cluster.nodes.clear();
        assert_eq!(
            status_of(&cluster, 0).problems(),
            ["there is no active node"]
        );
    }

    #[test]
    fn leaderless_partition_is_not_also_under_replicated() {
        let cluster = cluster(&[], &[(None, [None; 3]), (Some(2), [Some(0); 3])]);
        let status = status_of(&cluster, 1_000);
        assert_eq!(status.leaderless.len(), 1);
        assert!(status.under_replicated.is_empty());
        assert!(!status.is_well());
    }
}
