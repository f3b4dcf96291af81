//! Raises the format level of the cluster when all nodes support it.
//!
//! During a rolling upgrade, nodes of two releases run at the same time. Commands that only the newer release
//! supports are not proposed until the last node has been upgraded, because an older node could not apply them.

use std::sync::Arc;
use std::time::Duration;

use flotilla_state::metadata::{FormatLevel, MetadataCommand, MetadataState, NodeDuty};
use flotilla_types::{FoundingId, NodeId};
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
    let command = MetadataCommand::RaiseFormatLevel {
        level: FormatLevel::CURRENT,
        founding: FoundingId::new(random()),
    };
    if node.joined.borrow().to_owned() && all_read(node, &node.state()) {
        match node
            .propose_here(&command, Instant::now() + STEP_TIMEOUT)
            .await
        {
            Ok(_) => tracing::info!(
                level = %FormatLevel::CURRENT,
                "all nodes run this release or a later one: the cluster now uses its formats"
            ),
            Err(error) => tracing::debug!(%error, "cannot raise the format level yet"),
        }
    }
}

/// Whether every node of the cluster is reachable and supports the same format level as this node.
fn all_read(node: &Node, state: &MetadataState) -> bool {
    let responsive = node.raft.responsive_peers();
    let mut members = state.nodes().filter(|one| one.duty != NodeDuty::Removed);
    let voters = node.metadata.voters();
    members.all(|member| member.id == node.id || reads(node, &responsive, member.id))
        && voters.iter().all(|voter| state.node(*voter).is_some())
}

fn reads(node: &Node, responsive: &[NodeId], peer: NodeId) -> bool {
    let level = node.raft.format_level(peer);
    responsive.contains(&peer) && level >= Some(FormatLevel::CURRENT)
}
