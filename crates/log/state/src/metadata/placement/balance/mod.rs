//! Distributes replicas and preferred leaders evenly over the active nodes, with few moves.
//!
//! The functions explain why they terminate with an even distribution. If several choices are equal, the lower
//! number is chosen, so that the same state always gives the same result. With zones, no move breaks their rule, and
//! the distribution is as even as that allows.

mod chain;
mod resize;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use flotilla_types::{NodeId, PartitionId, RaftGroupId, TopicId};

use super::Availability;
use super::initial::NodeLoad;
use super::zone_rule::ZoneRule;
use crate::metadata::{MetadataState, Partition, PlannedMove};

/// The placement of all groups while it is being computed.
pub(super) struct Balance<'a> {
    groups: Vec<PlacedGroup>,
    loads: BTreeMap<NodeId, NodeLoad>,
    /// Number of replicas of a topic, or of the coordinators, per node.
    of_topic: BTreeMap<(Option<TopicId>, NodeId), i64>,
    nodes: &'a Availability,
    rule: ZoneRule,
}

struct PlacedGroup {
    raft_group: RaftGroupId,
    partition: Option<PartitionId>,
    /// The nodes that have a replica or are receiving one.
    hosts: Vec<NodeId>,
    /// The nodes that have a replica.
    holders: Vec<NodeId>,
    from: Vec<NodeId>,
    /// The preferred leader is the first one.
    to: Vec<NodeId>,
}

impl<'a> Balance<'a> {
    pub(super) fn new(
        state: &MetadataState,
        active: BTreeSet<NodeId>,
        nodes: &'a Availability,
    ) -> Self {
        let partitions = state
            .partitions()
            .map(|(id, placed)| PlacedGroup::new(placed, Some(id)));
        let coordinators = state
            .coordinators()
            .iter()
            .map(|placed| PlacedGroup::new(placed, None));
        let rule = ZoneRule::new(state, active.iter().copied());
        let loads = active.into_iter().map(|node| (node, NodeLoad::idle(node)));
        let mut balance = Self {
            groups: partitions.chain(coordinators).collect(),
            loads: loads.collect(),
            of_topic: BTreeMap::new(),
            nodes,
            rule,
        };
        balance
            .groups
            .sort_unstable_by_key(|group| group.raft_group);
        for at in 0..balance.groups.len() {
            balance.count(at, 1);
        }
        balance
    }

    /// Replaces each inactive node by an active one: by `with` if the zones allow it, otherwise by the one with the
    /// fewest replicas. There must be at least as many active nodes as replicas of any group.
    pub(super) fn leave_inactive(&mut self, with: Option<NodeId>) {
        for at in 0..self.groups.len() {
            for position in 0..self.groups[at].to.len() {
                if self.loads.contains_key(&self.groups[at].to[position]) {
                    continue;
                }
                let mut others = self.groups[at].to.clone();
                let count = others.len();
                others.retain(|node| self.loads.contains_key(node));
                let fits = |node: &NodeId| self.rule.fits(&others, *node, count);
                let best = self.best_addition(at, &others, count);
                let is_needed = |node: &NodeId| fits(node) || !best.as_ref().is_some_and(fits);
                let with = with.filter(|node| !others.contains(node) && is_needed(node));
                if let Some(node) = with.or(best) {
                    self.change(at, |to| to[position] = node);
                }
            }
        }
    }

    /// Distributes replicas and preferred leaders. Without zones, their numbers then differ by at most one between
    /// nodes. All replicas must be on active nodes.
    ///
    /// This terminates: every step reduces the sum of the squares of the numbers that it evens out, and keeps other
    /// numbers even.
    pub(super) fn even_out(&mut self) {
        let mut blocked = BTreeSet::new();
        while self.move_one_replica(&mut blocked) || self.shift_replica_chain() {}
        while self.move_one_leader() {}
    }

    /// The greatest number of replicas that a group has.
    pub(super) fn largest_group(&self) -> Option<usize> {
        self.groups.iter().map(|group| group.to.len()).max()
    }

