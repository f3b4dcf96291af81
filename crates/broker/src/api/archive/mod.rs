//! Describes the archive. The leader of the metadata writes it, so only that node knows its state.

mod control;
mod progress;

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_types::{ErrorCode, NodeId, TopicName};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::timeout;
use tonic::Code;

pub(crate) use self::progress::Progress;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;

const TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct ArchiveService {
    node: Arc<Node>,
    pub(crate) progress: Mutex<Progress>,
    /// Starts a check of the archive.
    pub(crate) check_wanted: Notify,
}

impl ArchiveService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self {
            node,
            progress: Mutex::default(),
            check_wanted: Notify::new(),
        }
    }

    fn describe_here(
        &self,
        topic: Option<&TopicName>,
        origin: &Origin,
    ) -> v1::DescribeArchiveResponse {
        let node = &self.node;
        let mut response = v1::DescribeArchiveResponse {
            state: v1::ArchiveState::Off.into(),
            ..Default::default()
        };
        if let Some(config) = &node.config.archive {
            let progress = self.progress.lock();
            response = progress.describe(config, node.state().archive_info(), node.now());
            let id = topic.and_then(|name| Some(node.state().topic_named(name)?.id));
            response.partitions = id.map(|id| progress.partitions(id)).unwrap_or_default();
            // These name the topics of all teams.
            if node.may_everything(origin.caller()) {
                response.problems.extend(progress.missing());
            }
        }
        if node.sees(origin, Resource::Cluster) {
            return v1::DescribeArchiveResponse {
                node_id: node.id.get(),
                ..response
            };
        }
        let v1::DescribeArchiveResponse {
            state,
            last_point_at_ms,
            last_point_age_ms,
            partitions,
            ..
        } = response;
        v1::DescribeArchiveResponse {
            state,
            last_point_at_ms,
            last_point_age_ms,
            partitions,
            ..Default::default()
        }
    }

    async fn describe_at(
        &self,
        leader: NodeId,
        call: v1::DescribeArchiveRequest,
        origin: &Origin,
    ) -> Result<v1::DescribeArchiveResponse, ApiError> {
        let peers = &self.node.peers;
        let channel = peers.channel(leader).await?;
        let request = origin.forward(call, peers.cluster(), 2 * TIMEOUT);
        match call_peer(channel, request).await {
            Ok(response) => Ok(response.into_inner()),
            Err(status) if status.code() == Code::Unimplemented => {
                Ok(v1::DescribeArchiveResponse {
                    state: v1::ArchiveState::Off.into(),
                    ..Default::default()
                })
            }
            Err(status) => Err(peers.failed_to_read(leader, &status)),
        }
    }
}

impl ApiService for ArchiveService {
    fn node(&self) -> &Node {
        &self.node
    }
}

impl Call for v1::DescribeArchiveRequest {
    type Service = ArchiveService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(
            AccessAction::Describe,
            self.topic
                .as_deref()
                .map_or(Resource::Cluster, Resource::Topic),
        )
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::DescribeArchiveRequest {
    async fn handle(
        self,
        service: &ArchiveService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let (node, topic) = (
            &service.node,
            self.topic.as_deref().map(TopicName::parse).transpose()?,
        );
        let leader = node.metadata.leadership().leader;
        if leader == Some(node.id) || node.config.archive.is_none() {
            return Ok(service.describe_here(topic.as_ref(), &origin));
        }
        let leader = leader
            .filter(|_| origin.may_forward())
            .ok_or_else(writer_unavailable)?;
        timeout(TIMEOUT, service.describe_at(leader, self, &origin))
            .await
            .map_err(|_| writer_unavailable())?
    }
}

fn writer_unavailable() -> ApiError {
    ApiError::new(
        ErrorCode::LeaderNotAvailable,
        "the leader of the metadata, which writes the archive, is unavailable",
    )
}
