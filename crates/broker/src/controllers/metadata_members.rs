//! Maintains the voters and learners of the metadata group. This runs on its leader.
//!
//! All nodes of the cluster receive the metadata. The metadata itself specifies which of them vote.

use std::sync::Arc;
use std::time::Duration;

use flotilla_state::metadata::{MetadataState, NodeDuty};
use flotilla_types::NodeId;
use tokio::time::{sleep, timeout};

use crate::core::node::Node;

/// Delay between two steps.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout for one step.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    loop {
        tokio::select! {
            () = node.stop.cancelled() => return,
            () = sleep(POLL_INTERVAL) => {}
        }
        tokio::select! {
            () = node.stop.cancelled() => return,
            // The next round checks the result.
            _ = timeout(STEP_TIMEOUT, keep_members(&node)) => {}
        }
    }
}

async fn keep_members(node: &Node) {
    let metadata = &node.metadata;
    // A newly elected leader may not know all nodes yet.
    if metadata.leadership().leader != Some(node.id) || metadata.wait_settled().await.is_err() {
        return;
    }
    let mut responsive = node.raft.responsive_peers();
    responsive.push(node.id);
    let (voters, learners) = members(&node.state(), &metadata.lasting_voters(), &responsive);
    if !metadata.has_replicas(&voters, &learners) {
        metadata.move_replicas(&voters, &learners).await;
    }
}

/// Returns the voters and the learners. Current voters come first, because they can take over immediately.
fn members(
    state: &MetadataState,
    current: &[NodeId],
    responsive: &[NodeId],
) -> (Vec<NodeId>, Vec<NodeId>) {
    let mut voters = state.wanted_metadata_voters(current, responsive);
    voters.sort_by_key(|node| (!current.contains(node), *node));
    let others = state.nodes().filter(|node| {
        let follows = node.duty != NodeDuty::Removed;
        follows && !voters.contains(&node.id)
    });
    let learners = others.map(|node| node.id).collect();
    (voters, learners)
}
