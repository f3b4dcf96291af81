//! Measures the processor time that abandoned consumer groups cost a node whose metrics are scraped.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use flotilla_client::{
    Admin, GroupId, NewTopic, Offset, PartitionIndex, PartitionName, ProducerRecord, Publication,
    TopicName,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions, Node};
use flotilla_harness::http::get;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::{Instant, sleep};

use super::Context;
use crate::arguments::IdleGroupsArgs;
use crate::process::Process;
use crate::report::{Figure, Judged, Report};

const PARTITIONS: u32 = 6;
/// The default of `monitor.interval_ms`, and the interval of the generated configuration of Prometheus.
const INTERVAL: Duration = Duration::from_secs(10);

pub(super) async fn run(context: &Context, args: &IdleGroupsArgs) -> Result<Report> {
    let groups = context.common.or(args.groups, 20_000, 1_000);
    // A minute includes one search for expired groups, and one step of the history.
    let scrapes = context.common.or(None, 6, 1);
    let mut report = context.begin("idle-groups").await?;
    let options = ClusterOptions {
        node_count: 1,
        settings: Vec::new(),
    };
    let interval = INTERVAL.as_millis().to_string();
    let cluster = Cluster::start_in(options, &[("FLOTILLA_MONITOR_INTERVAL_MS", &interval)]).await;
    let client = cluster.client().await;
    let admin = client.admin();
    let topic = TopicName::parse("orders")?;
    admin
        .create_topic(NewTopic::new(topic.clone()).partitions(PARTITIONS))
        .await?;
    let records = (0..100 * PARTITIONS).map(|number| {
        let mut record = ProducerRecord::new(topic.clone(), "unread");
        record.partition = Some(PartitionIndex::new(number % PARTITIONS));
        Publication::new(record)
    });
    for published in client.publish(records.collect()).await {
        published?;
    }
    add_group(&admin, &topic, 0).await?;
    let young = cpu_percent(&cluster.nodes()[0], scrapes).await?;
    let added = stream::iter(1..=groups).map(|number| add_group(&admin, &topic, number));
    added.buffer_unordered(64).try_collect::<()>().await?;
    let old = cpu_percent(&cluster.nodes()[0], scrapes).await?;
    report.figures = vec![
        Figure::new("idle_groups.added_cpu", "%", vec![old - young]).judged(
            Judged::Median,
            1.0,
            1.0,
        ),
        Figure::new("idle_groups.total_cpu", "%", vec![old]),
    ];
    report.notes.push(format!(
        "of one core, with {groups} groups that are behind in {PARTITIONS} partitions; added: compared with one group"
    ));
    Ok(report)
}

async fn add_group(admin: &Admin, topic: &TopicName, number: u64) -> Result<()> {
    let offsets: BTreeMap<_, _> = (0..PARTITIONS)
        .map(|index| PartitionName::new(topic.clone(), PartitionIndex::new(index)))
        .map(|partition| (partition, Offset::new(number % 100)))
        .collect();
    let group = GroupId::parse(&format!("pod-{number}"))?;
    for (_, committed) in admin.commit_offsets(&group, &offsets).await? {
        committed?;
    }
    Ok(())
}

async fn cpu_percent(node: &Node, scrapes: usize) -> Result<f64> {
    let process = Process::Other(node.process_id().context("the node has ended")?);
    // The first scrape starts the surveys.
    get(&node.http_address(), "/metrics").await?;
    // The node comes to rest.
    sleep(INTERVAL).await;
    let before = process.cpu()?;
    let began = Instant::now();
    for _ in 0..scrapes {
        // This idle time is what is measured.
        sleep(INTERVAL).await;
        let metrics = get(&node.http_address(), "/metrics").await?.text();
        ensure!(
            metrics.contains("flotilla_group_lag_seconds{"),
            "the metrics have no lags"
        );
    }
    Ok(100.0 * process.cpu()?.since(before).total() / began.elapsed().as_secs_f64())
}
