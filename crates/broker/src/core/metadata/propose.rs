//! Sends proposals to the metadata group from any node, and waits for its metadata.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::internal::v1::propose_response::Outcome;
use flotilla_raft::ProposeError;
use flotilla_state::metadata::{MetadataCommand, MetadataOutcome};
use flotilla_types::{ErrorChain, ErrorCode, FoundingId, NodeId, ProducerId, RaftGroupId, TopicId};
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout_at};

use super::announcing::announce_partitions;
use super::founding::found_if_new;
use super::placing::{await_first_zones, record_absent_nodes};
use super::saving::save_before_deletion;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;
use crate::core::quotas::partitions;
use crate::core::{errors, majority, standing};

const GROUP: RaftGroupId = RaftGroupId::METADATA;
/// Delay between two attempts to find the leader.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// Timeout for asking the leader for its metadata version.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// A command that was applied.
#[derive(Clone, Debug)]
pub(crate) struct Proposed {
    /// Version of the metadata after the command.
    pub(crate) version: u64,
    pub(crate) accepted: Accepted,
    /// The cluster that applied the command.
    pub(crate) founding: Option<FoundingId>,
}

#[derive(Clone, Debug)]
pub(crate) enum Accepted {
    NodeRegistered,
    Topic(TopicId),
    ProducerIds(Range<ProducerId>),
    Coordinators,
    Schema {
        version: u32,
    },
    Together,
    Placement,
    MoveFinished,
    /// The raft group is not moving to these replicas: the move was finished or replaced, or the group was
    /// deleted.
    NotMoving,
    Access {
        granted: u32,
        revoked: u32,
    },
    KeyAdded,
    KeyRemoved,
    FormatLevelRaised,
    /// The version of the work's configuration, or the number of the request.
    Work {
        version: u64,
    },
}

