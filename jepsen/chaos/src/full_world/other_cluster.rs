//! All nodes but one start with empty disks, and may form another cluster with the same name. The two clusters must share
//! nothing.
//!
//! ```text
//!   survivor   killed ──────────────────────────────── starts, is refused ─────────────────────────────────
//!   others     killed, disks set aside ── start, form a cluster, get topics ── killed, disks return ── start
//! ```
//!
//! The clients of the run reach only the survivor, so their history remains that of one cluster. The disks of one zone do not
//! return. The old cluster therefore needs the data of the survivor, and the final reads find any change to it. Every second
//! fault starts the survivor at any time among the others, which then may not form a cluster.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use flotilla_chaos_cluster::NodeId;
use flotilla_client::{
    Client, ClientConfig, ConsumerRecord, NewTopic, PartitionIndex, ProducerRecord, Publication,
    Routing, TopicName,
};
use flotilla_proxy::{Condition, Plan};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use tokio::time::{Instant, sleep};

use super::left_behind::INTERNAL_PREFIX;
use super::lost_disks::wipe;
use super::restart::{all_but, kill, start_in_order, wait_for_redundancy};
use super::site::{Site, figure, figures, names};
use super::{POLL_INTERVAL, addresses};
use crate::fault::{FaultKind, REPLICAS};
use crate::final_phase::read_each;

/// Time for which the old cluster receives records first, so that it has some even at the beginning of a run.
const HEAD_START: Duration = Duration::from_secs(2);
/// Time for empty nodes to form a cluster.
const FORMING_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for the survivor to report the other cluster.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(10);
/// The topics of the other cluster: one from before it has met the survivor, and one from after that.
const TOPICS: [&str; 2] = ["other-cluster-early", "other-cluster-late"];
/// Raft groups are numbered alike in both clusters, so these partitions have the numbers of partitions with old records.
const PARTITIONS: u32 = 4;
const REFUSED_PEERS: &str = "flotilla_node_conditions{kind=\"peer-refused\"}";
/// The name of the clients in the network.
const CLIENT: &str = "client";

/// Returns the nodes that are still down, and a description.
pub(super) async fn inject(
    site: &mut Site,
    seat: usize,
    rng: &mut StdRng,
) -> anyhow::Result<(Vec<NodeId>, String)> {
    wait_for_redundancy(site).await?;
    let lost = site.cluster.zone_of(site.damageable(seat)?);
    let survivor = *all_but(site, &lost)
        .choose(rng)
        .context("all nodes are in one zone")?;
    let empty = all_but(site, &[survivor]);
    sleep(HEAD_START).await;
    kill(site, &site.cluster.ids())?;
    for id in &empty {
        let (data, aside) = directories(site, *id)?;
        fs::rename(data, aside)?;
        let reset = Plan::both(Condition::Reset);
        site.cluster.network().set_plan(CLIENT, &id.name(), reset)?;
    }

    let outcome = Box::pin(run_side_by_side(site, survivor, &empty, rng)).await;
    let outcome = outcome.unwrap_or_else(|error| {
        site.breaches
            .push(format!("clusters are not kept apart: {error:#}"));
        "were not kept apart from it"
    });

    kill(site, &empty)?;
    for id in &empty {
        let (data, aside) = directories(site, *id)?;
        // A node that was killed at once has not created it.
        if data.exists() {
            fs::remove_dir_all(&data)?;
        }
        fs::rename(aside, data)?;
    }
    wipe(site, &lost).await?;
    site.heal_links()?;
    let mut order = empty.clone();
    order.shuffle(rng);
    start_in_order(site, &order, rng).await?;
    if let Err(error) = require_old_topics(site).await {
        site.breaches
            .push(format!("the old cluster has not returned: {error:#}"));
    }
    let (survivor, empty, lost) = (survivor.name(), names(&empty), names(&lost));
    let what = format!("only {survivor} had its disk; {empty} {outcome}; {lost} stayed empty");
    Ok((Vec::new(), what))
}

/// The data directory of a node, and the place where it is set aside.
fn directories(site: &Site, id: NodeId) -> anyhow::Result<(PathBuf, PathBuf)> {
    let data = site.cluster.node(id)?.data_directory();
    let aside = data.with_extension("aside");
    Ok((data, aside))
}

