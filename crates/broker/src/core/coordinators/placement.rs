//! Finds the coordinator of a consumer group, a job or a service.

use std::fmt::Display;

use flotilla_protocol::ApiError;
use flotilla_protocol::limits::{GRPC_MESSAGE_BYTES_MAX, SERVICE_LIST_BYTES_MAX};
use flotilla_protocol::v1::consumer_groups_client::ConsumerGroupsClient;
use flotilla_protocol::v1::jobs_client::JobsClient;
use flotilla_protocol::v1::services_client::ServicesClient;
use flotilla_raft::Coordinator;
use flotilla_state::metadata::{MetadataCommand, MetadataState, Partition};
use flotilla_types::{ErrorCode, GroupId, JobName, NameError, ServiceType};
use futures::future::BoxFuture;
use tokio::time::Instant;
use tonic::transport::Channel;

use crate::core::node::Node;

/// An object that belongs to one coordinator.
pub(crate) trait Coordinated: Clone + Display + Send + Sync + 'static {
    /// The kind of the object, for error messages.
    const KIND: &'static str;

    /// The gRPC client of the service for these objects.
    type Client: Send;

    fn parse(name: &str) -> Result<Self, NameError>;

    fn name(&self) -> &str;

    fn client(channel: Channel) -> Self::Client;

    /// `None` if there are no coordinators yet.
    fn coordinator_in<'a>(&self, metadata: &'a MetadataState) -> Option<&'a Partition> {
        metadata.coordinator_of(self.name())
    }

    /// The object as it is named in error messages.
    fn described(&self) -> String {
        format!("{} {self}", Self::KIND)
    }
}

impl Coordinated for GroupId {
    const KIND: &'static str = "consumer group";
    type Client = ConsumerGroupsClient<Channel>;

    fn parse(name: &str) -> Result<Self, NameError> {
        Self::parse(name)
    }

    fn name(&self) -> &str {
        self.as_str()
    }

    fn client(channel: Channel) -> Self::Client {
        ConsumerGroupsClient::new(channel).max_decoding_message_size(GRPC_MESSAGE_BYTES_MAX)
    }
}

impl Coordinated for JobName {
    const KIND: &'static str = "job";
    type Client = JobsClient<Channel>;

    fn parse(name: &str) -> Result<Self, NameError> {
        Self::parse(name)
    }

    fn name(&self) -> &str {
        self.as_str()
    }

    fn client(channel: Channel) -> Self::Client {
        JobsClient::new(channel).max_decoding_message_size(GRPC_MESSAGE_BYTES_MAX)
    }
}

impl Coordinated for ServiceType {
    const KIND: &'static str = "service";
    type Client = ServicesClient<Channel>;

    fn parse(name: &str) -> Result<Self, NameError> {
        Self::parse(name)
    }

    fn name(&self) -> &str {
        self.as_str()
    }

    fn client(channel: Channel) -> Self::Client {
        ServicesClient::new(channel).max_decoding_message_size(SERVICE_LIST_BYTES_MAX)
    }
}

/// The placement of the object's coordinator. The first group or job in a cluster creates all coordinators.
pub(crate) fn coordinator_of<'a, C: Coordinated>(
    node: &'a Node,
    subject: &'a C,
    deadline: Instant,
) -> BoxFuture<'a, Result<Partition, ApiError>> {
    Box::pin(async move {
        if let Some(placed) = subject.coordinator_in(&node.state()) {
            return Ok(placed.clone());
        }
        let command = MetadataCommand::CreateCoordinators {
            replication_factor: node.default_replication_factor(),
        };
        let proposed = match node.propose(&command, deadline).await {
            // Not enough nodes have joined yet.
            Err(error) if error.code == ErrorCode::NotEnoughNodes => {
                let message = format!("the coordinators cannot be created yet: {error}");
                return Err(ApiError::new(ErrorCode::LeaderNotAvailable, message));
            }
            proposed => proposed?,
        };
        node.wait_for_version(proposed.version, deadline).await?;
        let placed = subject.coordinator_in(&node.state()).cloned();
        placed.ok_or_else(|| no_leader(subject))
    })
}

/// The coordinators of which this node has opened a replica.
pub(crate) fn coordinators_here(node: &Node) -> Vec<Coordinator> {
    let state = node.state();
    let here = state.coordinators_on(node.id);
    here.filter_map(|placed| node.raft.coordinator(placed.raft_group))
        .collect()
}

pub(crate) fn no_leader<C: Coordinated>(subject: &C) -> ApiError {
    ApiError::new(
        ErrorCode::LeaderNotAvailable,
        format!(
            "the coordinator of {} has no leader that this node can reach: retry when a majority of \
             its replicas is available",
            subject.described()
        ),
    )
}
