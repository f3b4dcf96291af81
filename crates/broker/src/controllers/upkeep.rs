//! Makes the changes of the placement that need no operator: see
//! [`plan_upkeep`](flotilla_state::metadata::MetadataState::plan_upkeep). This runs on the leader of the metadata group.

use std::sync::Arc;
use std::time::Duration;

use flotilla_types::ErrorCode;
use tokio::time::{Instant, sleep};

use crate::core::node::Node;

/// Delay between two attempts.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// Delay after a plan that was refused, for example because a node is full.
const REFUSED_DELAY: Duration = Duration::from_secs(10);
/// Timeout for the proposal.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let keeping = async {
        let mut state = node.watch_state();
        loop {
            let current = state.borrow_and_update().clone();
            if current.needs_upkeep() {
                sleep(attempt(&node).await).await;
                continue;
            }
            drop(current);
            // Many changes in a row cause one check.
            sleep(RETRY_DELAY).await;
            if state.changed().await.is_err() {
                return;
            }
        }
    };
    node.stop.run_until_cancelled(keeping).await;
}

/// Returns the delay before the next attempt.
async fn attempt(node: &Node) -> Duration {
    if node.metadata.leadership().leader != Some(node.id) {
        return RETRY_DELAY;
    }
    let (state, live) = (node.state(), node.live_nodes());
    let planned = tokio::task::spawn_blocking(move || state.plan_upkeep(&live));
    let Ok(Some(plan)) = planned.await else {
        return RETRY_DELAY;
    };
    let deadline = Instant::now() + STEP_TIMEOUT;
    match node.propose_here(&plan.command(), deadline).await {
        Ok(_) if plan.moves.is_empty() => {}
        Ok(_) => tracing::info!(
            moves = plan.moves.len(),
            "adding replicas to internal topics and coordinators, or spreading replicas over zones"
        ),
        Err(error)
            if matches!(
                error.code,
                ErrorCode::NotEnoughNodes | ErrorCode::InvalidArgument
            ) =>
        {
            tracing::warn!(%error, "cannot add or spread replicas");
            return REFUSED_DELAY;
        }
        Err(error) => tracing::debug!(%error, "cannot add or spread replicas yet"),
    }
    RETRY_DELAY
}
