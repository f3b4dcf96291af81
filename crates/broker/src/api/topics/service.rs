//! The `TopicAdmin` service.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_config::topic_spelling::{exact_key, exact_settings};
use flotilla_config::{CleanupPolicy, TopicDefaults};
use flotilla_protocol::topics::{parse_settings, write_config};
use flotilla_protocol::v1::topic_description::Result as Description;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataCommand, MetadataOutcome, MetadataState, Topic};
use flotilla_types::{ErrorCode, RaftGroupId, TopicName};
use tokio::time::{Instant, timeout};

use super::first_leaders::wait_for_leaders;
use super::tiering::{check_assigned_tiering, check_tiering};
use crate::api::dead_letters::has_dead_letters;
use crate::api::metadata::{Leaders, find_leaders, find_topics, partition_messages};
use crate::api::subscriptions::{refuse_compaction, refuse_deletion};
use crate::core::audit::Change;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::metadata::{Accepted, level_for_factors, on_running_nodes, with_chosen_factor};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::quotas::partitions;
use crate::core::{errors, majority};

/// Timeout for a decision of the metadata group.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum time for a new topic to get all its leaders. After that, the response is sent without the missing
/// ones.
const LEADERS_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct TopicService {
    node: Arc<Node>,
}

impl TopicService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }

    pub(super) async fn creation(
        &self,
        mut request: v1::CreateTopicRequest,
    ) -> Result<(MetadataCommand, TopicName), ApiError> {
        let name = TopicName::parse(&request.name)?;
        request.config = exact_settings(&request.config)?;
        parse_settings(&request.config)?;
        check_tiering(&self.node, &name, &request.config).await?;
        self.node
            .leave_out_kafka_settings(name.as_str(), &mut request.config, &mut Vec::new())
            .await;
        let topic = (name.as_str(), &mut request.config);
        self.node.leave_out_later_settings([topic]).await;
        let command = MetadataCommand::CreateTopic {
            name: name.clone(),
            partitions: request.partitions.unwrap_or(1),
            replication_factor: request
                .replication_factor
                .unwrap_or_else(|| self.node.default_replication_factor()),
            config: request.config.into_iter().collect(),
            is_internal: false,
        };
        let command = match request.replication_factor {
            Some(factor) => {
                with_chosen_factor(command, level_for_factors(&self.node, &[factor]).await)
            }
            None => command,
        };
        Ok((command, name))
    }

    /// Proposes a command that creates the topic or adds partitions to it, and waits for its leaders.
    pub(crate) async fn create_by(
        &self,
        command: &MetadataCommand,
        name: &TopicName,
    ) -> Result<v1::Topic, ApiError> {
        check_assigned_tiering(&self.node, command)?;
        self.change(command).await?;
        self.with_leaders(name).await
    }

    /// Fails as the metadata group would if it applied the command now.
    pub(crate) fn rehearse(&self, command: &MetadataCommand) -> Result<(), ApiError> {
        check_assigned_tiering(&self.node, command)?;
        let marked = partitions::marked(&self.node, command);
        let mut state = MetadataState::clone(&self.node.state());
        match state.apply(marked.as_ref().unwrap_or(command)).outcome {
            MetadataOutcome::Rejected(rejection) => {
                Err(errors::from_metadata_rejection(&rejection))
            }
            _ => Ok(()),
        }
    }

    pub(super) async fn alteration(
        &self,
        mut request: v1::AlterTopicRequest,
    ) -> Result<(MetadataCommand, TopicName), ApiError> {
        let name = TopicName::parse(&request.name)?;
        request.set = exact_settings(&request.set)?;
        request.reset = request.reset.iter().map(|key| exact_key(key)).collect();
        let policy = check_changes(&request.set, &request.reset)?;
        check_tiering(&self.node, &name, &request.set).await?;
        self.node
            .leave_out_kafka_settings(name.as_str(), &mut request.set, &mut request.reset)
            .await;
        let state = self.node.state();
        if has_dead_letters(&state, &name) {
            refuse_compaction(&name, policy)?;
        }
        if let Some(topic) = state.topic_named(&name) {
            refuse_compacted_internal(topic, policy)?;
        }
        let command = MetadataCommand::AlterTopic {
            name: name.clone(),
            set: request.set.into_iter().collect(),
            unset: request.reset,
        };
        Ok((command, name))
    }

    async fn add_partitions(
        &self,
        request: v1::AddPartitionsRequest,
    ) -> Result<v1::Topic, ApiError> {
        let name = TopicName::parse(&request.name)?;
        let command = MetadataCommand::AddPartitions {
            name: name.clone(),
            total: request.partitions,
        };
        self.change(&command).await?;
        self.with_leaders(&name).await
    }

    async fn delete(&self, request: v1::DeleteTopicRequest) -> Result<(), ApiError> {
        let name = TopicName::parse(&request.name)?;
        if refuse_deletion(&self.node.state(), &name).is_err() {
            // The subscription may just have been deleted through another node.
            self.node.catch_up().await?;
            refuse_deletion(&self.node.state(), &name)?;
        }
        self.change(&MetadataCommand::DeleteTopic { name }).await
    }

    /// Proposes a change and waits until this node has applied it.
    pub(super) async fn change(&self, command: &MetadataCommand) -> Result<(), ApiError> {
        self.node.refuse_when_stopping()?;
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        let placed = on_running_nodes(&self.node, command);
        let command = placed.as_ref().unwrap_or(command);
        let proposed = self.node.propose(command, deadline).await?;
        if let Accepted::Topic(topic) = proposed.accepted {
            tracing::info!(%topic, ?command, "topic changed");
        }
        // The change was made. It is not an error if this node applies it slightly later.
        if let Err(error) = self.node.wait_for_version(proposed.version, deadline).await {
            tracing::warn!(%error, "a topic was changed, but this node has not applied the change yet");
        }
        Ok(())
    }

    /// Waits until each partition of the changed topic has a leader, or the timeout is reached, and returns
    /// the topic.
    async fn with_leaders(&self, name: &TopicName) -> Result<v1::Topic, ApiError> {
        let topic = self.node.state().topic_named(name).cloned();
        if let Some(topic) = topic {
            let waiting = timeout(LEADERS_TIMEOUT, wait_for_leaders(&self.node, &topic));
            // If the node is stopping, it still reports the change, because it was made.
            let _ = self.node.stop.run_until_cancelled(waiting).await;
        }
        self.describe(name).await
    }

    /// Describes a topic that was just changed.
    async fn describe(&self, name: &TopicName) -> Result<v1::Topic, ApiError> {
        let state = self.node.state();
        let topic = state.topic_named(name).ok_or_else(|| {
            let message =
                format!("topic {name} was changed, but this node has not applied the change yet");
            ApiError::new(ErrorCode::ResultUnknown, message)
        })?;
        let leaders = find_leaders(&self.node, &[topic], &Origin::default()).await;
        Ok(self.message(topic, state.topic_defaults(), &leaders))
    }

    fn message(&self, topic: &Topic, defaults: &TopicDefaults, leaders: &Leaders) -> v1::Topic {
        let mut config = write_config(&topic.config);
        let mut others = topic.kafka_settings.clone();
        others.extend(topic.optional_settings());
        config.extend(others.clone());
        let explicit_keys = topic.explicit_keys(defaults).map(str::to_owned);
        v1::Topic {
            id: topic.id.get(),
            name: topic.name.as_str().to_owned(),
            replication_factor: topic.replication_factor,
            config,
            partitions: partition_messages(&self.node, topic, leaders),
            explicit_keys: explicit_keys.chain(others.into_keys()).collect(),
        }
    }
}

