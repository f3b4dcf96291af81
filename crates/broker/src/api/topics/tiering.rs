//! What tiered storage needs of the node and the cluster. The metadata group checks what it needs of the topic.

use std::collections::BTreeMap;

use flotilla_config::LocalRetention;
use flotilla_protocol::{ApiError, ErrorReason};
use flotilla_state::metadata::{MetadataCommand, ReplicaCommand, Topic};
use flotilla_types::{ErrorCode, TopicName};

use crate::core::node::Node;

/// Refuses settings that make a topic tiered, unless this node has an archive and all nodes support it.
pub(crate) async fn check_tiering(
    node: &Node,
    topic: &TopicName,
    set: &BTreeMap<String, String>,
) -> Result<(), ApiError> {
    if !set
        .iter()
        .any(|(key, value)| LocalRetention::is_enabled_by(key, value))
    {
        return Ok(());
    }
    require_archive(node, topic)?;
    node.require_level_without_retry(Topic::KAFKA_SETTINGS_LEVEL, "tiered storage")
        .await
}

/// The same for a new topic with chosen replicas, whose command needs that format level anyway.
pub(super) fn check_assigned_tiering(
    node: &Node,
    command: &MetadataCommand,
) -> Result<(), ApiError> {
    if let MetadataCommand::Replicas(ReplicaCommand::CreateTopic { name, config, .. }) = command
        && config
            .iter()
            .any(|(key, value)| LocalRetention::is_enabled_by(key, value))
    {
        return require_archive(node, name);
    }
    Ok(())
}

fn require_archive(node: &Node, topic: &TopicName) -> Result<(), ApiError> {
    if node.config.archive.is_some() {
        return Ok(());
    }
    let message = format!(
        "topic {topic} cannot have tiered storage, because node {} has no archive: set archive.url on all nodes",
        node.id
    );
    Err(ApiError::new(ErrorCode::ConfigInvalid, message)
        .with_reason(ErrorReason::ArchiveUnavailable))
}
