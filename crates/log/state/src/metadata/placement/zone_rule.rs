//! The rule for zones: a group keeps a majority of its voters when any one zone is lost.
//!
//! A zone may therefore hold fewer than half of the replicas of a group. If the active nodes do not allow that, the limit
//! is the smallest one that they allow. A node without a zone counts as a zone of its own, so the rule allows everything in
//! a cluster without zones.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_types::NodeId;

use super::initial::{NodeLoad, place};
use crate::metadata::{MetadataState, ReplicaCommand, Zone, Zones};

pub(super) struct ZoneRule {
    zones: Arc<Zones>,
    /// The number of active nodes in each zone.
    sizes: Vec<usize>,
}

impl MetadataState {
    /// The replicas of new partitions. `loads` are those of the active nodes.
    pub(in crate::metadata) fn place(
        &self,
        loads: Vec<NodeLoad>,
        partitions: u32,
        replication_factor: u32,
    ) -> Option<Vec<Vec<NodeId>>> {
        // Nodes of an earlier release must compute the same placement.
        if self.format_level() < ReplicaCommand::LEVEL || !self.zones.are_used() {
            return place(loads, partitions, replication_factor);
        }
        ZoneRule::new(self, self.active_nodes()).place(loads, partitions, replication_factor)
    }
}

impl ZoneRule {
    pub(super) fn new(state: &MetadataState, active: impl Iterator<Item = NodeId>) -> Self {
        let mut named: BTreeMap<&Zone, usize> = BTreeMap::new();
        let mut sizes = Vec::new();
        for node in active {
            match state.zones.of(node) {
                Some(zone) => *named.entry(zone).or_default() += 1,
                None => sizes.push(1),
            }
        }
        sizes.extend(named.into_values());
        Self {
            zones: state.zones.clone(),
            sizes,
        }
    }

    /// The number of the other replicas that are in the zone of `node`.
    pub(super) fn neighbours(&self, replicas: &[NodeId], node: NodeId) -> usize {
        let others = replicas.iter().filter(|other| **other != node);
        others.filter(|other| self.share(**other, node)).count()
    }

    /// Whether `node` may be one of `count` replicas, together with the other ones of `replicas`.
    pub(super) fn fits(&self, replicas: &[NodeId], node: NodeId, count: usize) -> bool {
        let neighbours = self.neighbours(replicas, node);
        neighbours == 0 || neighbours < self.replicas_max(count)
    }

    /// Whether moving a replica leaves no zone further above its limit than it is.
    pub(super) fn allows_move(&self, replicas: &[NodeId], from: NodeId, to: NodeId) -> bool {
        self.share(from, to) || self.fits(replicas, to, replicas.len())
    }

    pub(super) fn is_kept(&self, replicas: &[NodeId]) -> bool {
        let mut nodes = replicas.iter();
        nodes.all(|node| self.fits(replicas, *node, replicas.len()))
    }

    /// The zones without which these voters have no majority, sorted. There are none if all active nodes are in one zone.
    /// One or two voters depend on every node, so their zone is named only if two share it without need.
    pub(super) fn critical_zones(&self, voters: &[NodeId]) -> Vec<Zone> {
        if self.sizes.len() < 2 || (voters.len() < 3 && self.is_kept(voters)) {
            return Vec::new();
        }
        let is_critical =
            |node: &&NodeId| 2 * (self.neighbours(voters, **node) + 1) >= voters.len();
        let critical = voters.iter().filter(is_critical);
        let mut zones: Vec<_> = critical
            .filter_map(|node| self.zones.of(*node).cloned())
            .collect();
        zones.sort_unstable();
        zones.dedup();
        zones
    }

    /// Like [`place`], within the limit of each zone.
    fn place(
        &self,
        mut loads: Vec<NodeLoad>,
        partitions: u32,
        replication_factor: u32,
    ) -> Option<Vec<Vec<NodeId>>> {
        let count = usize::try_from(replication_factor).ok()?;
        let placed = (0..partitions).map(|_| self.place_one(&mut loads, count));
        placed.collect()
    }

    fn place_one(&self, loads: &mut [NodeLoad], count: usize) -> Option<Vec<NodeId>> {
        loads.sort_unstable_by_key(|load| (load.replicas, load.preferred_leaders, load.node));
        let mut replicas = Vec::with_capacity(count);
        let mut chosen = Vec::with_capacity(count);
        for load in loads {
            if replicas.len() < count && self.fits(&replicas, load.node, count) {
                replicas.push(load.node);
                load.replicas += 1;
                chosen.push(load);
            }
        }
        let chosen = chosen.into_iter().enumerate();
        let (position, leader) = chosen.min_by_key(|(_, load)| load.preferred_leaders)?;
        leader.preferred_leaders += 1;
        replicas[..=position].rotate_right(1);
        (replicas.len() == count).then_some(replicas)
    }

    /// How many of the `count` replicas of a group one zone may hold.
    fn replicas_max(&self, count: usize) -> usize {
        let minority = (count.saturating_sub(1) / 2).max(1);
        let room = |limit: usize| {
            self.sizes
                .iter()
                .map(|size| limit.min(*size))
                .sum::<usize>()
        };
        let mut limits = minority..count;
        limits.find(|limit| room(*limit) >= count).unwrap_or(count)
    }

    fn share(&self, one: NodeId, other: NodeId) -> bool {
        let zone = self.zones.of(one);
        zone.is_some() && zone == self.zones.of(other)
    }
}
