//! Faults that leave every node running and a majority connected. All partitions must accept writes while such a fault lasts.

use std::num::NonZeroU64;
use std::time::Duration;

use flotilla_chaos_cluster::{Cluster, NodeId, Speed};
use flotilla_client::{
    Client, ClientConfig, ErrorCode, NewTopic, PartitionIndex, ProducerConfig, ProducerRecord,
    TopicName,
};
use flotilla_proxy::{Condition, Plan};
use futures::future::try_join_all;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::restart::wait_for_redundancy;
use super::site::Site;
use super::{READY_TIMEOUT, addresses};
use crate::fault::FaultKind;

const TOPIC: &str = "partial-failures";
const PARTITIONS: u32 = 6;
/// Larger than a packet.
const VALUE_BYTES: usize = 4_000;
const PACKET_BYTES_MAX: usize = 1_500;
const DELAY: Duration = Duration::from_secs(2);
/// With this number of writes per second, a sync takes about a second.
const SLOW_SYNC: Speed = Speed::WritesPerSecond(NonZeroU64::new(4).expect("four is not zero"));
const STARVED_PERCENT: u32 = 5;
/// The writes begin when the leases from before the fault have ended.
const SETTLING_TIME: Duration = Duration::from_secs(2);
/// Maximum time from the beginning of the fault until all partitions have accepted a write.
const AVAILABLE_WITHIN: Duration = Duration::from_secs(30);
/// The same if replicas are incomplete. A node may then be in the middle of its start, which has a limit of its own.
const AVAILABLE_IN_RECOVERY_WITHIN: Duration = AVAILABLE_WITHIN.saturating_add(READY_TIMEOUT);
/// Replicas that are complete within this time are not recovering: the topic is new, or a follower lags for a moment.
const COMPLETE_WITHIN: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
enum Impairment {
    ClosedPort,
    LargePacketsLost,
    SlowNode,
    StarvedNode,
    SlowNetwork,
    SlowDisks,
    StalledOutput,
    StarvedCluster,
}

const IMPAIRMENTS: [Impairment; 8] = [
    Impairment::ClosedPort,
    Impairment::LargePacketsLost,
    Impairment::SlowNode,
    Impairment::StarvedNode,
    Impairment::SlowNetwork,
    Impairment::SlowDisks,
    Impairment::StalledOutput,
    Impairment::StarvedCluster,
];

/// Applies the next impairment, checks the partitions, and ends it.
pub(super) async fn inject(
    site: &mut Site,
    leader: NodeId,
) -> anyhow::Result<(Vec<NodeId>, String)> {
    let first = site.seed as usize % IMPAIRMENTS.len();
    let impairment =
        IMPAIRMENTS[(first + site.count_of(FaultKind::PartialFailure)) % IMPAIRMENTS.len()];
    let client = Client::unconnected(ClientConfig::new(addresses(site)?.client))?;
    let topic = TopicName::parse(TOPIC)?;
    let new = NewTopic::new(topic.clone()).partitions(PARTITIONS);
    match client.admin().create_topic(new).await {
        Err(error) if error.code() != ErrorCode::TopicExists => return Err(error.into()),
        _ => {}
    }
    let (replicas, limit) = match timeout(COMPLETE_WITHIN, wait_for_redundancy(site)).await {
        Ok(Ok(())) => ("complete", AVAILABLE_WITHIN),
        Ok(Err(error)) => return Err(error),
        Err(_) => ("incomplete", AVAILABLE_IN_RECOVERY_WITHIN),
    };
    let applied = impair(site, impairment, leader).await;
    let begun_at = Instant::now();
    let written = match &applied {
        Ok(()) => timeout_at(begun_at + limit, write_to_all(&client, &topic)).await,
        Err(_) => Ok(Ok(())),
    };
    let seconds = begun_at.elapsed().as_secs_f64();
    heal(site)?;
    let what = format!(
        "{impairment:?}, while {} led most and replicas were {replicas}",
        leader.name()
    );
    // Nodes must start and stop without a reader of their output.
    if let (Impairment::StalledOutput, Err(error)) = (impairment, &applied) {
        site.breaches.push(format!("{what}: {error:#}"));
    }
    applied?;
    match written {
        Ok(written) => written?,
        Err(_) => site.breaches.push(format!(
            "{what}: some partitions accepted no write for {limit:?}"
        )),
    }
    Ok((
        Vec::new(),
        format!("{what}: waited {seconds:.1} s for writes to all partitions"),
    ))
}

async fn impair(site: &mut Site, impairment: Impairment, leader: NodeId) -> anyhow::Result<()> {
    let cluster = &mut site.cluster;
    let delay = Condition::delay(DELAY, DELAY);
    let touches_leader = |from, to| from == leader || to == leader;
    match impairment {
        Impairment::ClosedPort => impair_routes(cluster, Condition::Cut, |_, to| to == leader),
        Impairment::LargePacketsLost => impair_routes(
            cluster,
            Condition::LosesAbove(PACKET_BYTES_MAX),
            touches_leader,
        ),
        Impairment::SlowNode => impair_routes(cluster, delay, touches_leader),
        Impairment::SlowNetwork => impair_routes(cluster, delay, |_, _| true),
        Impairment::StarvedNode => Ok(cluster.node_mut(leader)?.limit_cpu(STARVED_PERCENT)?),
        Impairment::StarvedCluster => {
            for id in cluster.ids() {
                cluster.node_mut(id)?.limit_cpu(STARVED_PERCENT)?;
            }
            Ok(())
        }
        Impairment::SlowDisks => {
            for id in cluster.ids() {
                cluster
                    .node_mut(id)?
                    .disk_mut()
                    .set_speed(Some(SLOW_SYNC))?;
            }
            Ok(())
        }
        Impairment::StalledOutput => {
            for id in cluster.ids() {
                cluster.node_mut(id)?.set_output_stalled(true);
            }
            site.restart_by_turns().await.map(drop)
        }
    }
}

/// Applies the condition to both directions of the connections that one node opens to another.
fn impair_routes(
    cluster: &Cluster,
    condition: Condition,
    is_hit: impl Fn(NodeId, NodeId) -> bool,
) -> anyhow::Result<()> {
    for from in cluster.ids() {
        for to in cluster.ids() {
            if from != to && is_hit(from, to) {
                cluster
                    .network()
                    .set_plan(&from.name(), &to.name(), Plan::both(condition))?;
            }
        }
    }
    Ok(())
}

fn heal(site: &mut Site) -> anyhow::Result<()> {
    for id in site.cluster.ids() {
        let node = site.cluster.node_mut(id)?;
        node.lift_cpu_limit();
        node.set_output_stalled(false);
        node.disk_mut().set_speed(None)?;
    }
    site.heal_links()
}

async fn write_to_all(client: &Client, topic: &TopicName) -> anyhow::Result<()> {
    sleep(SETTLING_TIME).await;
    let producer = &client.producer(ProducerConfig::default())?;
    let write = |index| async move {
        let record = ProducerRecord::new(topic.clone(), vec![0; VALUE_BYTES]);
        producer
            .send(record.partition(PartitionIndex::new(index)))
            .await?
            .await
    };
    try_join_all((0..PARTITIONS).map(write)).await?;
    Ok(())
}
