//! Finds the groups that survive fewer failures than they should.

use flotilla_types::{NodeId, RaftGroupId};

use super::planner::default_factor;
use super::zone_rule::ZoneRule;
use crate::limits::REPLICATION_FACTOR_DEFAULT;
use crate::metadata::{MetadataState, Partition, Zone};

/// A group with too few replicas, or with too many in one zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupRisk {
    pub raft_group: RaftGroupId,
    /// The current ones, without those that are still being copied.
    pub replicas: Vec<NodeId>,
    /// The number of replicas that the group should have.
    pub replication_factor: u32,
    /// It has one replica, although the cluster is large enough for the default.
    pub is_single: bool,
    /// The zones without which it has no majority.
    pub critical_zones: Vec<Zone>,
    /// Whether the active nodes allow fewer replicas in one zone.
    pub can_spread: bool,
    pub is_moving: bool,
}

impl MetadataState {
    /// The metadata group comes first, then partitions, then coordinators.
    pub fn placement_risks(&self, metadata_voters: &[NodeId]) -> Vec<GroupRisk> {
        let default = default_factor(self.active_nodes().count());
        let rule = ZoneRule::new(self, self.active_nodes());
        let metadata = Partition::new(RaftGroupId::METADATA, metadata_voters.to_vec());
        let partitions = self.topics().flat_map(|topic| {
            let least = if topic.is_internal { default } else { 1 };
            let factor = topic.replication_factor.max(least);
            topic.partitions.iter().map(move |placed| (placed, factor))
        });
        let coordinators = self.coordinators().iter().map(|placed| (placed, default));
        let groups = [(&metadata, default)].into_iter();
        let groups = groups.chain(partitions).chain(coordinators);
        let risks = groups.filter_map(|(placed, replication_factor)| {
            let replicas = &placed.replicas;
            let is_single = replicas.len() == 1 && default == REPLICATION_FACTOR_DEFAULT;
            let is_short = replicas.len() < replication_factor as usize;
            let critical_zones = rule.critical_zones(replicas);
            (is_single || is_short || !critical_zones.is_empty()).then(|| GroupRisk {
                raft_group: placed.raft_group,
                replicas: replicas.clone(),
                replication_factor,
                is_single,
                critical_zones,
                can_spread: !rule.is_kept(replicas),
                is_moving: placed.moving_to.is_some(),
            })
        });
        risks.collect()
    }
}
