//! Asks all nodes at once, and tells them whether this one can read the archive.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_protocol::internal::v1::{ProbeArchiveRequest, ProbeArchiveResponse};
use flotilla_protocol::{ApiError, WireMessage};
use flotilla_types::NodeId;
use futures::future::join_all;
use tokio::time::timeout;
use tonic::Response;

use super::BackupService;
use crate::core::call::LocalCall;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;

const ASK_TIMEOUT: Duration = Duration::from_secs(3);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// With less free space beside its reserve, a node wants all archived records of tiered topics off its disk.
const SPARE_DISK_BYTES: u64 = 2 << 30;

/// The responses of this node and of all others that respond in time.
pub(super) async fn ask_all<C>(service: &BackupService, call: C) -> BTreeMap<NodeId, C::Response>
where
    C: LocalCall<Service = BackupService, Response: WireMessage> + WireMessage + Copy + Sync,
{
    let node = &service.node;
    let ask = |peer| async move {
        if peer == node.id {
            return call.handle(service, Origin::default()).await;
        }
        let channel = node.peers.channel(peer).await?;
        // This timeout would close the connection, which other calls share. So it is the longer one.
        let request = Origin::ask_only(call, node.peers.cluster(), 2 * ASK_TIMEOUT);
        call_peer(channel, request)
            .await
            .map(Response::into_inner)
            .map_err(|status| node.peers.failed_to_read(peer, &status))
    };
    let nodes = node.raft.responsive_peers().into_iter().chain([node.id]);
    let asked = nodes
        .map(|peer| async move { Some((peer, timeout(ASK_TIMEOUT, ask(peer)).await.ok()?.ok()?)) });
    join_all(asked).await.into_iter().flatten().collect()
}

pub(crate) async fn probe_nodes(service: &BackupService) -> BTreeMap<NodeId, ProbeArchiveResponse> {
    ask_all(service, ProbeArchiveRequest {}).await
}

impl LocalCall for ProbeArchiveRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        Ok(ProbeArchiveResponse {
            problem: read_point(node).await.err(),
            is_short_of_space: !node.raft.has_room_for(SPARE_DISK_BYTES),
        })
    }
}

async fn read_point(node: &Node) -> Result<(), String> {
    let archive = node.archive.as_ref().ok_or("archive.url is not set")?;
    let point = timeout(
        PROBE_TIMEOUT,
        archive.reader.point(node.state().origin(), |_| true),
    )
    .await;
    point
        .map_err(|_| "the store does not respond")?
        .map(drop)
        .map_err(|error| error.to_string())
}
