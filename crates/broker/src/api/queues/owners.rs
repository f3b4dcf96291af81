//! Finds the node that delivers a queue, by asking the other nodes. That needs no leader of a coordinator.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1 as internal;
use flotilla_types::{NodeId, WorkName};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::service::QueueService;
use crate::api::subscriptions::work_id;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;

/// All calls of a queue share one search in this time.
pub(super) const SEARCH_INTERVAL: Duration = Duration::from_millis(100);
const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Owners {
    queues: Mutex<HashMap<WorkName, Arc<tokio::sync::Mutex<Search>>>>,
}

#[derive(Default)]
struct Search {
    found: Option<NodeId>,
    ended_at: Option<Instant>,
}

impl Owners {
    /// The other node that has last said that it delivers the queue.
    pub(super) async fn find(&self, node: &Node, queue: &WorkName) -> Option<NodeId> {
        let search = self.search_for(node, queue);
        let mut search = search.lock().await;
        let is_recent = search
            .ended_at
            .is_some_and(|at| at.elapsed() < SEARCH_INTERVAL);
        if search.found.is_none() && !is_recent {
            search.found = timeout(SEARCH_TIMEOUT, ask_peers(node, queue))
                .await
                .unwrap_or(None);
            search.ended_at = Some(Instant::now());
        }
        search.found
    }

    /// The node does not deliver the queue any more.
    pub(super) async fn forget(&self, node: &Node, queue: &WorkName, owner: NodeId) {
        let search = self.search_for(node, queue);
        search.lock().await.found.take_if(|found| *found == owner);
    }

    fn search_for(&self, node: &Node, queue: &WorkName) -> Arc<tokio::sync::Mutex<Search>> {
        let mut queues = self.queues.lock();
        if let Some(search) = queues.get(queue) {
            return Arc::clone(search);
        }
        let state = node.state();
        queues.retain(|name, _| state.work().get(&work_id(name.clone())).is_some());
        Arc::clone(queues.entry(queue.clone()).or_default())
    }
}

async fn ask_peers(node: &Node, queue: &WorkName) -> Option<NodeId> {
    let peers = node.raft.connected_peers().into_iter();
    let asking = peers.map(|peer| async move { (peer, delivers(node, peer, queue).await) });
    let mut asking: FuturesUnordered<_> = asking.collect();
    while let Some((peer, delivers)) = asking.next().await {
        match delivers {
            Ok(true) => return Some(peer),
            Ok(false) => {}
            Err(error) => tracing::debug!(%peer, %queue, %error, "cannot ask a node for a queue"),
        }
    }
    None
}

async fn delivers(node: &Node, peer: NodeId, queue: &WorkName) -> Result<bool, ApiError> {
    let channel = node.peers.channel(peer).await?;
    let queue = queue.to_string();
    let request = Origin::ask_only(
        internal::FindQueueRequest { queue },
        node.peers.cluster(),
        SEARCH_TIMEOUT,
    );
    match call_peer(channel, request).await {
        Ok(response) => Ok(response.into_inner().is_here),
        Err(status) => Err(node.peers.failed_to_read(peer, &status)),
    }
}

impl Call for internal::FindQueueRequest {
    type Service = QueueService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::PeerPort
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for internal::FindQueueRequest {
    async fn handle(self, service: &QueueService, _: Origin) -> Result<Self::Response, ApiError> {
        let queue = WorkName::parse(&self.queue)?;
        let is_here = service.local.sender(&queue).is_some();
        Ok(internal::FindQueueResponse { is_here })
    }
}
