//! Collects what the nodes know about themselves.

use std::time::Duration;

use flotilla_protocol::v1;
use flotilla_types::NodeId;
use futures::future::join_all;

use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;

/// Less than the time in which a client tries another node.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// Describes this node, with its metrics if the argument is true. The broker adds the id and the clock. It must not block.
pub type NodeReporter = Box<dyn Fn(bool) -> v1::NodeReport + Send + Sync>;

pub(super) async fn describe(
    node: &Node,
    reporter: Option<&NodeReporter>,
    request: v1::DescribeNodesRequest,
    origin: &Origin,
) -> Vec<v1::NodeReport> {
    let peers = if origin.local_only() {
        Vec::new()
    } else {
        node.raft.connected_peers().into_iter().collect()
    };
    let others = join_all(peers.into_iter().map(|peer| ask(node, peer, request)));
    let own = async {
        let reporter = reporter?;
        let takeover = node.takeover.conditions().await;
        let mut own = reporter(request.with_metrics);
        own.node_id = node.id.get();
        own.clock_ms = node.own_time().as_millis();
        own.conditions.extend(takeover);
        // The setting only names a file. The id, which is no secret, shows whether the nodes have the same key in it.
        if let Some(auth) = &node.config.auth
            && let Some(key) = &auth.bootstrap_key
        {
            own.settings
                .insert("bootstrap_key_id".to_owned(), key.id().to_string());
        }
        Some(own)
    };
    let (others, own) = tokio::join!(others, own);
    let mut reports: Vec<_> = others.into_iter().flatten().chain(own).collect();
    reports.sort_by_key(|report| report.node_id);
    reports
}

async fn ask(
    node: &Node,
    peer: NodeId,
    request: v1::DescribeNodesRequest,
) -> Option<v1::NodeReport> {
    let channel = node.peers.channel(peer).await.ok()?;
    let asked_at = node.own_time().as_millis();
    let request = Origin::ask_only(request, node.peers.cluster(), node.raft.extend(ASK_TIMEOUT));
    let response = call_peer(channel, request).await;
    let mut report = response
        .map_err(|status| node.peers.failed_to_read(peer, &status))
        .ok()?
        .into_inner()
        .nodes
        .pop()?;
    let nearest = report
        .clock_ms
        .min(node.own_time().as_millis())
        .max(asked_at);
    report.clock_ahead_ms = report.clock_ms.saturating_sub(nearest);
    Some(report)
}
