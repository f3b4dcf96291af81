//! **rolling-restart.** Restarts one node after the other as the documentation says, and each misses a backlog of records
//! while it is away. No partition may stop accepting records for long.

use std::time::Duration;

use anyhow::ensure;
use flotilla_chaos_cluster::NodeId;
use flotilla_client::{
    Client, ClientConfig, NewTopic, PartitionIndex, ProducerConfig, ProducerRecord, TopicName,
};
use futures::future::try_join_all;
use serde_json::json;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::acknowledged::Acknowledged;
use super::figure_cluster::{FigureCluster, FigureClusterOptions, READY_TIMEOUT, WHOLE_TIMEOUT};
use super::measured::{Measure, Measured, of_judgement};
use super::{Figure, FigureOptions, ReportProgress};
use crate::stop_check::wait_until_stoppable;
use crate::workload::Stream;

const STREAM: Stream = Stream {
    topic: "restarted",
    partitions: 6,
    period: Duration::from_millis(10),
    batch: 4,
};
/// The topic with the backlog. Its records are too large for the history.
const BULK: &str = "backlog";
const BACKLOG_MIB: u32 = 1_024;
const RECORD_BYTES: usize = 64 << 10;
/// The backlog is written in steps of this many records, so that the pauses of other writes are not those of an overload.
const RECORDS_IN_FLIGHT: u32 = 48;
pub(super) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(900);
/// Time for the leaderships to return to the last node.
const SETTLING: Duration = Duration::from_secs(20);
const GAP_MAX: Duration = Duration::from_secs(1);

pub(super) async fn measure(
    options: &FigureOptions,
    say: ReportProgress<'_>,
) -> anyhow::Result<Measured> {
    let mut testbed = FigureCluster::start(&FigureClusterOptions {
        figure: options,
        stream: STREAM,
        workloads: &[],
        rate: 0,
        settings: &[],
    })
    .await?;
    let backlog_mib = options.rounds.unwrap_or(BACKLOG_MIB);
    let addresses = testbed.cluster.client_addresses();
    let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
    let client = Client::connect(ClientConfig::new(addresses.clone())).await?;
    let topic = create_bulk_topic(&client, backlog_mib).await?;
    testbed.wait_whole(WHOLE_TIMEOUT).await?;

    let (begun_at, done) = (testbed.now(), CancellationToken::new());
    let restarting = async {
        let _done = done.drop_guard_ref();
        for id in testbed.cluster.ids() {
            let asked_at = Instant::now();
            require_stoppable(&addresses, id).await?;
            say(&format!(
                "stopping {} after waiting for {:.1?}",
                id.name(),
                asked_at.elapsed()
            ));
            testbed.cluster.stop(id).await?;
            testbed.note_fault("node-stopped");
            write_backlog(&client, &topic, backlog_mib).await?;
            testbed.cluster.start_node(id)?;
            testbed.cluster.wait_ready(id, READY_TIMEOUT).await?;
        }
        // This is so when the last node has caught up.
        require_stoppable(&addresses, testbed.cluster.ids()[0]).await?;
        testbed.load_for(SETTLING).await;
        anyhow::Ok(())
    };
    let probes = (0..STREAM.partitions).map(|index| longest_pause(&client, &topic, index, &done));
    let (restarted, pauses) = tokio::join!(restarting, try_join_all(probes));
    let ended_at = testbed.now();
    if let Some(error) = restarted.as_ref().err().or_else(|| pauses.as_ref().err()) {
        testbed.note_breakdown(format!("the run broke off: {error:#}"));
    }
    testbed.keep_logs(&options.out)?;
    let conclusion = testbed.conclude(&["node-stopped"]).await?;
    conclusion.keep(&options.out)?;
    let sent = Acknowledged::of(&conclusion.history, STREAM.topic);
    let gaps = sent
        .partitions()
        .map(|index| sent.longest_gap(index, begun_at, ended_at));
    let mut measures = vec![
        Measure::reported("backlog of each node", format!("{backlog_mib} MiB")),
        Measure::below(
            "longest pause of a partition with a backlog",
            pauses.into_iter().flatten().max(),
            GAP_MAX,
        ),
        Measure::below("of another partition", gaps.max(), GAP_MAX),
        Measure::none("failed sends", sent.failed_count()),
    ];
    measures.extend(of_judgement(&conclusion.judgement, &conclusion.breakdowns));
    Ok(Measured {
        figure: Figure::RollingRestart.name(),
        seed: options.seed,
        measures,
        details: json!({ "backlog_mib": backlog_mib }),
    })
}

pub(super) async fn create_bulk_topic(
    client: &Client,
    backlog_mib: u32,
) -> anyhow::Result<TopicName> {
    let topic = TopicName::parse(BULK)?;
    // The disks have room for one backlog, not for three.
    let retention_bytes = (u64::from(backlog_mib) << 20) * 5 / 4 / u64::from(STREAM.partitions);
    let new = NewTopic::new(topic.clone()).partitions(STREAM.partitions);
    let new = new.config("retention_bytes", retention_bytes.max(64 << 20).to_string());
    client.admin().create_topic(new).await?;
    Ok(topic)
}

async fn require_stoppable(addresses: &[String], id: NodeId) -> anyhow::Result<()> {
    let can_stop = wait_until_stoppable(addresses, id, CATCH_UP_TIMEOUT).await?;
    ensure!(
        can_stop,
        "{} cannot be stopped after {CATCH_UP_TIMEOUT:?}",
        id.name()
    );
    Ok(())
}

pub(super) async fn write_backlog(
    client: &Client,
    topic: &TopicName,
    mib: u32,
) -> anyhow::Result<()> {
    let producer = client.producer(ProducerConfig::default())?;
    // Random bytes, which compression does not shrink.
    let value: Vec<u8> = rand::random_iter().take(RECORD_BYTES).collect();
    let count = (u64::from(mib) << 20) / RECORD_BYTES as u64;
    for _ in 0..count.div_ceil(RECORDS_IN_FLIGHT.into()) {
        let mut deliveries = Vec::new();
        for number in 0..RECORDS_IN_FLIGHT {
            let mut value = value.clone();
            value
                .iter_mut()
                .for_each(|byte| *byte = byte.wrapping_add(number as u8));
            let record = ProducerRecord::new(topic.clone(), value);
            deliveries.push(
                producer
                    .send(record.partition(PartitionIndex::new(number % STREAM.partitions)))
                    .await?,
            );
        }
        try_join_all(deliveries).await?;
    }
    Ok(())
}

/// Writes one small record after the other until `done`, and returns the longest time that one of them took.
async fn longest_pause(
    client: &Client,
    topic: &TopicName,
    index: u32,
    done: &CancellationToken,
) -> anyhow::Result<Duration> {
    let producer = client.producer(ProducerConfig::default())?;
    let mut longest = Duration::ZERO;
    while !done.is_cancelled() {
        let record =
            ProducerRecord::new(topic.clone(), "probe").partition(PartitionIndex::new(index));
        let sent_at = Instant::now();
        producer.send(record).await?.await?;
        longest = longest.max(sent_at.elapsed());
        sleep(2 * STREAM.period).await;
    }
    Ok(longest)
}
