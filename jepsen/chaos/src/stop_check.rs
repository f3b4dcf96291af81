//! Asks the cluster before a node is stopped, as the documentation tells operators to.

use std::time::Duration;

use anyhow::bail;
use flotilla_chaos_cluster::NodeId;
use flotilla_client::{Admin, Client, ClientConfig};
use tokio::time::{sleep, timeout};

/// How long a rolling restart among other faults waits for one node.
pub(crate) const STOP_CHECK_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Waits until the node can be stopped. Returns false if that takes longer than `limit`.
pub(crate) async fn wait_until_stoppable(
    addresses: &[String],
    node: NodeId,
    limit: Duration,
) -> anyhow::Result<bool> {
    let admin = Client::unconnected(ClientConfig::new(addresses.iter().cloned()))?.admin();
    let node = flotilla_client::NodeId::new(node.get());
    let waiting = async {
        while !admin
            .check_stop(node)
            .await
            .is_ok_and(|check| check.allowing_unreplicated().can_stop())
        {
            sleep(POLL_INTERVAL).await;
        }
    };
    Ok(timeout(limit, Box::pin(waiting)).await.is_ok())
}

/// Fails with the reason unless any one of these nodes can be stopped now.
pub(crate) async fn require_redundancy(admin: &Admin, nodes: &[NodeId]) -> anyhow::Result<()> {
    for node in nodes {
        let id = flotilla_client::NodeId::new(node.get());
        let check = Box::pin(admin.check_stop(id)).await?;
        if let Some(obstacle) = check.obstacles.first() {
            let (reason, groups) = (&obstacle.reason, obstacle.groups.join(", "));
            bail!("{} cannot be stopped: {reason}: {groups}", node.name());
        }
    }
    Ok(())
}
