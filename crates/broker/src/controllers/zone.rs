//! Registers the zone of this node, or that it has none.

use std::sync::Arc;
use std::time::Duration;

use flotilla_state::metadata::{MetadataCommand, MetadataState, ReplicaCommand};
use tokio::time::{Instant, sleep};

use crate::core::node::Node;

/// Delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Timeout for the proposal.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let (id, zone) = (node.id, &node.config.zone);
    let is_wrong = |state: &Arc<MetadataState>| {
        let zones = state.zones();
        state.format_level() >= ReplicaCommand::LEVEL
            && (!zones.knows(id) || zones.of(id) != zone.as_ref())
    };
    let registering = async {
        // A process that the cluster refuses must not change the zone of its node ID. The sender lives in the node.
        let _ = node.registered.subscribe().wait_for(|is| *is).await;
        let mut state = node.watch_state();
        while state.wait_for(is_wrong).await.is_ok() {
            let command = MetadataCommand::Replicas(ReplicaCommand::SetZone {
                node: id,
                zone: zone.clone(),
            });
            if let Err(error) = node.propose(&command, Instant::now() + STEP_TIMEOUT).await {
                tracing::debug!(%error, "cannot register the zone yet");
            }
            sleep(RETRY_DELAY).await;
        }
    };
    node.stop.run_until_cancelled(registering).await;
}
