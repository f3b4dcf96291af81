//! The state of the service, and the version of the metadata.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1 as internal;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{KafkaAdminCommand, MetadataCommand};
use tokio::time::Instant;

use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::node::Node;
use crate::core::origin::Origin;

/// Timeout for a decision of the metadata group.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) struct KafkaAdminService {
    pub(super) node: Arc<Node>,
}

impl KafkaAdminService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }

    /// Proposes a change and waits until this node has applied it.
    pub(super) async fn change(&self, command: KafkaAdminCommand) -> Result<(), ApiError> {
        let node = &self.node;
        node.refuse_when_stopping()?;
        let feature = "users with passwords and settings of groups";
        node.require_level_without_retry(KafkaAdminCommand::LEVEL, feature)
            .await?;
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        let command = MetadataCommand::KafkaAdmin(command);
        let proposed = node.propose(&command, deadline).await?;
        if let Err(error) = node.wait_for_version(proposed.version, deadline).await {
            tracing::warn!(%error, "a user or a group was changed, but this node has not applied the change yet");
        }
        Ok(())
    }

    /// Kafka's tools send a change to one node and read it from another. Without a majority, the own copy is read.
    pub(super) async fn try_to_catch_up(&self) {
        if let Err(error) = self.node.catch_up().await {
            tracing::debug!(%error, "the metadata of this node may be out of date");
        }
    }
}

impl ApiService for KafkaAdminService {
    fn node(&self) -> &Node {
        &self.node
    }
}

impl Call for internal::GetMetadataVersionRequest {
    type Service = KafkaAdminService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Cluster)
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for internal::GetMetadataVersionRequest {
    async fn handle(
        self,
        service: &KafkaAdminService,
        _: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.try_to_catch_up().await;
        let version = service.node.state().version();
        Ok(internal::GetMetadataVersionResponse { version })
    }
}
