//! Asks the leader of the metadata, which writes the archive, for a recovery point now.

use std::time::Duration;

use flotilla_protocol::internal::v1::SavePointRequest;
use flotilla_state::metadata::{ArchiveInfo, MetadataCommand, MetadataState};
use tokio::time::timeout;

use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;

/// A client waits about twice as long for the response to a deletion.
const DELETION_TIMEOUT: Duration = Duration::from_millis(1_200);
/// This timeout would close a connection that other calls share, so it is longer than that of any caller.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns whether a recovery point has everything that was acknowledged before the call.
pub(crate) async fn save_point(node: &Node, patience: Duration) -> bool {
    let saving = async {
        let archive = node.archive.as_ref()?;
        let leader = node.metadata.leadership().leader?;
        if leader == node.id {
            return Some(archive.requests.next_round().await);
        }
        let channel = node.peers.channel(leader).await.ok()?;
        let request = Origin::ask_only(SavePointRequest {}, node.peers.cluster(), CALL_TIMEOUT);
        Some(
            call_peer(channel, request)
                .await
                .ok()?
                .into_inner()
                .is_saved,
        )
    };
    timeout(patience, saving).await == Ok(Some(true))
}

/// Lets the last records of a topic reach the archive, so that a restore can undo its deletion.
pub(super) async fn save_before_deletion(node: &Node, command: &MetadataCommand) {
    let state = node.state();
    let is_archived = node.archive.is_some() && state.format_level() >= ArchiveInfo::LEVEL;
    if is_archived && deletes_topic(&state, command) && !save_point(node, DELETION_TIMEOUT).await {
        tracing::warn!("deleting a topic although the archive may lack its last records");
    }
}

fn deletes_topic(state: &MetadataState, command: &MetadataCommand) -> bool {
    match command {
        MetadataCommand::DeleteTopic { name } => state
            .topic_named(name)
            .is_some_and(|topic| !topic.is_internal),
        MetadataCommand::Together { commands, .. } => {
            commands.iter().any(|command| deletes_topic(state, command))
        }
        _ => false,
    }
}
