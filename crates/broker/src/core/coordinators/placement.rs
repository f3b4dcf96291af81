//! Finds the coordinator of a consumer group, a job or a service.

use std::fmt::Display;

use flotilla_protocol::ApiError;
use flotilla_raft::Coordinator;
use flotilla_state::metadata::{MetadataCommand, MetadataState, Partition};
use flotilla_types::{ErrorCode, GroupId, JobName, NameError, ServiceType};
use futures::future::BoxFuture;
use tokio::time::Instant;

use crate::core::node::Node;

/// An object that belongs to one coordinator.
pub(crate) trait Coordinated: Display + Send + Sync + 'static {
    fn parse(name: &str) -> Result<Self, NameError>
    where
        Self: Sized;

    /// The kind of the object, for error messages.
    fn kind(&self) -> &'static str;

    fn name(&self) -> &str;

    /// `None` if there are no coordinators yet.
    fn coordinator_in<'a>(&self, metadata: &'a MetadataState) -> Option<&'a Partition> {
        metadata.coordinator_of(self.name())
    }

    /// The object as it is named in error messages.
    fn described(&self) -> String {
        format!("{} {self}", self.kind())
    }
}

impl Coordinated for GroupId {
    fn parse(name: &str) -> Result<Self, NameError> {
        Self::parse(name)
    }

    fn kind(&self) -> &'static str {
        "consumer group"
    }

    fn name(&self) -> &str {
        self.as_str()
    }
}

impl Coordinated for JobName {
    fn parse(name: &str) -> Result<Self, NameError> {
        Self::parse(name)
    }

    fn kind(&self) -> &'static str {
        "job"
    }

    fn name(&self) -> &str {
        self.as_str()
    }
}

impl Coordinated for ServiceType {
    fn parse(name: &str) -> Result<Self, NameError> {
        Self::parse(name)
    }

    fn kind(&self) -> &'static str {
        "service"
    }

    fn name(&self) -> &str {
        self.as_str()
    }
}

/// The placement of the object's coordinator. The first group or job in a cluster creates all coordinators.
pub(crate) fn coordinator_of<'a>(
    node: &'a Node,
    subject: &'a dyn Coordinated,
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

pub(crate) fn no_leader(subject: &dyn Coordinated) -> ApiError {
    ApiError::new(
        ErrorCode::LeaderNotAvailable,
        format!(
            "the coordinator of {} has no leader that this node can reach: retry when a majority of \
             its replicas is available",
            subject.described()
        ),
    )
}
