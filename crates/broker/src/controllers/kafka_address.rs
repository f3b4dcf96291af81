//! Registers the address at which this node serves Kafka's clients. They get the addresses of all nodes from any of them.

use std::sync::Arc;
use std::time::Duration;

use flotilla_state::metadata::{FormatLevel, MetadataCommand, MetadataState};
use tokio::time::{Instant, sleep};

use crate::core::node::Node;

/// From this format level on, all nodes read the command.
const LEVEL: FormatLevel = FormatLevel::new(1);
/// Delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Timeout for the proposal.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let id = node.id;
    let address = node.config.kafka_address.clone();
    let external = node.config.kafka_external_address.clone();
    let is_wrong = |state: &Arc<MetadataState>| {
        let known = state.node(id);
        state.format_level() >= LEVEL
            && known.is_some_and(|known| {
                known.kafka_address != address || known.kafka_external_address != external
            })
    };
    let registered = async {
        let mut state = node.watch_state();
        while state.wait_for(is_wrong).await.is_ok() {
            let command = MetadataCommand::SetKafkaAddress {
                id,
                address: address.clone(),
                external: external.clone(),
            };
            if let Err(error) = node.propose(&command, Instant::now() + STEP_TIMEOUT).await {
                tracing::debug!(%error, "cannot register the address for Kafka's clients yet");
            }
            sleep(RETRY_DELAY).await;
        }
    };
    node.stop.run_until_cancelled(registered).await;
}
