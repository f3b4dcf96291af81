//! Saves a last recovery point when a node stops, and the other nodes cannot write one without it.
//!
//! Each node marks itself as stopping before it asks the others. So of several that stop together, at least one finds that it is the
//! last one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1::{
    CloseForStopRequest, CloseForStopResponse, DescribeActivityRequest, SavePointResponse,
};
use flotilla_state::metadata::ArchiveStanding;
use flotilla_types::NodeId;
use tokio::time::{sleep, timeout};

use super::BackupService;
use super::link::ask_all;
use crate::core::archive::LastStop;
use crate::core::call::LocalCall;
use crate::core::metadata::saving::save_point;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// If a partition has no leader, a point takes more than 5 s.
const SAVE_TIMEOUT: Duration = Duration::from_secs(10);
/// A node accepts records again after this time, even if the stopping one is still connected.
const CLOSURE_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, thiserror::Error)]
enum SaveError {
    #[error("no new point can be written")]
    NoPoint,
    #[error("it lacks {0}")]
    Incomplete(String),
    #[error("node {0} may still accept records")]
    NotClosed(NodeId),
}

/// Returns at once if a majority goes on, or if the cluster writes no points.
pub(crate) async fn save_last_point(service: &BackupService) {
    let node = &service.node;
    let Some(archive) = &node.archive else {
        return;
    };
    let state = node.state();
    let writes_points = !node.is_standby()
        && state.standing().finishes_writes()
        && state.standing() != ArchiveStanding::Contested;
    if !writes_points {
        return;
    }
    let saved_by_another = archive.last_stop.saved.notified();
    let mut staying = ask_all(service, DescribeActivityRequest::default()).await;
    staying.retain(|_, activity| !activity.is_stopping);
    if is_majority(node, &staying.into_keys().collect()) {
        return;
    }
    tokio::select! {
        biased;
        () = saved_by_another => tracing::info!("another node has ended the wait for the last recovery point, and logs the result"),
        () = until_majority_is_gone(node) => {
            tracing::warn!("this node saves no last recovery point, because no majority of the nodes runs");
        }
        saved = timeout(SAVE_TIMEOUT, close_and_save(service)) => match saved.unwrap_or(Err(SaveError::NoPoint)) {
            Ok(()) => tracing::info!("the last recovery point is saved"),
            Err(error) => tracing::error!(
                %error,
                "the last recovery point may lack acknowledged records: keep the disks, start all nodes, and see `flotilla archive status`"
            ),
        },
    }
}

async fn close_and_save(service: &BackupService) -> Result<(), SaveError> {
    let node = &service.node;
    let request = |is_saved| CloseForStopRequest {
        node_id: node.id.get(),
        is_saved,
    };
    let closed = ask_all(service, request(false)).await;
    let open = node
        .live_nodes()
        .into_iter()
        .find(|id| !closed.contains_key(id));
    let missing = loop {
        // Nodes that stop pass their leaderships on.
        let leadership = node.metadata.leadership();
        let round = tokio::select! {
            round = save_point(node, SAVE_TIMEOUT) => round,
            _ = node.metadata.wait_leadership(|now| *now != leadership) => SavePointResponse::default(),
        };
        if round.is_saved {
            break round.missing;
        }
        // The archive has never accepted this cluster.
        if node.state().archive_info().writers.is_empty() {
            return Err(SaveError::NoPoint);
        }
        sleep(RETRY_DELAY).await;
    };
    ask_all(service, request(true)).await;
    match (missing, open) {
        (Some(part), _) => Err(SaveError::Incomplete(part)),
        (None, Some(id)) => Err(SaveError::NotClosed(id)),
        (None, None) => Ok(()),
    }
}

async fn until_majority_is_gone(node: &Node) {
    while is_majority(node, &node.live_nodes()) {
        sleep(POLL_INTERVAL).await;
    }
}

fn is_majority(node: &Node, nodes: &BTreeSet<NodeId>) -> bool {
    let voters = node.metadata.voters();
    2 * voters.iter().filter(|voter| nodes.contains(voter)).count() > voters.len()
}

impl LocalCall for CloseForStopRequest {
    async fn handle(self, service: &BackupService, _: Origin) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let caller = NodeId::new(self.node_id);
        match &node.archive {
            Some(archive) if !self.is_saved => {
                if archive.last_stop.close_for(caller) {
                    let reopening = reopen_after_stop(Arc::clone(node), caller);
                    node.spawn_loop(node.stop.clone().run_until_cancelled_owned(reopening));
                }
                sleep(LastStop::GRACE).await;
            }
            Some(archive) if caller != node.id => archive.last_stop.saved.notify_waiters(),
            Some(_) | None => {}
        }
        Ok(CloseForStopResponse {})
    }
}

async fn reopen_after_stop(node: Arc<Node>, stopping: NodeId) {
    let stopped = async {
        while node.live_nodes().contains(&stopping) {
            sleep(POLL_INTERVAL).await;
        }
    };
    let _ = timeout(CLOSURE_TIMEOUT, stopped).await;
    if let Some(archive) = &node.archive {
        archive.last_stop.reopen_for(stopping);
    }
}