    pub(super) fn into_moves(self) -> Vec<PlannedMove> {
        let changed = self
            .groups
            .into_iter()
            .filter(|group| group.from != group.to);
        changed
            .map(|group| PlannedMove {
                raft_group: group.raft_group,
                partition: group.partition,
                from: group.from,
                to: group.to,
            })
            .collect()
    }

    /// Moves a replica from a node with the most replicas to one with the fewest. If they differ by two or more,
    /// there is a group with a replica on the first node and none on the second. If the zones allow no such group to
    /// move, the pair is added to `blocked`, and the next one is tried.
    fn move_one_replica(&mut self, blocked: &mut BTreeSet<(NodeId, NodeId)>) -> bool {
        let mut loads: Vec<_> = self.loads.values().copied().collect();
        loads.sort_by_key(|load| (load.replicas, load.preferred_leaders));
        for fullest in loads.iter().rev() {
            for idlest in loads
                .iter()
                .filter(|one| one.replicas + 2 <= fullest.replicas)
            {
                let pair = (fullest.node, idlest.node);
                if !blocked.contains(&pair) && self.move_replica(fullest, idlest) {
                    return true;
                }
                blocked.insert(pair);
            }
        }
        false
    }

    fn move_replica(&mut self, fullest: &NodeLoad, idlest: &NodeLoad) -> bool {
        let leads_more = fullest.preferred_leaders > idlest.preferred_leaders;
        let (from, to) = (fullest.node, idlest.node);
        let key = |group: &PlacedGroup| {
            let gap = self.of(group, from) - self.of(group, to);
            let leader_fits = (group.to[0] == from) == leads_more;
            (group.cost(from, to), Reverse(gap), !leader_fits)
        };
        match self.best(from, to, |_| true, key) {
            Some(at) => {
                self.change(at, |replicas| replace(replicas, from, to));
                true
            }
            None => false,
        }
    }

    /// Moves a preferred leader from a node with the most of them towards one that has at least two fewer.
    fn move_one_leader(&mut self) -> bool {
        let mut loads: Vec<_> = self.loads.values().copied().collect();
        loads.sort_by_key(|load| load.preferred_leaders);
        // Without zones, the first attempt succeeds.
        loads.iter().rev().any(|most| {
            let has_fewer = |load: &&NodeLoad| load.preferred_leaders + 2 <= most.preferred_leaders;
            let mut fewer = loads.iter().filter(has_fewer).peekable();
            fewer.peek().is_some()
                && (self.shift_leadership_chain(*most)
                    || fewer.any(|fewest| self.swap(most.node, fewest.node)))
        })
    }

    /// Finds a path to the reachable node with the fewest preferred leaders. Each step of the path is a group that
    /// one node leads and the next node holds. No replica moves.
    fn shift_leadership_chain(&mut self, from: NodeLoad) -> bool {
        let mut led_and_held: BTreeMap<NodeId, BTreeMap<NodeId, usize>> = BTreeMap::new();
        for (at, group) in self.groups.iter().enumerate() {
            let held = led_and_held.entry(group.to[0]).or_default();
            for follower in &group.to[1..] {
                held.entry(*follower).or_insert(at);
            }
        }
        // For each reached node: the previous node, and the group of that node.
        let mut reached: BTreeMap<NodeId, (NodeId, usize)> = BTreeMap::new();
        let mut next = VecDeque::from([from.node]);
        while let Some(node) = next.pop_front() {
            for (follower, at) in led_and_held.get(&node).into_iter().flatten() {
                if *follower != from.node && !reached.contains_key(follower) {
                    reached.insert(*follower, (node, *at));
                    next.push_back(*follower);
                }
            }
        }
        let ends = reached
            .keys()
            .filter_map(|node| self.loads.get(node))
            .filter(|end| end.preferred_leaders + 2 <= from.preferred_leaders);
        let Some(mut end) = ends
            .min_by_key(|end| (end.preferred_leaders, end.node))
            .map(|end| end.node)
        else {
            return false;
        };
        while let Some((before, at)) = reached.remove(&end) {
            self.change(at, |replicas| promote(replicas, end));
            end = before;
        }
        true
    }

