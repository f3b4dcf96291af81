//! Determines the voters of the metadata group.
//!
//! Nodes that drain or were removed lose their vote, and active nodes replace them. Other nodes keep it, so that
//! the group changes as little as necessary. If the voters would have no majority without one zone, votes move to
//! other zones, or some are given up. This copies no data, because every node has the metadata.

use std::collections::BTreeSet;

use flotilla_types::NodeId;

use super::zone_rule::ZoneRule;
use crate::metadata::{MetadataState, NodeDuty};

/// With fewer voters, the cluster does not survive the loss of a node. So it uses every available node.
const VOTERS_MIN: usize = 3;

impl MetadataState {
    /// The target voters of the metadata group after `current`, sorted by ID, at least one. Nodes that have not
    /// registered yet are founding nodes, and remain voters. New voters are chosen from the nodes that respond, if
    /// there are enough.
    pub fn wanted_metadata_voters(&self, current: &[NodeId], responding: &[NodeId]) -> Vec<NodeId> {
        let leaves = |node: &NodeId| {
            let duty = self.duty(*node);
            matches!(duty, Some(NodeDuty::Draining | NodeDuty::Removed))
        };
        let mut voters: BTreeSet<_> = current.iter().copied().collect();
        // An even number of voters tolerates no more failures than the next smaller odd number.
        let count = voters.len().max(VOTERS_MIN) | 1;
        voters.retain(|node| !leaves(node));
        let mut candidates: Vec<_> = self.active_nodes().collect();
        candidates.sort_by_key(|node| !responding.contains(node));
        for node in candidates {
            if voters.len() >= count {
                break;
            }
            voters.insert(node);
        }
        if voters.is_empty() {
            voters.extend(current);
        }
        let voters: Vec<_> = voters.into_iter().collect();
        self.spread_voters(&voters, responding).unwrap_or(voters)
    }

    /// The largest odd number of responding nodes that keeps a majority without any one zone. `None` if `voters` do that
    /// already, or if there are no such nodes.
    fn spread_voters(&self, voters: &[NodeId], responding: &[NodeId]) -> Option<Vec<NodeId>> {
        let rule = ZoneRule::new(self, self.active_nodes());
        let are_registered = voters.iter().all(|voter| self.node(*voter).is_some());
        if !are_registered || rule.critical_zones(voters).is_empty() {
            return None;
        }
        let others = self.active_nodes().filter(|node| !voters.contains(node));
        let mut candidates: Vec<_> = voters.iter().copied().chain(others).collect();
        candidates.retain(|node| responding.contains(node));
        let counts = (VOTERS_MIN..=voters.len()).filter(|count| count % 2 == 1);
        counts.rev().find_map(|count| {
            let mut chosen = Vec::new();
            for node in &candidates {
                if chosen.len() < count && rule.neighbours(&chosen, *node) < count / 2 {
                    chosen.push(*node);
                }
            }
            chosen.sort_unstable();
            (chosen.len() == count).then_some(chosen)
        })
    }
}
