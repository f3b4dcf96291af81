//! Records when partitions are added, so that subscriptions can keep the order of the keys that move.

use std::time::Duration;

use flotilla_raft::ProposeError;
use flotilla_state::metadata::{MetadataCommand, MetadataState, ReplicaCommand, WorkKind};
use flotilla_types::TopicId;
use tokio::time::sleep;

use crate::core::node::Node;

/// Subscriptions learn of an addition this much earlier than producers.
const NOTICE: Duration = Duration::from_millis(250);

/// The leader of the metadata group calls this before it proposes `command`.
pub(super) async fn announce_partitions(
    node: &Node,
    command: &MetadataCommand,
) -> Result<(), ProposeError> {
    let state = node.state();
    if !may_add_partitions(command) || state.format_level() < ReplicaCommand::ANNOUNCEMENT_LEVEL {
        return Ok(());
    }
    let topics = growing_topics(&state, command);
    if topics.is_empty() {
        return Ok(());
    }
    let now = node.now();
    let announcement =
        MetadataCommand::Replicas(ReplicaCommand::AnnouncePartitions { topics, now });
    // It is never rejected.
    let _outcome = node.metadata.propose(&announcement).await?;
    let has_subscriptions = state
        .work()
        .of_kind(WorkKind::Subscription)
        .next()
        .is_some();
    if has_subscriptions {
        sleep(NOTICE).await;
    }
    Ok(())
}

fn may_add_partitions(command: &MetadataCommand) -> bool {
    match command {
        MetadataCommand::AddPartitions { .. }
        | MetadataCommand::Replicas(ReplicaCommand::AddPartitions { .. }) => true,
        MetadataCommand::Together { commands, .. } => commands.iter().any(may_add_partitions),
        MetadataCommand::Part(part) => part.is_last,
        MetadataCommand::OnBehalf(request) => may_add_partitions(&request.command),
        _ => false,
    }
}

/// There are none if the command would be rejected.
fn growing_topics(state: &MetadataState, command: &MetadataCommand) -> Vec<TopicId> {
    let mut after = state.clone();
    let _applied = after.apply(command);
    let growing = state.topics().filter(|topic| {
        let grown = after.topic(topic.id);
        grown.is_some_and(|grown| grown.partition_count() > topic.partition_count())
    });
    growing.map(|topic| topic.id).collect()
}