    /// Swaps two groups, one of which the first node leads. The numbers of replicas per node do not change.
    ///
    /// Without zones, there are always two such groups. The second node holds none of those that the first node leads.
    /// Otherwise leadership could have been moved without moving a replica. Both nodes hold the same number of
    /// groups, plus or minus one. So the number of groups that only the second node holds is at least the number
    /// that the first node leads, minus one. This is more than the number that the second node leads itself.
    fn swap(&mut self, most: NodeId, fewest: NodeId) -> bool {
        let cost = PlacedGroup::cost;
        let led = self.best(
            most,
            fewest,
            |group| group.to[0] == most,
            |group| cost(group, most, fewest),
        );
        let followed = self.best(
            fewest,
            most,
            |group| group.to[0] != fewest,
            |group| cost(group, fewest, most),
        );
        match (led, followed) {
            (Some(led), Some(followed)) => {
                self.change(led, |replicas| replace(replicas, most, fewest));
                self.change(followed, |replicas| replace(replicas, fewest, most));
                true
            }
            _ => false,
        }
    }

    /// Of the groups that may move from `on` to `not_on`, returns the one with the smallest key.
    fn best<K: Ord>(
        &self,
        on: NodeId,
        not_on: NodeId,
        fits: impl Fn(&PlacedGroup) -> bool,
        key: impl Fn(&PlacedGroup) -> K,
    ) -> Option<usize> {
        let groups = self.groups.iter().enumerate();
        let movable = groups.filter(|(_, group)| self.may_move(group, on, not_on) && fits(group));
        let best = movable.min_by_key(|(_, group)| key(group));
        best.map(|(at, _)| at)
    }

    fn may_move(&self, group: &PlacedGroup, from: NodeId, to: NodeId) -> bool {
        let replicas = &group.to;
        replicas.contains(&from)
            && !replicas.contains(&to)
            && self.rule.allows_move(replicas, from, to)
    }

    fn of(&self, group: &PlacedGroup, node: NodeId) -> i64 {
        let key = (group.topic(), node);
        self.of_topic.get(&key).copied().unwrap_or_default()
    }

    fn change(&mut self, at: usize, change: impl FnOnce(&mut Vec<NodeId>)) {
        self.count(at, -1);
        change(&mut self.groups[at].to);
        self.count(at, 1);
    }

    /// Adds the load of a group to its nodes, or subtracts it.
    fn count(&mut self, at: usize, sign: i64) {
        let group = &self.groups[at];
        for (position, node) in group.to.iter().enumerate() {
            *self.of_topic.entry((group.topic(), *node)).or_default() += sign;
            if let Some(load) = self.loads.get_mut(node) {
                let leads = i64::from(position == 0);
                load.replicas = load.replicas.saturating_add_signed(sign);
                let led = load.preferred_leaders.saturating_add_signed(sign * leads);
                load.preferred_leaders = led;
            }
        }
    }
}

impl PlacedGroup {
    fn new(placed: &Partition, partition: Option<PartitionId>) -> Self {
        Self {
            raft_group: placed.raft_group,
            partition,
            hosts: placed.hosts().collect(),
            holders: placed.replicas.clone(),
            from: placed.wanted().to_vec(),
            to: placed.wanted().to_vec(),
        }
    }

    fn topic(&self) -> Option<TopicId> {
        self.partition.map(|partition| partition.topic)
    }

    /// The number of additional replicas that must be copied if the group moves from one node to the other.
    fn cost(&self, from: NodeId, to: NodeId) -> i8 {
        i8::from(self.hosts.contains(&from)) - i8::from(self.hosts.contains(&to))
    }
}

fn replace(replicas: &mut [NodeId], old: NodeId, new: NodeId) {
    for replica in replicas.iter_mut().filter(|replica| **replica == old) {
        *replica = new;
    }
}

fn promote(replicas: &mut [NodeId], leader: NodeId) {
    if let Some(position) = replicas.iter().position(|replica| *replica == leader) {
        replicas[..=position].rotate_right(1);
    }
}
