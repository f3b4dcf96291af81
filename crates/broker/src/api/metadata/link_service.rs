//! The internal service for requests of other nodes to the leader of the metadata group.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1::propose_response::Outcome;
use flotilla_protocol::internal::v1::{
    AccessChanged, CoordinatorsCreated, DoneTogether, FormatLevelRaised, GetVersionRequest,
    GetVersionResponse, KeyAdded, KeyRemoved, MoveFinished, NodeRegistered, NotMoving,
    PlacementChanged, ProducerIds, ProposeRequest, ProposeResponse, WorkChanged,
};
use flotilla_state::metadata::MetadataCommand;
use flotilla_types::{ErrorCode, FoundingId};
use tokio::time::Instant;

use crate::core::call::{Access, ApiService, Audit, Call, Local, LocalCall};
use crate::core::metadata::Accepted;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// The calling node has its own, shorter timeout. This one ends requests whose caller has gone.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The same as the timeout of the calling node.
const VERSION_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct MetadataLinkService {
    node: Arc<Node>,
}

impl MetadataLinkService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }

    /// A node that is shutting down must not respond as leader of the metadata group.
    fn refuse_when_stopping(&self) -> Result<(), ApiError> {
        if self.node.stop.is_cancelled() {
            let message = "the leader of the metadata group is shutting down: retry the request";
            return Err(ApiError::new(ErrorCode::LeaderNotAvailable, message));
        }
        Ok(())
    }

    fn check_cluster(&self, cluster_id: &[u8]) -> Result<(), ApiError> {
        let ours = self.node.peers.cluster().id;
        if cluster_id == ours.to_bytes() {
            return Ok(());
        }
        Err(ApiError::new(
            ErrorCode::ClusterMismatch,
            format!("this node belongs to cluster {ours}, but the caller belongs to another one"),
        ))
    }
}

impl ApiService for MetadataLinkService {
    const SERVES_UNREGISTERED: bool = true;

    fn node(&self) -> &Node {
        &self.node
    }
}

impl Call for ProposeRequest {
    type Service = MetadataLinkService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::PeerPort
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for ProposeRequest {
    async fn handle(
        self,
        service: &MetadataLinkService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.check_cluster(&self.cluster_id)?;
        service.refuse_when_stopping()?;
        let command = MetadataCommand::decode(&self.command).map_err(|error| {
            let message = format!("{error}: check that the nodes run compatible releases");
            ApiError::new(ErrorCode::InvalidArgument, message)
        })?;
        let deadline = Instant::now() + PROPOSE_TIMEOUT;
        // A node that is joining does not know the leader.
        let proposed = if origin.is_node() {
            service.node.propose_here(&command, deadline).await?
        } else {
            service.node.propose(&command, deadline).await?
        };
        let outcome = match proposed.accepted {
            Accepted::NodeRegistered => Outcome::NodeRegistered(NodeRegistered {}),
            Accepted::Topic(id) => Outcome::TopicId(id.get()),
            Accepted::ProducerIds(ids) => Outcome::ProducerIds(ProducerIds {
                first: ids.start.get(),
                count: ids.end.get() - ids.start.get(),
            }),
            Accepted::Coordinators => Outcome::CoordinatorsCreated(CoordinatorsCreated {}),
            Accepted::Schema { version } => Outcome::SchemaVersion(version),
            Accepted::Together => Outcome::DoneTogether(DoneTogether {}),
            Accepted::Placement => Outcome::PlacementChanged(PlacementChanged {}),
            Accepted::MoveFinished => Outcome::MoveFinished(MoveFinished {}),
            Accepted::NotMoving => Outcome::NotMoving(NotMoving {}),
            Accepted::Access { granted, revoked } => {
                Outcome::AccessChanged(AccessChanged { granted, revoked })
            }
            Accepted::KeyAdded => Outcome::KeyAdded(KeyAdded {}),
            Accepted::KeyRemoved => Outcome::KeyRemoved(KeyRemoved {}),
            Accepted::Work { version } => Outcome::WorkChanged(WorkChanged { version }),
            Accepted::FormatLevelRaised => Outcome::FormatLevelRaised(FormatLevelRaised {}),
        };
        Ok(ProposeResponse {
            version: proposed.version,
            outcome: Some(outcome),
            founding: proposed.founding.map(FoundingId::get),
        })
    }
}

impl Call for GetVersionRequest {
    type Service = MetadataLinkService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::PeerPort
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for GetVersionRequest {
    async fn handle(
        self,
        service: &MetadataLinkService,
        _: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.refuse_when_stopping()?;
        let leadership = service.node.metadata.leadership();
        if leadership.leader != Some(service.node.id) {
            let message = "this node does not lead the metadata group: ask the leader";
            return Err(ApiError::new(ErrorCode::NotLeader, message));
        }
        let deadline = Instant::now() + VERSION_TIMEOUT;
        let version = service.node.settled_version(deadline).await?;
        Ok(GetVersionResponse { version })
    }
}
