//! Evens out nodes between which the rule for zones allows no direct move, through other nodes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use flotilla_types::NodeId;

use super::{Balance, NodeLoad, replace};

/// For each pair of nodes, a group that may move from the first to the second.
type Steps = BTreeMap<NodeId, BTreeMap<NodeId, usize>>;

impl Balance<'_> {
    /// Moves replicas along a path of nodes whose last one has at least two replicas fewer than the first. The nodes in
    /// between keep their numbers. If there is no such path, no placement within the rule is more even.
    ///
    /// The path is a shortest one. So no two steps take a group into the same zone: the first could go to the target of the
    /// second.
    pub(super) fn shift_replica_chain(&mut self) -> bool {
        let mut sources: Vec<_> = self.loads.values().copied().collect();
        sources.sort_by_key(|load| Reverse(load.replicas));
        let fewest = sources.last().map_or(0, |load| load.replicas);
        sources.retain(|load| load.replicas >= fewest + 2);
        if sources.is_empty() {
            return false;
        }
        let steps = self.possible_steps();
        sources
            .into_iter()
            .any(|source| self.shift_replicas_from(source, &steps))
    }

    fn possible_steps(&self) -> Steps {
        let mut steps = Steps::new();
        for (at, group) in self.groups.iter().enumerate() {
            for from in &group.to {
                let targets = steps.entry(*from).or_default();
                for to in self.loads.keys() {
                    if !targets.contains_key(to) && self.may_move(group, *from, *to) {
                        targets.insert(*to, at);
                    }
                }
            }
        }
        steps
    }

    fn shift_replicas_from(&mut self, source: NodeLoad, steps: &Steps) -> bool {
        // For each reached node: the previous node, and the group that moves.
        let mut reached: BTreeMap<NodeId, (NodeId, usize)> = BTreeMap::new();
        let mut next = VecDeque::from([source.node]);
        while let Some(mut node) = next.pop_front() {
            if self.loads[&node].replicas + 2 <= source.replicas {
                while let Some((before, at)) = reached.remove(&node) {
                    self.change(at, |replicas| replace(replicas, before, node));
                    node = before;
                }
                return true;
            }
            for (target, at) in steps.get(&node).into_iter().flatten() {
                if *target != source.node && !reached.contains_key(target) {
                    reached.insert(*target, (node, *at));
                    next.push_back(*target);
                }
            }
        }
        false
    }
}
