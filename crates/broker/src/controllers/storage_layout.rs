//! Passes changes of the format level and of the retention of topics on to storage.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::core::node::Node;

/// An update visits all partitions, so changes are collected for this long.
const UPDATE_INTERVAL: Duration = Duration::from_millis(250);

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let updates = async {
        let mut changes = node.watch_state();
        loop {
            node.raft.update_storage_layout(node.id, &node.state());
            sleep(UPDATE_INTERVAL).await;
            if changes.changed().await.is_err() {
                return;
            }
        }
    };
    node.stop.run_until_cancelled(updates).await;
}
