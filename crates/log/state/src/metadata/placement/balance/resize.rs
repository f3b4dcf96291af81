//! Changes the number of replicas of groups, and spreads them over zones.
//!
//! The functions take the partition of a group, or `None` for a coordinator. They prefer running nodes to the rule for zones,
//! so that the lost nodes of a zone can be replaced one after the other.

use flotilla_types::{NodeId, PartitionId};

use super::Balance;

impl Balance<'_> {
    /// Adds replicas until each group has `count_of` them, or one on every active node.
    pub(in crate::metadata::placement) fn grow(
        &mut self,
        count_of: impl Fn(Option<PartitionId>) -> Option<u32>,
    ) {
        for at in 0..self.groups.len() {
            let count = count_of(self.groups[at].partition).unwrap_or_default() as usize;
            let count = count.min(self.loads.len());
            while self.groups[at].to.len() < count
                && let Some(node) = self.best_addition(at, &self.groups[at].to, count)
            {
                self.change(at, |to| to.push(node));
            }
        }
    }

    /// Removes replicas until each group has at most `count_of` them.
    pub(in crate::metadata::placement) fn shrink(
        &mut self,
        count_of: impl Fn(Option<PartitionId>) -> Option<u32>,
    ) {
        for at in 0..self.groups.len() {
            let Some(count) = count_of(self.groups[at].partition) else {
                continue;
            };
            let count = count.max(1) as usize;
            while self.groups[at].to.len() > count
                && let Some(position) = self.best_removal(at, count, |_| true)
            {
                self.change(at, |to| {
                    to.remove(position);
                });
            }
        }
    }

    /// Moves replicas out of zones that have too many of a group. `is_meant` also gets whether the group has changed so far.
    ///
    /// This terminates: every step takes a replica from a zone above the limit to a zone below it.
    pub(in crate::metadata::placement) fn spread(
        &mut self,
        is_meant: impl Fn(Option<PartitionId>, bool) -> bool,
    ) {
        for at in 0..self.groups.len() {
            let group = &self.groups[at];
            if is_meant(group.partition, group.from != group.to) {
                while self.spread_one(at) {}
            }
        }
    }

    fn spread_one(&mut self, at: usize) -> bool {
        let (held, count) = (&self.groups[at].to, self.groups[at].to.len());
        let is_surplus = |node| !self.rule.fits(held, node, count);
        let Some(position) = self.best_removal(at, count, is_surplus) else {
            return false;
        };
        let is_better = |node: &NodeId| self.nodes.live.contains(node) && !is_surplus(*node);
        let Some(node) = self.best_addition(at, held, count).filter(is_better) else {
            return false;
        };
        self.change(at, |to| to[position] = node);
        true
    }

    /// The node that joins `held` in a group of `count` replicas. A node that still has a replica need not copy it.
    pub(super) fn best_addition(&self, at: usize, held: &[NodeId], count: usize) -> Option<NodeId> {
        let group = &self.groups[at];
        let loads = self.loads.values();
        let others = loads.filter(|load| !held.contains(&load.node));
        let best = others.min_by_key(|load| {
            let node = load.node;
            let is_down = !self.nodes.live.contains(&node);
            let is_surplus = !self.rule.fits(held, node, count);
            let is_new = !group.hosts.contains(&node);
            let load = (load.replicas, load.preferred_leaders);
            (is_down, is_surplus, is_new, load, node)
        });
        best.map(|load| load.node)
    }

    /// The position of the replica that a group of `count` replicas needs least. Replicas that are not current leave first.
    fn best_removal(
        &self,
        at: usize,
        count: usize,
        may_leave: impl Fn(NodeId) -> bool,
    ) -> Option<usize> {
        let group = &self.groups[at];
        let replicas = group.to.iter().copied().enumerate();
        let candidates = replicas.filter(|(_, node)| may_leave(*node));
        let best = candidates.max_by_key(|&(position, node)| {
            let load = self.loads.get(&node).map(|load| load.replicas);
            let is_down = !self.nodes.live.contains(&node);
            let is_arriving = !group.holders.contains(&node);
            let is_behind = self.nodes.behind.contains(&(group.raft_group, node));
            let is_surplus = !self.rule.fits(&group.to, node, count);
            let unfitness = (load.is_none(), is_down, is_arriving, is_behind, is_surplus);
            (unfitness, self.of(group, node), load, position)
        });
        best.map(|(position, _)| position)
    }
}
