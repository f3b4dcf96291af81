//! Creates internal topics when they are first needed.

use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_state::metadata::{MetadataCommand, MetadataState};
use flotilla_types::{ErrorCode, TopicName};
use futures::future::BoxFuture;
use tokio::time::Instant;

use crate::core::node::Node;

const CREATE_TIMEOUT: Duration = Duration::from_secs(15);

/// A topic that belongs to the cluster.
pub(crate) struct InternalTopic {
    pub(crate) name: TopicName,
    pub(crate) partitions: u32,
    pub(crate) config: Vec<(&'static str, String)>,
}

impl InternalTopic {
    fn create(&self, replication_factor: u32) -> MetadataCommand {
        let config = self.config.iter().cloned();
        MetadataCommand::CreateTopic {
            name: self.name.clone(),
            partitions: self.partitions,
            replication_factor,
            config: config.map(|(key, value)| (key.to_owned(), value)).collect(),
            is_internal: true,
        }
    }

    fn is_in(&self, state: &MetadataState) -> bool {
        state.topic_named(&self.name).is_some()
    }
}

/// Creates those of the topics that do not exist, all together.
pub(crate) fn require_topics<'a>(
    node: &'a Node,
    topics: &'a [InternalTopic],
) -> BoxFuture<'a, Result<(), ApiError>> {
    Box::pin(async move {
        let deadline = Instant::now() + CREATE_TIMEOUT;
        while !topics.iter().all(|topic| topic.is_in(&node.state())) {
            node.catch_up().await?;
            let (state, replication_factor) = (node.state(), node.default_replication_factor());
            let missing = topics.iter().filter(|topic| !topic.is_in(&state));
            let commands: Vec<_> = missing
                .map(|topic| topic.create(replication_factor))
                .collect();
            if commands.is_empty() {
                break;
            }
            let topics_version = state.topics_version();
            let command = MetadataCommand::Together {
                topics_version,
                commands,
            };
            match node.propose(&command, deadline).await {
                Ok(proposed) => node.wait_for_version(proposed.version, deadline).await?,
                // Another request has created them, or another topic has changed in the meantime.
                Err(error)
                    if matches!(
                        error.code,
                        ErrorCode::VersionConflict | ErrorCode::TopicExists
                    ) && Instant::now() < deadline => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    })
}