/// Starts all nodes, and checks that the survivor stays apart. Returns what the empty nodes did.
async fn run_side_by_side(
    site: &mut Site,
    survivor: NodeId,
    empty: &[NodeId],
    rng: &mut StdRng,
) -> anyhow::Result<&'static str> {
    let is_survivor_last = site.count_of(FaultKind::MajorityWiped).is_multiple_of(2);
    let mut order = site.cluster.ids();
    order.retain(|id| !is_survivor_last || *id != survivor);
    order.shuffle(rng);
    start_in_order(site, &order, rng).await?;
    let other = wait_for_cluster(site, empty).await?;
    if let Some(other) = &other {
        other.create_topic(TOPICS[0]).await?;
    }
    if is_survivor_last {
        site.cluster.start_node(survivor)?;
    }
    let mut refusal = Ok(());
    if let Some(other) = &other {
        refusal = wait_for_refusal(site, survivor).await;
        other.create_topic(TOPICS[1]).await?;
        other.require_own_data(survivor).await?;
    }
    let ready = site.cluster.wait_ready(survivor, Duration::ZERO).await;
    ensure!(
        ready.is_err(),
        "{} is ready without a majority of its own cluster",
        survivor.name()
    );
    refusal?;
    Ok(other.map_or("waited for a majority", |_| "formed another cluster"))
}

/// `None` if the nodes form no cluster, because they have met the survivor or are not a majority of the founders.
async fn wait_for_cluster(site: &Site, nodes: &[NodeId]) -> anyhow::Result<Option<OtherCluster>> {
    let deadline = Instant::now() + FORMING_TIMEOUT;
    while Instant::now() < deadline {
        for id in nodes {
            let node = site.cluster.node(*id)?;
            if node.wait_ready(Duration::ZERO).await.is_ok() {
                let config = ClientConfig {
                    // The advertised addresses are those of the proxy, which refuses clients.
                    routing: Routing::ThroughBootstrap,
                    ..ClientConfig::new([node.ports().client.to_string()])
                };
                let client = Client::unconnected(config)?.with_confirmed_reads();
                return Ok(Some(OtherCluster { client }));
            }
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(None)
}

async fn wait_for_refusal(site: &Site, survivor: NodeId) -> anyhow::Result<()> {
    let http = site.cluster.node(survivor)?.ports().http.to_string();
    let deadline = Instant::now() + REFUSAL_TIMEOUT;
    while Instant::now() < deadline {
        if figure(&figures(&http).await.unwrap_or_default(), REFUSED_PEERS) > 0.0 {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
    bail!("{} does not report the other cluster", survivor.name())
}

/// Fails unless the cluster responds, and has no topic of the other one.
async fn require_old_topics(site: &Site) -> anyhow::Result<()> {
    let client = Client::unconnected(ClientConfig::new(addresses(site)?.client))?;
    for topic in client.with_confirmed_reads().admin().list_topics().await? {
        let name = topic.name.as_str();
        ensure!(!TOPICS.contains(&name), "it has the topic {name}");
    }
    Ok(())
}

/// The cluster that the empty nodes have formed.
struct OtherCluster {
    client: Client,
}

impl OtherCluster {
    /// Creates a topic on as many nodes as possible. Each partition gets one record, whose value is its name.
    async fn create_topic(&self, name: &str) -> anyhow::Result<()> {
        let (admin, name) = (self.client.admin(), TopicName::parse(name)?);
        let node_count = admin.describe_cluster().await?.nodes.len();
        let topic = NewTopic::new(name.clone()).partitions(PARTITIONS);
        let topic = topic.replication_factor(node_count.min(REPLICAS) as u32);
        let created = admin.create_topic(topic).await;
        created.with_context(|| format!("the new cluster cannot create {name}"))?;
        for index in (0..PARTITIONS).map(PartitionIndex::new) {
            let record = ProducerRecord::new(name.clone(), format!("{name}/{index}"));
            let publication = Publication::new(record.partition(index));
            let published = self.client.publish_one(publication).await;
            published.with_context(|| format!("the new cluster cannot write to {name}/{index}"))?;
        }
        Ok(())
    }

    /// Fails unless the cluster has exactly its own topics and records, and is not connected to the survivor.
    async fn require_own_data(&self, survivor: NodeId) -> anyhow::Result<()> {
        let admin = self.client.admin();
        for topic in admin.list_topics().await? {
            let name = topic.name.as_str();
            let is_own = TOPICS.contains(&name) || name.starts_with(INTERNAL_PREFIX);
            ensure!(is_own, "the new cluster has the topic {name}");
        }
        for name in TOPICS {
            let topic = TopicName::parse(name)?;
            for index in (0..PARTITIONS).map(PartitionIndex::new) {
                let name = format!("{name}/{index}");
                let mut values = Vec::new();
                let keep = |record: &ConsumerRecord| values.push(record.value.clone());
                let read = read_each(&self.client, &topic, index, None, keep).await;
                read.with_context(|| format!("the new cluster cannot read {name}"))?;
                let (count, own) = (values.len(), Some(name.clone().into()));
                ensure!(
                    values == [own],
                    "{name} has {count} records instead of its own one"
                );
            }
        }
        let id = flotilla_client::NodeId::new(survivor.get());
        let is_member = admin.describe_cluster().await?.is_alive(id);
        ensure!(
            !is_member,
            "{} is a node of the new cluster",
            survivor.name()
        );
        Ok(())
    }
}
