//! The nodes that lose their queues before the session timeout.
//!
//! A wrong suspicion is safe: the node of a queue stops giving out leases when its last renewal is [`QUEUE_TAKEOVER_MS`] old,
//! and it keeps the queue as long as it renews.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_state::groups::CoordinatorState;
use flotilla_state::metadata::MetadataState;
use flotilla_types::NodeId;
use flotilla_types::limits::QUEUE_TAKEOVER_MS;
use tokio::time::Instant;

use crate::api::sessions::{Known, Session};
use crate::controllers::queue_owners::{belongs_to_queue, owning_node};

/// A node that restarts at once is connected again, but does not renew the jobs of its former process.
const SUSPICION_TIME: Duration = Duration::from_millis(2 * QUEUE_TAKEOVER_MS);

/// The peers that are unreachable, or were so a moment ago.
#[derive(Default)]
pub(super) struct Suspects {
    unreachable_at: BTreeMap<NodeId, Instant>,
}

impl Suspects {
    pub(super) fn observe(&mut self, peers: &[NodeId], connected: &[NodeId], now: Instant) {
        self.unreachable_at
            .retain(|_, at| now.duration_since(*at) < SUSPICION_TIME);
        let unreachable = peers.iter().filter(|peer| !connected.contains(peer));
        self.unreachable_at
            .extend(unreachable.map(|peer| (*peer, now)));
    }

    /// Shortens the timeouts of the queues that suspects deliver.
    pub(super) fn shorten(
        &self,
        sessions: &mut [Known],
        coordinator: &CoordinatorState,
        metadata: &MetadataState,
    ) {
        for (session, timeout) in sessions {
            if let Session::Owner { job, .. } = session
                && owning_node(coordinator, job).is_some_and(|node| self.contains(node))
                && belongs_to_queue(metadata, job.as_str())
            {
                *timeout = Duration::from_millis(QUEUE_TAKEOVER_MS);
            }
        }
    }

    fn contains(&self, node: NodeId) -> bool {
        self.unreachable_at.contains_key(&node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarted_node_stays_suspect_until_its_queues_can_have_moved() {
        let peers = [2, 3].map(NodeId::new);
        let [healthy, restarted] = peers;
        let start = Instant::now();
        let mut suspects = Suspects::default();
        suspects.observe(&peers, &[healthy], start);
        suspects.observe(
            &peers,
            &peers,
            start + Duration::from_millis(QUEUE_TAKEOVER_MS),
        );
        assert!(suspects.contains(restarted));
        assert!(!suspects.contains(healthy));
        suspects.observe(&peers, &peers, start + SUSPICION_TIME);
        assert!(!suspects.contains(restarted));
    }
}
