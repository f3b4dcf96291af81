//! Keeps the list of the replicas that are not current, for `/health`, for Kafka's clients, and to find lost majorities. They
//! are needed too often to wait for other nodes each time.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::internal::v1::ReportReplicationRequest;
use tokio::time::{sleep, timeout};

use crate::core::node::Node;
use crate::core::replication::{Replicas, Reports};

/// The interval between two looks begins with the minimum whenever the result has changed, and doubles.
const INTERVAL_MIN: Duration = Duration::from_millis(250);
const INTERVAL_MAX: Duration = Duration::from_secs(2);
/// Each look makes every node examine all its groups, so the maximum is higher with many of them.
const INTERVAL_PER_GROUP: Duration = Duration::from_millis(5);
const GROUPS_MAX: usize = 3_000;

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    node.stop.run_until_cancelled(keep_looking(&node)).await;
}

async fn keep_looking(node: &Node) {
    // The sender lives in the node.
    let _ = node.joined.subscribe().wait_for(|joined| *joined).await;
    let (mut before, mut interval) = (None::<Replicas>, INTERVAL_MIN);
    let mut absent = node.raft.watch_absent_peers();
    loop {
        let request = ReportReplicationRequest { lagging_only: true };
        let reports = Reports::collect(node, request).await;
        let seen = reports.lagging(node);
        // After an election or the creation of a topic, a replica is unknown for a moment, so it must be seen twice. The own
        // replicas of a node that has just started get no such credit.
        let confirmed = seen.iter().filter(|replica| match &before {
            Some(before) => before.contains(replica),
            None => replica.1 == node.id,
        });
        let confirmed: Replicas = confirmed.copied().collect();
        let parked = reports.parked.intersection(&confirmed);
        node.raft.note_parked_in_cluster(parked.copied().collect());
        node.lagging.send_replace(Some(confirmed));
        interval = if before.as_ref() == Some(&seen) {
            let groups = node.state().placements().take(GROUPS_MAX).count();
            INTERVAL_MAX
                .max(INTERVAL_PER_GROUP * groups as u32)
                .min(2 * interval)
        } else {
            INTERVAL_MIN
        };
        before = Some(seen);
        // The loss or the return of a node is not made to wait.
        if timeout(interval, absent.changed()).await.is_ok() {
            interval = INTERVAL_MIN;
            sleep(interval).await;
        }
    }
}
