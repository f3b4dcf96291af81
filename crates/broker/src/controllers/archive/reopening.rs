//! On the leader of the metadata: opens the closed topics whose deletion has ended, was refused, or is no longer requested.

use std::time::Duration;

use flotilla_state::metadata::{ArchiveInfoCommand, MetadataCommand};
use flotilla_types::TopicId;
use tokio::time::{Instant, sleep};

use crate::core::node::Node;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(5);

/// It also runs without an archive, which may have been turned off during a deletion.
pub(super) async fn run(node: &Node) {
    let mut states = node.watch_state();
    while states
        .wait_for(|state| state.archive_info().closed_topics.is_some())
        .await
        .is_ok()
    {
        let topics = topics_to_reopen(node);
        if !topics.is_empty() && node.metadata.leadership().leader == Some(node.id) {
            let command = MetadataCommand::ArchiveInfo(ArchiveInfoCommand::ReopenTopics(topics));
            if let Err(error) = node
                .propose_here(&command, Instant::now() + PROPOSAL_TIMEOUT)
                .await
            {
                tracing::warn!(%error, "cannot reopen topics after their deletion was abandoned");
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn topics_to_reopen(node: &Node) -> Vec<u64> {
    let state = node.state();
    let is_waiting = |topic| {
        let archive = node.archive.as_ref();
        archive.is_some_and(|archive| archive.deletions.lock().is_waiting(topic, Instant::now()))
    };
    let closed = state.archive_info().closed_topics.iter().flatten().copied();
    closed.filter(|id| !is_waiting(TopicId::new(*id))).collect()
}
