//! Raises the format level of the cluster when all nodes support it.
//!
//! During a rolling upgrade, nodes of two releases run at the same time. Commands that only the newer release
//! supports are not proposed until the last node has been upgraded, because an older node could not apply them.

use std::sync::Arc;
use std::time::Duration;

use flotilla_state::metadata::{FormatLevel, MetadataCommand, MetadataState, NodeDuty};
use flotilla_types::FoundingId;
use rand::random;
use tokio::time::{Instant, sleep};

use crate::core::node::Node;

/// Interval at which the format levels of the nodes are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout for the proposal.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let raised = async {
        let mut state = node.watch_state();
        while state.borrow_and_update().format_level() < FormatLevel::CURRENT {
            raise(&node).await;
            sleep(POLL_INTERVAL).await;
        }
        let newer = state.wait_for(|state| state.format_level() > FormatLevel::CURRENT);
        if let Ok(state) = newer.await {
            node.fail(format!(
                "the cluster uses format level {}, but this release supports only up to {}: start the node with \
                 the same release as the other nodes",
                state.format_level(),
                FormatLevel::CURRENT
            ));
        }
    };
    node.stop.run_until_cancelled(raised).await;
}

async fn raise(node: &Node) {
    let leads = || node.metadata.leadership().leader == Some(node.id);
    // A leader that has just been elected may not know all nodes yet.
    if !leads() || node.metadata.wait_settled().await.is_err() {
        return;
    }
    let state = node.state();
    let level = common_level(node, &state).filter(|level| *level > state.format_level());
    let Some(level) = level.filter(|_| *node.joined.borrow()) else {
        return;
    };
    let founding = FoundingId::new(random());
    let command = MetadataCommand::RaiseFormatLevel { level, founding };
    match node
        .propose_here(&command, Instant::now() + STEP_TIMEOUT)
        .await
    {
        Ok(_) => tracing::info!(
            %level,
            "all nodes support a newer format level: the cluster now uses its formats"
        ),
        Err(error) => tracing::debug!(%error, "cannot raise the format level yet"),
    }
}

/// The newest format level that all nodes support. `None` unless every node has registered and is reachable.
fn common_level(node: &Node, state: &MetadataState) -> Option<FormatLevel> {
    let voters = node.metadata.voters();
    if voters.iter().any(|voter| state.node(*voter).is_none()) {
        return None;
    }
    let responsive = node.raft.responsive_peers();
    let members = state.nodes().filter(|one| one.duty != NodeDuty::Removed);
    let mut peers = members.map(|member| member.id).filter(|id| *id != node.id);
    peers.try_fold(FormatLevel::CURRENT, |common, peer| {
        let level = node.raft.format_level(peer)?;
        responsive.contains(&peer).then(|| common.min(level))
    })
}
