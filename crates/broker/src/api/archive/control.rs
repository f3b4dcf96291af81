//! The decisions of an operator about the archive.

use flotilla_protocol::{ApiError, ErrorReason, v1};
use flotilla_state::access::Resource;
use flotilla_state::metadata::{ArchiveInfo, ArchiveInfoCommand, ArchiveStanding, MetadataCommand};
use flotilla_types::ErrorCode;
use tokio::time::Instant;
use tonic::Response;

use super::{ArchiveService, TIMEOUT, writer_unavailable};
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;

impl Call for v1::ControlArchiveRequest {
    type Service = ArchiveService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Administrator
    }

    fn audit(&self) -> Audit {
        let change = Change::new("ControlArchive", Resource::Cluster);
        Audit::Entry(change.with("action", self.action().as_str_name()))
    }
}

impl LocalCall for v1::ControlArchiveRequest {
    async fn handle(
        self,
        service: &ArchiveService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let required = node.require_level(ArchiveInfo::LEVEL, "this command").await;
        required.map_err(|error| ApiError::new(ErrorCode::ConfigInvalid, error.message))?;
        let leader = node.metadata.leadership().leader;
        if leader != Some(node.id) {
            let leader = leader
                .filter(|_| origin.may_forward())
                .ok_or_else(writer_unavailable)?;
            let channel = node.peers.channel(leader).await?;
            let response = call_peer(
                channel,
                origin.forward(self, node.peers.cluster(), 2 * TIMEOUT),
            )
            .await;
            return response
                .map(Response::into_inner)
                .map_err(|status| node.peers.failed_to_read(leader, &status));
        }
        match self.action() {
            v1::ArchiveAction::Check if node.archive.is_none() => {
                let error = ApiError::new(
                    ErrorCode::ConfigInvalid,
                    "there is no archive: set archive.url on all nodes",
                );
                return Err(error.with_reason(ErrorReason::ArchiveUnavailable));
            }
            v1::ArchiveAction::Check => service.check_wanted.notify_one(),
            v1::ArchiveAction::Claim => claim(node).await?,
            v1::ArchiveAction::Acknowledge => {
                record(node, ArchiveInfoCommand::SetLoss(None)).await?
            }
            v1::ArchiveAction::Unspecified => return Err(errors::invalid("the action is unknown")),
        }
        Ok(v1::ControlArchiveResponse {})
    }
}

/// Does nothing for a cluster that writes: a claim must not wait for a twin that comes later.
async fn claim(node: &Node) -> Result<(), ApiError> {
    node.catch_up().await?;
    if node.state().archive_info().standing == ArchiveStanding::Writing {
        return Ok(());
    }
    let Some(archive) = &node.archive else {
        return record(
            node,
            ArchiveInfoCommand::SetStanding(ArchiveStanding::Writing),
        )
        .await;
    };
    record(
        node,
        ArchiveInfoCommand::SetStanding(ArchiveStanding::Claiming),
    )
    .await?;
    archive.requests.hurry();
    Ok(())
}

async fn record(node: &Node, command: ArchiveInfoCommand) -> Result<(), ApiError> {
    let deadline = Instant::now() + TIMEOUT;
    let proposed = node
        .propose(&MetadataCommand::ArchiveInfo(command), deadline)
        .await?;
    node.wait_for_version(proposed.version, deadline)
        .await
        .map(drop)
}
