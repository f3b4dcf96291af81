//! The `SchemaAdmin` service.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataCommand, MetadataRejection, Topic};
use flotilla_types::{ErrorCode, TopicName};
use tokio::time::Instant;

use super::{Judgement, judge};
use crate::core::audit::Change;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::compute::compute;
use crate::core::errors;
use crate::core::majority;
use crate::core::metadata::Proposed;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// Timeout for a decision of the metadata group.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of times that a schema is validated again because another one was registered.
const ATTEMPTS_MAX: usize = 5;

pub(crate) struct SchemaService {
    node: Arc<Node>,
}

impl SchemaService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }

    /// If another schema was registered in the meantime, validates again, unless the caller has specified the
    /// latest version.
    async fn register(
        &self,
        request: v1::RegisterSchemaRequest,
        origin: &Origin,
    ) -> Result<v1::RegisterSchemaResponse, ApiError> {
        let name = TopicName::parse(&request.topic)?;
        let schema: Arc<str> = request.schema.into();
        let expected = request.latest_version;
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        let mut attempts_left = ATTEMPTS_MAX;
        loop {
            attempts_left -= 1;
            let topic = self.topic(&name).await?;
            refuse_other_version(&topic, expected)?;
            match self.register_after(topic, &schema, deadline, origin).await {
                Err(error) if error.code == ErrorCode::VersionConflict => {
                    if expected.is_some() || attempts_left == 0 {
                        return Err(error);
                    }
                }
                result => return result,
            }
        }
    }

    /// Registers the schema as the next version, unless it equals the latest one.
    async fn register_after(
        &self,
        topic: Topic,
        schema: &Arc<str>,
        deadline: Instant,
        origin: &Origin,
    ) -> Result<v1::RegisterSchemaResponse, ApiError> {
        let command = MetadataCommand::RegisterSchema {
            name: topic.name.clone(),
            latest_version: topic.schema_version(),
            schema: schema.clone(),
            now: self.node.now(),
        };
        let name = topic.name.clone();
        let Judgement {
            version,
            is_new,
            warnings,
        } = self.judge(topic, schema.clone(), origin).await?;
        if is_new {
            let proposed = self.node.propose(&command, deadline).await?;
            tracing::info!(topic = %name, version, "schema registered");
            self.wait_until_applied(&proposed, deadline).await;
        }
        let created = is_new;
        Ok(v1::RegisterSchemaResponse {
            version,
            created,
            warnings,
        })
    }

    async fn judge(
        &self,
        topic: Topic,
        schema: Arc<str>,
        origin: &Origin,
    ) -> Result<Judgement, ApiError> {
        let level = self.node.settled_format_level().await;
        let judging = move || judge(&topic.schemas, &topic.config, level, &schema);
        compute(&origin.share(), judging).await
    }

    /// Returns the current state of the topic in the cluster, because a schema must be compared with the latest
    /// version.
    async fn topic(&self, name: &TopicName) -> Result<Topic, ApiError> {
        self.node.refuse_when_stopping()?;
        self.node.catch_up().await?;
        let state = self.node.state();
        let topic = state.topic_named(name).cloned();
        topic.ok_or_else(|| errors::unknown_topic(name))
    }

    /// Waits until this node has applied the change. It is not an error if that takes longer.
    async fn wait_until_applied(&self, proposed: &Proposed, deadline: Instant) {
        if let Err(error) = self.node.wait_for_version(proposed.version, deadline).await {
            tracing::warn!(%error, "a schema was registered, but this node has not applied the change yet");
        }
    }
}

impl ApiService for SchemaService {
    fn node(&self) -> &Node {
        &self.node
    }
}

impl Call for v1::RegisterSchemaRequest {
    type Service = SchemaService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Topic(&self.topic))
    }

    fn audit(&self) -> Audit {
        Audit::Entry(Change::new("RegisterSchema", Resource::Topic(&self.topic)))
    }
}

impl LocalCall for v1::RegisterSchemaRequest {
    async fn handle(
        self,
        service: &SchemaService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.register(self, &origin).await
    }
}

impl Call for v1::ListSchemasRequest {
    type Service = SchemaService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Topic(&self.topic))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::ListSchemasRequest {
    async fn handle(
        self,
        service: &SchemaService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let name = TopicName::parse(&self.topic)?;
        service.node.refuse_when_stopping()?;
        majority::catch_up_to_read(&service.node, &origin).await?;
        let state = service.node.state();
        let topic = state.topic_named(&name);
        let topic = topic.ok_or_else(|| errors::unknown_topic(&name))?;
        let versions = (1..)
            .zip(&topic.schemas)
            .map(|(version, schema)| v1::SchemaVersion {
                version,
                schema: schema.text.to_string(),
                created_at_ms: schema.created_at.as_millis(),
            });
        Ok(v1::ListSchemasResponse {
            versions: versions.collect(),
        })
    }
}

impl Call for v1::CheckSchemaRequest {
    type Service = SchemaService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Topic(&self.topic))
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::CheckSchemaRequest {
    async fn handle(
        self,
        service: &SchemaService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let name = TopicName::parse(&self.topic)?;
        let topic = service.topic(&name).await?;
        let Judgement {
            version,
            is_new,
            warnings,
        } = service.judge(topic, self.schema.into(), &origin).await?;
        Ok(v1::CheckSchemaResponse {
            version,
            is_new,
            warnings,
        })
    }
}

fn refuse_other_version(topic: &Topic, expected: Option<u32>) -> Result<(), ApiError> {
    let current = topic.schema_version();
    match expected {
        Some(expected) if expected != current => {
            let rejection = MetadataRejection::SchemaChanged {
                name: topic.name.clone(),
                expected,
                current,
            };
            Err(errors::from_metadata_rejection(&rejection))
        }
        Some(_) | None => Ok(()),
    }
}
