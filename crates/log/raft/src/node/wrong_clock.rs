//! Transfers leadership away from a node whose clock is wrong. See `Clocks`.

use super::RaftNode;

impl RaftNode {
    /// Transfers the leaderships of this node while the other nodes agree on a different time.
    pub(super) async fn check_clock(&self) {
        if !self.links.clocks.is_off() {
            return;
        }
        let handed_over = self.transfer_to_healthy_peers().await;
        if handed_over > 0 {
            tracing::warn!(
                handed_over,
                "the clock of this node is wrong: transferred partition leaderships to other nodes"
            );
        }
    }
}
