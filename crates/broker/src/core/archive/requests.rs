//! Asks the writer of the archive for a recovery point now.

use std::time::Duration;

use flotilla_protocol::internal::v1::SavePointRequest;
use flotilla_state::metadata::{ArchiveInfo, MetadataCommand, MetadataState};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;

/// A client waits about twice as long for the response to a deletion.
const DELETION_TIMEOUT: Duration = Duration::from_millis(1_200);
/// This timeout would close a connection that other calls share, so it is longer than that of any caller.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Connects the writer on this node with those who wait for it.
pub(crate) struct PointRequests {
    wanted: Notify,
    /// When the last round that has ended began, and whether it has written a recovery point.
    ended: watch::Sender<(Instant, bool)>,
}

impl PointRequests {
    pub(super) fn new() -> Self {
        Self {
            wanted: Notify::new(),
            ended: watch::Sender::new((Instant::now(), false)),
        }
    }

    /// Makes the next round begin at once.
    pub(crate) fn hurry(&self) {
        self.wanted.notify_one();
    }

    /// Waits for a round that begins from now on. Returns whether it has written a recovery point.
    pub(crate) async fn next_round(&self) -> bool {
        let asked_at = Instant::now();
        self.hurry();
        let mut ended = self.ended.subscribe();
        let round = ended.wait_for(|(begun_at, _)| *begun_at >= asked_at).await;
        round.is_ok_and(|round| round.1)
    }

    pub(crate) async fn until_wanted(&self) {
        self.wanted.notified().await;
    }

    pub(crate) fn note_round(&self, begun_at: Instant, is_saved: bool) {
        self.ended.send_replace((begun_at, is_saved));
    }
}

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
pub(crate) async fn save_before_deletion(node: &Node, command: &MetadataCommand) {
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
