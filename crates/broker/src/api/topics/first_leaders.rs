//! Waits for the leaders of partitions that were just created.

use std::time::Duration;

use flotilla_state::metadata::{Partition, Topic};
use tokio::time::sleep;

use crate::core::node::Node;

/// The pause between two questions to other nodes doubles within this range.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(2);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(100);

/// Returns when this node knows a leader of each partition, or when the topic is deleted. The caller must limit the time.
pub(super) async fn wait_for_leaders(node: &Node, topic: &Topic) {
    let mut elsewhere = Vec::new();
    for placed in &topic.partitions {
        if !wait_here(node, placed).await {
            elsewhere.push(placed);
        }
    }
    let mut pause = POLL_INTERVAL_MIN;
    while !elsewhere.is_empty() && node.state().topic(topic.id).is_some() {
        let led = node.ask_for_leaders(&topic.name, &elsewhere).await;
        elsewhere.retain(|placed| !led.contains_key(&placed.raft_group));
        if !elsewhere.is_empty() {
            sleep(pause).await;
            pause = POLL_INTERVAL_MAX.min(2 * pause);
        }
    }
}

/// Returns false if this node has no replica that can tell.
async fn wait_here(node: &Node, placed: &Partition) -> bool {
    let group = placed.raft_group;
    let mut reconciled = node.reconciled.subscribe();
    while placed.replicas.contains(&node.id)
        && !node.raft.is_parked(group)
        && !node.state().is_removed(group)
    {
        if let Some(partition) = node.raft.partition(group) {
            let elected =
                partition.wait_leadership(|now| now.leader.is_some() && now.epoch.get() > 0);
            return elected.await.is_some();
        }
        // The sender lives in the node.
        let _ = reconciled.changed().await;
    }
    false
}
