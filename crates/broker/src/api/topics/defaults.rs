//! The defaults of the cluster for the settings of topics.

use flotilla_config::topic_spelling::{exact_key, exact_settings};
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataCommand, MetadataOutcome, MetadataState};
use flotilla_types::ErrorCode;

use super::service::{TopicService, check_changes};
use crate::core::audit::Change;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::{errors, majority};

const NAMED_TOPICS_MAX: usize = 100;

impl Call for v1::DescribeTopicDefaultsRequest {
    type Service = TopicService;
    type Route = Local;

    /// Every new topic shows them.
    fn access(&self) -> Access<'_> {
        Access::Anyone
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::DescribeTopicDefaultsRequest {
    async fn handle(
        self,
        service: &TopicService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = service.node();
        node.refuse_when_stopping()?;
        majority::catch_up_to_read(node, &origin).await?;
        let defaults = node.state().topic_defaults().values().clone();
        Ok(v1::DescribeTopicDefaultsResponse { defaults })
    }
}

impl Call for v1::AlterTopicDefaultsRequest {
    type Service = TopicService;
    type Route = Local;

    /// And `Alter` on each topic that changes.
    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Cluster)
    }

    fn audit(&self) -> Audit {
        let change = Change::new("AlterTopicDefaults", Resource::Cluster)
            .with_all(&self.set)
            .with_list("reset", &self.reset);
        (!self.dry_run).then_some(change).into()
    }
}

impl LocalCall for v1::AlterTopicDefaultsRequest {
    async fn handle(
        self,
        service: &TopicService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = service.node();
        let set = exact_settings(&self.set)?;
        let unset: Vec<_> = self.reset.iter().map(|key| exact_key(key)).collect();
        check_changes(&set, &unset)?;
        let level = MetadataState::TOPIC_DEFAULTS_LEVEL;
        node.require_level_without_retry(level, "defaults of the cluster")
            .await?;
        node.catch_up().await?;
        let set = set.into_iter().collect();
        let command = MetadataCommand::AlterTopicDefaults { set, unset };
        let response = rehearse(node, &origin, &command)?;
        if !self.dry_run {
            service.change(&command).await?;
            tracing::info!(by = %origin.caller(), ?command, "defaults of topics changed");
        }
        Ok(response)
    }
}

/// Finds the topics that the command changes, and checks the caller's right to each.
fn rehearse(
    node: &Node,
    origin: &Origin,
    command: &MetadataCommand,
) -> Result<v1::AlterTopicDefaultsResponse, ApiError> {
    let before = node.state();
    let mut after = MetadataState::clone(&before);
    if let MetadataOutcome::Rejected(rejection) = after.apply(command).outcome {
        return Err(errors::from_metadata_rejection(&rejection));
    }
    let mut response = v1::AlterTopicDefaultsResponse {
        defaults: after.topic_defaults().values().clone(),
        ..Default::default()
    };
    for (old, new) in before.topics().zip(after.topics()) {
        if old.config == new.config {
            continue;
        }
        let topic = Resource::Topic(old.name.as_str());
        if !node.sees(origin, topic) {
            let message = format!(
                "{} is not allowed to change this default: it applies to topics that the caller may not alter",
                origin.caller()
            );
            return Err(ApiError::new(ErrorCode::PermissionDenied, message));
        }
        node.allow(origin, AccessAction::Alter, topic)?;
        node.allow_new_retention(origin, old, &new.config)?;
        response.changed_topic_count += 1;
        if response.changed_topics.len() < NAMED_TOPICS_MAX {
            response.changed_topics.push(old.name.to_string());
        }
    }
    Ok(response)
}
