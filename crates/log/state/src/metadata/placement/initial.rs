//! Computes the placement of new partitions and their preferred leaders.
//!
//! Each partition is placed on the nodes with the fewest replicas. Among these nodes, and others with as few
//! replicas, the one that is the preferred leader of the fewest partitions becomes the preferred leader. If several
//! nodes are equal, the lower node ID is chosen, so that every node computes the same result. Existing replicas are
//! not moved.

use flotilla_types::NodeId;

/// The current load of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::metadata) struct NodeLoad {
    pub(in crate::metadata) node: NodeId,
    pub(in crate::metadata) replicas: u64,
    pub(in crate::metadata) preferred_leaders: u64,
}

impl NodeLoad {
    pub(in crate::metadata) fn idle(node: NodeId) -> Self {
        Self {
            node,
            replicas: 0,
            preferred_leaders: 0,
        }
    }
}

/// Returns the replicas of each of `partitions` new partitions, preferred leader first. Returns `None` if there are
/// fewer nodes than replicas, or no replicas at all.
pub(in crate::metadata) fn place(
    mut loads: Vec<NodeLoad>,
    partitions: u32,
    replication_factor: u32,
) -> Option<Vec<Vec<NodeId>>> {
    let followers = usize::try_from(replication_factor).ok()?.checked_sub(1)?;
    let placed = (0..partitions).map(|_| place_one(&mut loads, followers));
    placed.collect()
}

fn place_one(loads: &mut Vec<NodeLoad>, followers: usize) -> Option<Vec<NodeId>> {
    loads.sort_unstable_by_key(|load| (load.replicas, load.node));
    // Any node with at most as many replicas as this one can be chosen without making the distribution less even.
    let fullest = loads.get(followers)?.replicas;
    let (position, _) = loads
        .iter()
        .enumerate()
        .take_while(|(_, load)| load.replicas <= fullest)
        .min_by_key(|(_, load)| (load.preferred_leaders, load.replicas, load.node))?;
    let mut leader = loads.remove(position);
    leader.preferred_leaders += 1;
    leader.replicas += 1;
    let mut replicas = vec![leader.node];
    for follower in loads.iter_mut().take(followers) {
        follower.replicas += 1;
        replicas.push(follower.node);
    }
    loads.push(leader);
    Some(replicas)
}
