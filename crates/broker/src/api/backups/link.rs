//! Asks all nodes at once, and tells them whether this one can read the archive.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_archive::points;
use flotilla_protocol::internal::v1::{
    DescribeActivityRequest, DescribeActivityResponse, ProbeArchiveRequest, ProbeArchiveResponse,
    SavePointRequest, SavePointResponse,
};
use flotilla_protocol::{ApiError, WireMessage};
use flotilla_raft::Coordinator;
use flotilla_types::NodeId;
use futures::future::join_all;
use tokio::time::{Instant, timeout};
use tonic::Response;

use super::BackupService;
use crate::core::archive::{NodeArchive, owner_of};
use crate::core::call::LocalCall;
use crate::core::coordinators::coordinators_here;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;
use crate::core::takeover::protection_of;

const ASK_TIMEOUT: Duration = Duration::from_secs(3);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const SAVE_TIMEOUT: Duration = Duration::from_secs(30);
/// A node reads a point after this many intervals.
const PROOF_INTERVALS: u32 = 6;
const SILENT: &str = "the store does not respond";
/// With less free space beside its reserve, a node wants all archived records of tiered topics off its disk.
const SPARE_DISK_BYTES: u64 = 2 << 30;

/// The responses of this node and of all others that respond in time.
pub(super) async fn ask_all<C>(service: &BackupService, call: C) -> BTreeMap<NodeId, C::Response>
where
    C: LocalCall<Service = BackupService, Response: WireMessage> + WireMessage + Clone + Sync,
{
    let node = &service.node;
    let call = &call;
    let ask = |peer| async move {
        let call = call.clone();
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

/// Asks all nodes whether they can read the archive.
pub(crate) async fn probe_nodes(
    service: &BackupService,
    request: ProbeArchiveRequest,
) -> BTreeMap<NodeId, ProbeArchiveResponse> {
    ask_all(service, request).await
}

/// Asks all nodes what still runs under the metadata of this one.
pub(crate) async fn describe_activity(service: &BackupService) -> Vec<DescribeActivityResponse> {
    let metadata_version = service.node.state().version();
    let responses = ask_all(service, DescribeActivityRequest { metadata_version }).await;
    responses.into_values().collect()
}

impl LocalCall for DescribeActivityRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        node.wait_for_version(self.metadata_version, Instant::now() + PROBE_TIMEOUT)
            .await?;
        let has_unfinished = |coordinator: &Coordinator| {
            coordinator.leadership().leader == Some(node.id)
                && coordinator.look(|state| state.transactions().unfinished().next().is_some())
        };
        Ok(DescribeActivityResponse {
            runs_workers: node.runs_workers.load(Ordering::Relaxed),
            has_unfinished_transactions: coordinators_here(node).iter().any(has_unfinished),
            is_stopping: node
                .archive
                .as_ref()
                .is_some_and(|archive| archive.last_stop.is_stopping.load(Ordering::Relaxed)),
        })
    }
}

impl LocalCall for ProbeArchiveRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let mut response = ProbeArchiveResponse {
            is_short_of_space: !node.raft.has_room_for(SPARE_DISK_BYTES),
            ..ProbeArchiveResponse::default()
        };
        let Some((archive, config)) = node.archive.as_ref().zip(node.config.archive.as_ref())
        else {
            response.problem = Some("archive.url is not set".to_owned());
            return Ok(response);
        };
        response.retention_ms = config.retention.as_millis() as u64;
        if self.point_number == 0 {
            response.problem = read_any_point(node, archive).await.err();
        } else {
            let valid_for = PROOF_INTERVALS * config.interval;
            response.problem = prove(archive, &self, valid_for).await;
            response.damage = archive.take_damage();
        }
        if self.metadata.is_some() {
            *archive.followed_metadata.lock() = self.metadata;
            response.protection = Some(protection_of(&node.config));
            response.takeover_problems = node.takeover.conditions().await;
        }
        Ok(response)
    }
}

impl LocalCall for SavePointRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        let Some(archive) = &service.node.archive else {
            return Ok(SavePointResponse::default());
        };
        let round = timeout(SAVE_TIMEOUT, archive.requests.next_round()).await;
        Ok(round.unwrap_or_default())
    }
}

/// Reads the point that the writer has named, unless this node has just read one. Returns the problem.
async fn prove(
    archive: &NodeArchive,
    request: &ProbeArchiveRequest,
    valid_for: Duration,
) -> Option<String> {
    let last = archive.proof.lock().clone();
    if last.is_some_and(|(at, problem)| problem.is_none() && at.elapsed() < valid_for) {
        return None;
    }
    let point = points::exists(&archive.store, request.point_number, request.point_id);
    let problem = match timeout(PROBE_TIMEOUT, point).await {
        Ok(Ok(true)) => None,
        Ok(Ok(false)) => Some(
            "it does not find the last point: all nodes must reach the same bucket or directory"
                .to_owned(),
        ),
        Ok(Err(error)) => Some(error.to_string()),
        Err(_) => Some(SILENT.to_owned()),
    };
    *archive.proof.lock() = Some((Instant::now(), problem.clone()));
    problem
}

async fn read_any_point(node: &Node, archive: &NodeArchive) -> Result<(), String> {
    let last = archive.proof.lock().clone();
    if let Some((_, Some(problem))) = last {
        return Err(problem);
    }
    let owner = owner_of(&node.state());
    let point = timeout(PROBE_TIMEOUT, archive.reader.point(&owner, |_| true)).await;
    point
        .map_err(|_| SILENT)?
        .map(drop)
        .map_err(|error| error.to_string())
}
