//! Draws the founding ID of a new cluster. It is committed before any node registers, and so before any data exists.

use flotilla_raft::ProposeError;
use flotilla_state::metadata::{FormatLevel, MetadataCommand};
use flotilla_types::FoundingId;
use rand::random;

use crate::core::node::Node;

/// The format level that introduced founding IDs. A founding node that has not appeared yet may run the last release,
/// which supports it.
const LEVEL: FormatLevel = FormatLevel::new(1);

/// On the leader of a cluster without nodes, commits its founding ID and the format level of its founders.
pub(super) async fn found_if_new(node: &Node) -> Result<(), ProposeError> {
    let is_new = || {
        let state = node.state();
        state.founding().is_none() && state.nodes().len() == 0
    };
    if !is_new() {
        return Ok(());
    }
    // A leader that has just been elected may not have applied the log yet.
    node.metadata.wait_settled().await?;
    let peers = node.metadata.voters().into_iter();
    let level = peers
        .filter(|peer| *peer != node.id)
        .map(|peer| node.raft.format_level(peer).unwrap_or(LEVEL))
        .fold(FormatLevel::CURRENT, FormatLevel::min);
    if is_new() && level >= LEVEL {
        let founding = FoundingId::new(random());
        let command = MetadataCommand::RaiseFormatLevel { level, founding };
        node.metadata.propose(&command).await?;
        // The registrations of several founders arrive at once, and only the first ID counts.
        if node.state().founding() == Some(founding) {
            tracing::info!(%level, "formed a cluster at the format level of its nodes: the cluster now uses its formats");
        }
    }
    Ok(())
}