impl ApiService for TopicService {
    fn node(&self) -> &Node {
        &self.node
    }
}

impl Call for v1::CreateTopicRequest {
    type Service = TopicService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Create, Resource::Topic(&self.name))
    }

    fn audit(&self) -> Audit {
        Audit::Entry(
            Change::new("CreateTopic", Resource::Topic(&self.name))
                .with_some("partitions", self.partitions)
                .with_some("replication_factor", self.replication_factor)
                .with_all(&self.config),
        )
    }
}

impl LocalCall for v1::CreateTopicRequest {
    async fn handle(
        self,
        service: &TopicService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let (command, name) = service.creation(self).await?;
        service.node.allow_topic_settings(&origin, &command)?;
        let topic = Some(service.create_by(&command, &name).await?);
        Ok(v1::CreateTopicResponse { topic })
    }
}

impl Call for v1::DescribeTopicsRequest {
    type Service = TopicService;
    type Route = Local;

    /// `Describe` on each topic.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::DescribeTopicsRequest {
    async fn handle(
        self,
        service: &TopicService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.node.refuse_when_stopping()?;
        let found = find_topics(&service.node, &self.names, &origin).await?;
        let state = service.node.state();
        majority::note_if_missing(&service.node, RaftGroupId::METADATA, &origin);
        let known: Vec<_> = found
            .iter()
            .filter_map(|(_, found)| found.as_ref().ok())
            .collect();
        let leaders = find_leaders(&service.node, &known, &origin).await;
        let topics = found.into_iter().map(|(name, found)| {
            let result = match found {
                Ok(topic) => {
                    let mut message = service.message(&topic, state.topic_defaults(), &leaders);
                    if service
                        .node
                        .hides_settings(&origin, Resource::Topic(topic.name.as_str()))
                    {
                        retain_record_settings(&mut message, &topic);
                    }
                    Description::Topic(message)
                }
                Err(error) => Description::Error(error.into()),
            };
            v1::TopicDescription {
                name,
                result: Some(result),
            }
        });
        Ok(v1::DescribeTopicsResponse {
            topics: topics.collect(),
        })
    }
}

/// Keeps only the settings that clients need to write and decode records.
fn retain_record_settings(message: &mut v1::Topic, topic: &Topic) {
    let subjects = BTreeMap::from_iter(topic.subjects.entries());
    let is_needed = |key: &String| key == "max_record_bytes" || subjects.contains_key(key);
    message.config.retain(|key, _| is_needed(key));
    message.explicit_keys.retain(is_needed);
}

