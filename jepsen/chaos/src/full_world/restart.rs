//! The steps of faults that stop many nodes and start them in a chosen order.

use std::time::Duration;

use flotilla_chaos_cluster::{NodeId, Status};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::time::{Instant, sleep};

use super::operator::admin;
use super::site::Site;
use super::{POLL_INTERVAL, addresses};
use crate::exit_log::last_errors;
use crate::stop_check::{STOP_CHECK_TIMEOUT, require_redundancy};

/// Maximum delay between two starts. It is longer than the time for which empty nodes wait before they form a cluster.
const START_DELAY_MAX: Duration = Duration::from_secs(4);

/// Waits until all replicas are complete. A node that has just been started may still lack records.
pub(super) async fn wait_for_redundancy(site: &Site) -> anyhow::Result<()> {
    let admin = admin(&addresses(site)?.client)?;
    let deadline = Instant::now() + STOP_CHECK_TIMEOUT;
    loop {
        match require_redundancy(&admin, &site.seats).await {
            Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            outcome => return outcome,
        }
    }
}

/// Kills the nodes. It is a breach if one has already ended by itself, which could not be seen afterwards.
pub(super) fn kill(site: &mut Site, nodes: &[NodeId]) -> anyhow::Result<()> {
    for id in nodes {
        let may_end = site.tainted == Some(*id) || site.substitute_of_removed(*id).is_some();
        let node = site.cluster.node_mut(*id)?;
        if let Status::Ended(status) = node.status()
            && !may_end
        {
            let errors = last_errors(&node.log());
            let breach = format!("{} ended by itself: {status}: {errors}", id.name());
            site.breaches.push(breach);
        }
        node.kill();
    }
    Ok(())
}

/// Starts the nodes in this order, with random delays between them. Half of the starts follow at once.
pub(super) async fn start_in_order(
    site: &mut Site,
    nodes: &[NodeId],
    rng: &mut StdRng,
) -> anyhow::Result<()> {
    for (index, id) in nodes.iter().enumerate() {
        if index > 0 && rng.random() {
            sleep(START_DELAY_MAX.mul_f64(rng.random())).await;
        }
        site.cluster.start_node(*id)?;
    }
    Ok(())
}

/// The nodes of the cluster other than these.
pub(super) fn all_but(site: &Site, nodes: &[NodeId]) -> Vec<NodeId> {
    let mut others = site.cluster.ids();
    others.retain(|id| !nodes.contains(id));
    others
}
