//! All nodes of a zone are killed. The other zones must lead every group, and accept writes.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, ensure};
use flotilla_chaos_cluster::NodeId;
use flotilla_client::{Admin, Offset, PartitionIndex, PartitionLeader};
use tokio::time::{Instant, sleep};

use super::operator::admin;
use super::restart::{kill, wait_for_redundancy};
use super::site::{Site, names};
use super::{POLL_INTERVAL, addresses};
use crate::fault::FaultKind;
use crate::workload::Workload;

/// Timeout for the other zones to take over.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(15);

/// The high watermark of each partition of the steady workload, which receives records all the time.
type Ends = BTreeMap<PartitionIndex, Offset>;

/// Returns the nodes that are down, and a description.
pub(super) async fn inject(site: &mut Site) -> anyhow::Result<(Vec<NodeId>, String)> {
    wait_for_redundancy(site).await?;
    // Neighbouring seats are in different zones.
    let seat = site.count_of(FaultKind::ZoneLost) % site.seats.len();
    let zone = site.cluster.zone_of(site.damageable(seat)?);
    let admin = admin(&addresses(site)?.client)?;
    kill(site, &zone)?;
    let (what, killed_at) = (format!("killed {}", names(&zone)), Instant::now());
    let mut first_ends = None;
    let what = loop {
        match require_takeover(&admin, &zone, &mut first_ends).await {
            Ok(()) => break format!("{what}; others led after {:.1?}", killed_at.elapsed()),
            Err(_) if killed_at.elapsed() < TAKEOVER_TIMEOUT => sleep(POLL_INTERVAL).await,
            Err(error) => {
                let breach = format!("{what}, one zone, and {TAKEOVER_TIMEOUT:?} later {error:#}");
                site.breaches.push(breach);
                break what;
            }
        }
    };
    Ok((zone, what))
}

/// Fails unless nodes outside of `zone` lead all groups, and the steady workload has got beyond `first_ends`. These are set
/// when all groups have such a leader for the first time.
async fn require_takeover(
    admin: &Admin,
    zone: &[NodeId],
    first_ends: &mut Option<Ends>,
) -> anyhow::Result<()> {
    let cluster = admin.describe_cluster().await?;
    let is_led = |leader: Option<PartitionLeader>| {
        leader.is_some_and(|leader| zone.iter().all(|id| id.get() != leader.node.get()))
    };
    ensure!(
        is_led(cluster.metadata_leader),
        "the metadata has no leader"
    );
    let mut ends = Ends::new();
    for partition in &cluster.partitions {
        let name = format!("{}/{}", partition.topic, partition.index);
        ensure!(is_led(partition.leader), "{name} has no leader");
        if partition.topic.as_str() == Workload::Steady.name() {
            let end = partition.high_watermark;
            let end = end.with_context(|| format!("the leader of {name} does not respond"))?;
            ends.insert(partition.index, end);
        }
    }
    for (index, first) in first_ends.get_or_insert_with(|| ends.clone()).iter() {
        let name = Workload::Steady.name();
        ensure!(
            ends.get(index) > Some(first),
            "{name}/{index} accepts no records"
        );
    }
    Ok(())
}
