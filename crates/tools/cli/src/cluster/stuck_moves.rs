//! Moves that can never end, because only a majority of the present replicas can add new ones.

use flotilla_client::{ClusterDescription, NodeId, PlacementMove};

use super::placement::subject;

const NAMED_MOVES_MAX: usize = 10;

/// The warning before `node` is removed. `None` if all moves can end without it.
pub(super) fn predict(moves: &[PlacementMove], node: NodeId) -> Option<String> {
    let stuck: Vec<_> = moves.iter().filter(|one| needs(one, &[node])).collect();
    (!stuck.is_empty()).then(|| {
        format!(
            "without node {node}, these have no majority, and will stay unavailable: {}. If the node still has its disk, \
             start it and use `cluster drain`",
            names(&stuck)
        )
    })
}

/// The error for a cluster in which only such moves remain.
pub(super) fn detect(cluster: &ClusterDescription) -> Option<String> {
    let is_led = |one: &PlacementMove| {
        let mut partitions = cluster.partitions.iter();
        partitions.any(|known| known.raft_group == one.raft_group && known.leader.is_some())
    };
    let moves: Vec<_> = cluster.moves.iter().collect();
    let are_stuck = moves
        .iter()
        .all(|one| needs(one, &cluster.removed_nodes) && !is_led(one));
    (are_stuck && !moves.is_empty()).then(|| {
        format!(
            "these cannot be moved, because they have no majority without the removed nodes: {}. Delete their topics, or \
             see docs/runbooks.md#lost-majority",
            names(&moves)
        )
    })
}

fn needs(one: &PlacementMove, removed: &[NodeId]) -> bool {
    let lost = one.from.iter().filter(|node| removed.contains(node));
    2 * lost.count() >= one.from.len()
}

fn names(moves: &[&PlacementMove]) -> String {
    let named = moves.iter().copied().take(NAMED_MOVES_MAX).map(subject);
    let named = named.collect::<Vec<_>>().join(", ");
    match moves.len().saturating_sub(NAMED_MOVES_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