impl Node {
    /// Proposes a command to the leader. Retries after definite errors until the deadline.
    pub(crate) fn propose<'a>(
        &'a self,
        command: &'a MetadataCommand,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Proposed, ApiError>> {
        Box::pin(async move {
            self.refuse_later_settings(command).await?;
            await_first_zones(self, command, deadline).await;
            let marked = partitions::marked(self, command);
            let command = marked.as_ref().unwrap_or(command);
            loop {
                let leader = self.metadata_leader(deadline).await?;
                let result = if leader == self.id {
                    self.propose_here(command, deadline).await
                } else {
                    let proposed = self.propose_at(leader, command, deadline);
                    majority::change_unless_lost(self, GROUP, proposed).await
                };
                match result {
                    Err(error) if majority::lost(self, GROUP, &error).is_some() => {
                        return Err(error);
                    }
                    Err(error)
                        if is_leader_missing(&error) && Instant::now() + RETRY_DELAY < deadline =>
                    {
                        sleep(RETRY_DELAY).await;
                    }
                    result => return result,
                }
            }
        })
    }

    /// Like [`Self::propose`], and waits until this node has applied the command.
    pub(crate) async fn propose_and_apply(
        &self,
        command: &MetadataCommand,
        timeout: Duration,
    ) -> Result<(), ApiError> {
        let deadline = Instant::now() + timeout;
        let proposed = self.propose(command, deadline).await?;
        self.wait_for_version(proposed.version, deadline).await
    }

    /// Proposes a command if this node leads the metadata group.
    pub(crate) async fn propose_here(
        &self,
        command: &MetadataCommand,
        deadline: Instant,
    ) -> Result<Proposed, ApiError> {
        let is_write = self.admit_command(command)?;
        record_absent_nodes(self, command, deadline).await?;
        save_before_deletion(self, command, deadline).await?;
        let proposing = async {
            if matches!(command, MetadataCommand::RegisterNode { .. }) {
                found_if_new(self).await?;
            }
            Box::pin(announce_partitions(self, command)).await?;
            self.metadata.propose(command).await
        };
        let proposed = async { Ok(timeout_at(deadline, proposing).await) };
        let outcome = match majority::change_unless_lost(self, GROUP, proposed).await? {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(error)) => return Err(self.not_proposed(&error)),
            Err(_) => {
                let message =
                    "a majority did not confirm the change in time: check whether it was applied";
                return Err(ApiError::new(ErrorCode::Timeout, message));
            }
        };
        let accepted = match outcome {
            MetadataOutcome::NodeRegistered => Accepted::NodeRegistered,
            MetadataOutcome::TopicCreated { id }
            | MetadataOutcome::TopicAltered { id }
            | MetadataOutcome::PartitionsAdded { id, .. }
            | MetadataOutcome::TopicDeleted { id } => Accepted::Topic(id),
            MetadataOutcome::ProducerIdsAllocated { ids } => Accepted::ProducerIds(ids),
            MetadataOutcome::CoordinatorsCreated => Accepted::Coordinators,
            MetadataOutcome::SchemaRegistered { version, .. } => Accepted::Schema { version },
            MetadataOutcome::DoneTogether => Accepted::Together,
            MetadataOutcome::PlacementChanged => Accepted::Placement,
            MetadataOutcome::MoveFinished => Accepted::MoveFinished,
            MetadataOutcome::NotMoving => Accepted::NotMoving,
            MetadataOutcome::AccessChanged { granted, revoked } => {
                Accepted::Access { granted, revoked }
            }
            MetadataOutcome::KeyAdded => Accepted::KeyAdded,
            MetadataOutcome::KeyRemoved => Accepted::KeyRemoved,
            MetadataOutcome::FormatLevelRaised => Accepted::FormatLevelRaised,
            MetadataOutcome::WorkChanged { version } => Accepted::Work { version },
            MetadataOutcome::Rejected(rejection) => {
                return Err(errors::from_metadata_rejection(&rejection));
            }
        };
        // The new metadata is published before the proposer gets the result.
        let state = self.state();
        if is_write {
            standing::admit_acknowledgement(&state)?;
        }
        Ok(Proposed {
            version: state.version(),
            accepted,
            founding: state.founding(),
        })
    }

    async fn propose_at(
        &self,
        leader: NodeId,
        command: &MetadataCommand,
        deadline: Instant,
    ) -> Result<Proposed, ApiError> {
        let channel = self.peers.channel(leader).await?;
        let timeout = deadline.saturating_duration_since(Instant::now());
        let request = self.propose_request(command);
        let request = Origin::default().forward(request, self.peers.cluster(), timeout);
        match call_peer(channel, request).await {
            Ok(response) => read_response(response.into_inner()),
            Err(status) => Err(self.peers.failed(leader, &status)),
        }
    }

    /// Proposes a command through the node with this peer address. That node forwards it to the leader.
    pub(crate) async fn propose_through(
        &self,
        address: &str,
        command: &MetadataCommand,
        timeout: Duration,
    ) -> Result<Proposed, ApiError> {
        let channel = self.raft.connect_to(address).await.map_err(|error| {
            let message = format!("{address} does not answer: {}", ErrorChain(&error));
            ApiError::new(ErrorCode::LeaderNotAvailable, message)
        })?;
        // Sent like a call of a client, because only such calls are forwarded.
        let mut request = tonic::Request::new(self.propose_request(command));
        request.set_timeout(timeout);
        Origin::name_cluster(request.metadata_mut(), self.peers.cluster());
        match call_peer(channel, request).await {
            Ok(response) => read_response(response.into_inner()),
            Err(status) => Err(ApiError::from_status(&status)),
        }
    }

    fn propose_request(&self, command: &MetadataCommand) -> internal::ProposeRequest {
        internal::ProposeRequest {
            cluster_id: Bytes::copy_from_slice(&self.peers.cluster().id.to_bytes()),
            command: command.encode().into(),
        }
    }

    fn not_proposed(&self, error: &ProposeError) -> ApiError {
        let api_error = errors::from_propose(error);
        match (error, self.leader_hint(self.metadata.leadership())) {
            (ProposeError::NotLeader { .. }, Some(leader)) => api_error.with_leader(leader),
            _ => api_error,
        }
    }

    async fn metadata_leader(&self, deadline: Instant) -> Result<NodeId, ApiError> {
        let known = self
            .metadata
            .wait_leadership(|leadership| leadership.leader.is_some());
        let known = async { Ok(timeout_at(deadline, known).await) };
        let leadership = majority::unless_lost(self, GROUP, known).await?;
        let leader = leadership
            .ok()
            .flatten()
            .and_then(|leadership| leadership.leader);
        leader.ok_or_else(|| {
            ApiError::new(
                ErrorCode::LeaderNotAvailable,
                "the metadata group has no leader: retry when a majority of the nodes is available",
            )
        })
    }

    /// Waits until this node has applied the metadata that the leader had when this was called.
    pub(crate) fn catch_up(&self) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            let deadline = Instant::now() + CATCH_UP_TIMEOUT;
            loop {
                let leader = self.metadata_leader(deadline).await?;
                if leader == self.id {
                    return self.settled_version(deadline).await.map(drop);
                }
                match majority::unless_lost(self, GROUP, self.version_at(leader, deadline)).await {
                    Err(error) if majority::lost(self, GROUP, &error).is_some() => {
                        return Err(error);
                    }
                    Ok(version) => return self.wait_for_version(version, deadline).await,
                    Err(error) if Instant::now() + RETRY_DELAY >= deadline => return Err(error),
                    Err(_) => sleep(RETRY_DELAY).await,
                }
            }
        })
    }

    /// On the leader, returns the version of the metadata after everything that earlier leaders committed has
    /// been applied. A newly elected leader may not have applied all of it yet, and a leader that was isolated
    /// may have been replaced.
    pub(crate) async fn settled_version(&self, deadline: Instant) -> Result<u64, ApiError> {
        let settled = async {
            self.metadata.wait_settled().await?;
            self.metadata.confirm_leading().await
        };
        let settled = async { Ok(timeout_at(deadline, settled).await) };
        match majority::unless_lost(self, GROUP, settled).await? {
            Ok(Ok(())) => Ok(self.state().version()),
            Ok(Err(_)) | Err(_) => Err(ApiError::new(
                ErrorCode::LeaderNotAvailable,
                "the leader of the metadata group is not ready yet: retry the request",
            )),
        }
    }

    async fn version_at(&self, leader: NodeId, deadline: Instant) -> Result<u64, ApiError> {
        let channel = self.peers.channel(leader).await?;
        let timeout = deadline.saturating_duration_since(Instant::now());
        let request = internal::GetVersionRequest {};
        let request = Origin::default().forward(request, self.peers.cluster(), timeout);
        match call_peer(channel, request).await {
            Ok(response) => Ok(response.into_inner().version),
            Err(status) => Err(self.peers.failed_to_read(leader, &status)),
        }
    }

    /// Waits until this node has applied the metadata of `version`.
    pub(crate) async fn wait_for_version(
        &self,
        version: u64,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let mut state = self.watch_state();
        let applied = state.wait_for(|state| state.version() >= version);
        match timeout_at(deadline, applied).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(errors::metadata_lags()),
        }
    }
}