impl Call for v1::ListTopicsRequest {
    type Service = TopicService;
    type Route = Local;

    /// The response has only the topics that the caller may describe.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ListTopicsRequest {
    async fn handle(
        self,
        service: &TopicService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.node.refuse_when_stopping()?;
        // A client that was told that a topic exists must find it on every node, even on one that has just
        // started.
        majority::catch_up_to_read(&service.node, &origin).await?;
        let state = service.node.state();
        let shows_internal = self.include_internal;
        let sees = |topic: &&Topic| {
            let is_seen = service
                .node
                .sees(&origin, Resource::Topic(topic.name.as_str()));
            is_seen && (shows_internal || !topic.is_internal)
        };
        let topics = state.topics().filter(sees).map(|topic| v1::TopicSummary {
            id: topic.id.get(),
            name: topic.name.as_str().to_owned(),
            partitions: topic.partition_count(),
            replication_factor: topic.replication_factor,
        });
        Ok(v1::ListTopicsResponse {
            topics: topics.collect(),
        })
    }
}

impl Call for v1::AlterTopicRequest {
    type Service = TopicService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Topic(&self.name))
    }

    fn audit(&self) -> Audit {
        Audit::Entry(
            Change::new("AlterTopic", Resource::Topic(&self.name))
                .with_all(&self.set)
                .with_list("reset", &self.reset),
        )
    }
}

impl LocalCall for v1::AlterTopicRequest {
    async fn handle(
        self,
        service: &TopicService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let (command, name) = service.alteration(self).await?;
        service.node.allow_topic_settings(&origin, &command)?;
        service.change(&command).await?;
        let topic = Some(service.describe(&name).await?);
        Ok(v1::AlterTopicResponse { topic })
    }
}

impl Call for v1::AddPartitionsRequest {
    type Service = TopicService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Topic(&self.name))
    }

    fn audit(&self) -> Audit {
        Audit::Entry(
            Change::new("AddPartitions", Resource::Topic(&self.name))
                .with("partitions", self.partitions),
        )
    }
}

impl LocalCall for v1::AddPartitionsRequest {
    async fn handle(self, service: &TopicService, _: Origin) -> Result<Self::Response, ApiError> {
        let topic = Some(service.add_partitions(self).await?);
        Ok(v1::AddPartitionsResponse { topic })
    }
}

impl Call for v1::DeleteTopicRequest {
    type Service = TopicService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Delete, Resource::Topic(&self.name))
    }

    fn audit(&self) -> Audit {
        Audit::Entry(Change::new("DeleteTopic", Resource::Topic(&self.name)))
    }
}

impl LocalCall for v1::DeleteTopicRequest {
    async fn handle(self, service: &TopicService, _: Origin) -> Result<Self::Response, ApiError> {
        service.delete(self).await?;
        Ok(v1::DeleteTopicResponse {})
    }
}

pub(crate) fn refuse_compacted_internal(
    topic: &Topic,
    policy: CleanupPolicy,
) -> Result<(), ApiError> {
    if policy.compacts() && topic.is_internal {
        let message = format!(
            "topic {} belongs to the cluster, which needs all of its records",
            topic.name
        );
        return Err(ApiError::new(ErrorCode::ConfigInvalid, message));
    }
    Ok(())
}

/// Returns the cleanup policy that is set, or the default.
pub(super) fn check_changes(
    set: &BTreeMap<String, String>,
    reset: &[String],
) -> Result<CleanupPolicy, ApiError> {
    let policy = parse_settings(set)?.cleanup_policy;
    let contradiction = reset.iter().find(|key| set.contains_key(*key));
    if let Some(key) = contradiction {
        let message = format!("{key} is both in `set` and in `reset`: remove one of them");
        return Err(ApiError::new(ErrorCode::InvalidArgument, message));
    }
    if set.is_empty() && reset.is_empty() {
        let message = "the request changes nothing: specify a key to set or to reset";
        return Err(ApiError::new(ErrorCode::InvalidArgument, message));
    }
    Ok(policy)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(key: &str, value: &str) -> BTreeMap<String, String> {
        BTreeMap::from([(key.to_owned(), value.to_owned())])
    }

    #[test]
    fn changes_are_checked_before_they_are_proposed() {
        let reset = |key: &str| vec![key.to_owned()];
        let code = |set: BTreeMap<String, String>, reset: Vec<String>| {
            check_changes(&set, &reset).err().map(|error| error.code)
        };
        assert_eq!(code(set("retention_ms", "60000"), Vec::new()), None);
        assert_eq!(code(BTreeMap::new(), reset("retention_ms")), None);
        let both = code(set("retention_ms", "60000"), reset("retention_ms"));
        assert_eq!(both, Some(ErrorCode::InvalidArgument));
        let nothing = code(BTreeMap::new(), Vec::new());
        assert_eq!(nothing, Some(ErrorCode::InvalidArgument));
        let unknown = code(set("retention", "1"), Vec::new());
        assert_eq!(unknown, Some(ErrorCode::ConfigInvalid));
    }
}
