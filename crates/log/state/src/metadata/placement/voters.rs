//! Determines the voters of the metadata group.
//!
//! Nodes that drain or were removed lose their vote, and active nodes replace them. Other nodes keep it, so that
//! the group changes as little as necessary.

use std::collections::BTreeSet;

use flotilla_types::NodeId;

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
        voters.into_iter().collect()
    }
}
