//! Asks the leader of the metadata, which writes the archive, for a recovery point now.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_protocol::internal::v1::{SavePointRequest, SavePointResponse};
use flotilla_protocol::{ApiError, ErrorReason};
use flotilla_state::metadata::{ArchiveInfo, ArchiveInfoCommand, MetadataCommand, MetadataState};
use flotilla_types::{ErrorCode, TopicId};
use tokio::time::{Instant, timeout};

use crate::core::archive::CONFIRMATION_PERIOD;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;

/// How long one request for a deletion waits for the archive. The client then sends the next one.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
/// After this time, a deletion no longer waits for the archive. Clients wait a little longer.
const DELETION_TIMEOUT: Duration = Duration::from_secs(7);
/// This timeout would close a connection that other calls share, so it is longer than that of any caller.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Waits for a round that begins after the call. Without a response, the point counts as not saved.
pub(crate) async fn save_point(node: &Node, patience: Duration) -> SavePointResponse {
    let saving = async {
        let archive = node.archive.as_ref()?;
        let leader = node.metadata.leadership().leader?;
        if leader == node.id {
            return Some(archive.requests.next_round().await);
        }
        let channel = node.peers.channel(leader).await.ok()?;
        let request = Origin::ask_only(SavePointRequest {}, node.peers.cluster(), CALL_TIMEOUT);
        Some(call_peer(channel, request).await.ok()?.into_inner())
    };
    timeout(patience, saving)
        .await
        .ok()
        .flatten()
        .unwrap_or_default()
}

/// Closes the topics that a command deletes, and lets their last records reach the archive, so that a restore can undo it.
///
/// If that fails, the caller gets an error. It can then repeat the deletion, which may be the way out of a full disk.
pub(super) async fn save_before_deletion(
    node: &Node,
    command: &MetadataCommand,
    deadline: Instant,
) -> Result<(), ApiError> {
    let Some(archive) = &node.archive else {
        return Ok(());
    };
    let state = node.state();
    if state.format_level() < ArchiveInfo::LEVEL
        || node.metadata.leadership().leader != Some(node.id)
    {
        return Ok(());
    }
    let topics = &deleted_topics(&state, command);
    if topics.is_empty() {
        return Ok(());
    }
    let must_close = || {
        let state = node.state();
        state.format_level() >= ArchiveInfo::CLOSING_LEVEL
            && !topics
                .iter()
                .all(|topic| state.archive_info().is_closed(*topic))
    };
    let closed_at = archive
        .deletions
        .lock()
        .note_request(topics, Instant::now());
    let closed_at = match closed_at {
        Some(closed_at) if !must_close() => closed_at,
        Some(_) | None => {
            if must_close() {
                let close = ArchiveInfoCommand::CloseTopics(
                    topics.iter().map(|topic| topic.get()).collect(),
                );
                node.propose(&MetadataCommand::ArchiveInfo(close), deadline)
                    .await?;
            }
            let now = Instant::now();
            archive.deletions.lock().note_closed(topics, now);
            now
        }
    };
    let saved = timeout(
        ATTEMPT_TIMEOUT,
        archive.requests.until_saved(topics, closed_at),
    )
    .await;
    if saved.is_ok() && !must_close() {
        return Ok(());
    }
    if closed_at.elapsed() < DELETION_TIMEOUT {
        let message = "the archive is saving the last records of the topic: retry the request";
        return Err(ApiError::new(ErrorCode::Overloaded, message));
    }
    if archive
        .deletions
        .lock()
        .give_up(topics, closed_at, Instant::now())
    {
        tracing::warn!(
            ?topics,
            "deleting topics although the archive may lack their last records"
        );
        return Ok(());
    }
    let message = format!(
        "nothing was deleted, because the last records of the topic cannot be saved in the archive: `flotilla archive status` \
         shows whether the store or a partition is unavailable. To delete it without them, repeat the request within {} minutes",
        CONFIRMATION_PERIOD.as_secs() / 60
    );
    Err(ApiError::new(ErrorCode::ConfigInvalid, message)
        .with_reason(ErrorReason::ArchiveUnavailable))
}

/// Without internal topics. Empty if the command would be rejected.
fn deleted_topics(state: &MetadataState, command: &MetadataCommand) -> BTreeSet<TopicId> {
    if !may_delete(command) {
        return BTreeSet::new();
    }
    let mut after = state.clone();
    let _ = after.apply(command);
    let ids = state.public_topics().map(|topic| topic.id);
    ids.filter(|id| after.topic(*id).is_none()).collect()
}

fn may_delete(command: &MetadataCommand) -> bool {
    match command {
        MetadataCommand::DeleteTopic { .. } => true,
        MetadataCommand::Together { commands, .. } => commands.iter().any(may_delete),
        MetadataCommand::Part(part) => part.is_last,
        MetadataCommand::OnBehalf(request) => may_delete(&request.command),
        _ => false,
    }
}
