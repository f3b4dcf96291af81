//! Describes the archive. The leader of the metadata writes it, so only that node knows its state.

mod control;
mod progress;
mod promotion;

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::{ApiError, Rpc, WireMessage, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{ArchiveInfo, MetadataState, Topic};
use flotilla_types::{ErrorCode, TopicName};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use tonic::Code;

pub(crate) use self::progress::Progress;
pub(crate) use self::promotion::PromotionState;
use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;

const TIMEOUT: Duration = Duration::from_secs(3);
const UNLOADED_TOPICS_MAX: usize = 100;

pub(crate) struct ArchiveService {
    node: Arc<Node>,
    pub(crate) progress: Mutex<Progress>,
    /// Starts a check of the archive.
    pub(crate) check_wanted: Notify,
    /// Starts a check that reads all records.
    pub(crate) verification_wanted: Notify,
    pub(crate) promotion: watch::Sender<PromotionState>,
}

impl ArchiveService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self {
            node,
            progress: Mutex::default(),
            check_wanted: Notify::new(),
            verification_wanted: Notify::new(),
            promotion: watch::Sender::default(),
        }
    }

    /// On the leader of the metadata.
    pub(crate) fn state(&self) -> v1::ArchiveState {
        self.describe_here(None, &Origin::default()).state()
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
            response.set_role(progress.role(node.is_standby(), node.state().standing()));
            if response.role() != v1::ArchiveRole::Standby {
                response.primary_id = node.state().origin();
            }
            let id = topic.and_then(|name| Some(node.state().topic_named(name)?.id));
            response.partitions = id.map(|id| progress.partitions(id)).unwrap_or_default();
            // These name the topics of all teams.
            if node.may_everything(origin.caller()) {
                response.problems.extend(progress.missing());
                response
                    .problems
                    .extend_from_slice(&progress.standby_shortcomings);
                response
                    .warnings
                    .extend_from_slice(&progress.standby_warnings);
                response.takeover.clone_from(&progress.takeover);
            }
            if response.role() == v1::ArchiveRole::Primary {
                response.standbys.clone_from(&progress.standbys);
                let state = node.state();
                let unloaded = unloaded_topics(&state, &progress).into_iter();
                let visible = unloaded
                    .filter(|(topic, _)| node.sees(origin, Resource::Topic(topic.name.as_str())));
                let named =
                    visible
                        .take(UNLOADED_TOPICS_MAX)
                        .map(|(topic, bytes)| v1::UnloadedTopic {
                            topic: topic.name.to_string(),
                            bytes,
                        });
                response.unloaded_topics = named.collect();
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

    /// Sends a call to the leader of the metadata. `None` if that is this node.
    async fn ask_writer<C>(&self, call: C, origin: &Origin) -> Result<Option<C::Response>, ApiError>
    where
        C: Rpc<Response: WireMessage + Default> + WireMessage + Send,
    {
        let peers = &self.node.peers;
        let leader = match self.node.metadata.leadership().leader {
            Some(leader) if leader == self.node.id => return Ok(None),
            Some(leader) if origin.may_forward() => leader,
            Some(_) | None => return Err(writer_unavailable()),
        };
        let asking = async {
            let channel = peers.channel(leader).await?;
            match call_peer(channel, origin.forward(call, peers.cluster(), 2 * TIMEOUT)).await {
                Ok(response) => Ok(Some(response.into_inner())),
                // A leader of release 0.1.0 has no archive.
                Err(status) if status.code() == Code::Unimplemented => {
                    Ok(Some(C::Response::default()))
                }
                Err(status) => Err(peers.failed_to_read(leader, &status)),
            }
        };
        timeout(TIMEOUT, asking)
            .await
            .map_err(|_| writer_unavailable())?
    }

    async fn require_level(&self) -> Result<(), ApiError> {
        self.node
            .require_level_without_retry(ArchiveInfo::LEVEL, "this command")
            .await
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
        let topic = self.topic.as_deref().map(TopicName::parse).transpose()?;
        if service.node.config.archive.is_some()
            && let Some(mut response) = service.ask_writer(self, &origin).await?
        {
            if response.state() == v1::ArchiveState::Unspecified {
                response.set_state(v1::ArchiveState::Off);
            }
            return Ok(response);
        }
        Ok(service.describe_here(topic.as_ref(), &origin))
    }
}

/// The topics that are not tiered, but have records only in the archive, with their sizes. The largest is the first.
fn unloaded_topics<'a>(state: &'a MetadataState, progress: &Progress) -> Vec<(&'a Topic, u64)> {
    let untiered = state
        .topics()
        .filter(|topic| topic.local_retention().is_none());
    let mut unloaded: Vec<_> = untiered
        .filter_map(|topic| Some((topic, progress.unloaded_bytes(topic.id)?)))
        .collect();
    unloaded.sort_by_key(|(_, bytes)| Reverse(*bytes));
    unloaded
}

fn writer_unavailable() -> ApiError {
    ApiError::new(
        ErrorCode::LeaderNotAvailable,
        "the leader of the metadata, which writes the archive, is unavailable",
    )
}