/// Whether the command was definitely not applied, because the node that received it is not the leader.
fn is_leader_missing(error: &ApiError) -> bool {
    matches!(
        error.code,
        ErrorCode::NotLeader | ErrorCode::LeaderNotAvailable
    )
}

fn read_response(response: internal::ProposeResponse) -> Result<Proposed, ApiError> {
    let accepted = match response.outcome {
        Some(Outcome::NodeRegistered(_)) => Accepted::NodeRegistered,
        Some(Outcome::TopicId(id)) => Accepted::Topic(TopicId::new(id)),
        Some(Outcome::ProducerIds(ids)) => {
            let end = ids.first.saturating_add(ids.count);
            Accepted::ProducerIds(ProducerId::new(ids.first)..ProducerId::new(end))
        }
        Some(Outcome::CoordinatorsCreated(_)) => Accepted::Coordinators,
        Some(Outcome::SchemaVersion(version)) => Accepted::Schema { version },
        Some(Outcome::DoneTogether(_)) => Accepted::Together,
        Some(Outcome::PlacementChanged(_)) => Accepted::Placement,
        Some(Outcome::MoveFinished(_)) => Accepted::MoveFinished,
        Some(Outcome::NotMoving(_)) => Accepted::NotMoving,
        Some(Outcome::AccessChanged(changed)) => Accepted::Access {
            granted: changed.granted,
            revoked: changed.revoked,
        },
        Some(Outcome::KeyAdded(_)) => Accepted::KeyAdded,
        Some(Outcome::KeyRemoved(_)) => Accepted::KeyRemoved,
        Some(Outcome::FormatLevelRaised(_)) => Accepted::FormatLevelRaised,
        Some(Outcome::WorkChanged(changed)) => Accepted::Work {
            version: changed.version,
        },
        None => return Err(unexpected_response()),
    };
    Ok(Proposed {
        version: response.version,
        accepted,
        founding: response.founding.map(FoundingId::new),
    })
}

/// Nodes of another release may return results that this one does not support.
pub(crate) fn unexpected_response() -> ApiError {
    ApiError::new(
        ErrorCode::ResultUnknown,
        "this node does not support the leader's response: check whether the change was applied",
    )
}
