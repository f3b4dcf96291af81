//! Measures compaction: its speed, its effect on producers, its memory, and the disk space that it leaves.
//!
//! ```text
//!   beside     several versions of each key are compacted while other topics receive records at full speed
//!   alone      the same with less data and without producers: bytes for each second of processor time
//!   many keys  small records with 10,000,000 keys: the memory of the leader
//! ```

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use flotilla_client::admin::CompactionDescription;
use flotilla_client::{
    Client, NewTopic, PartitionIndex, ProducerConfig, ProducerRecord, TopicName,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::phase::phase;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::Context;
use crate::arguments::CompactionArgs;
use crate::payloads::Payloads;
use crate::process::Process;
use crate::report::{Better, Figure, Goal, Judged, Report};
use crate::scratch::settle_disk;

const RECORD_BYTES: usize = 1_024;
const SMALL_RECORD_BYTES: usize = 16;
/// For how long producers are measured.
const RATE_TIME: Duration = Duration::from_secs(15);
const RATE_TIME_QUICK: Duration = Duration::from_secs(2);
/// The nodes look for partitions to compact at this interval.
const CHECK: Duration = Duration::from_millis(500);
/// How often the state of a compaction is read.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(600);
/// The old log must be deleted within this time after a compaction.
const DELETION_TIMEOUT: Duration = Duration::from_secs(60);
const PARTITION: PartitionIndex = PartitionIndex::new(0);

pub(super) async fn run(context: &Context, args: &CompactionArgs) -> Result<Report> {
    let run_count = context.common.or(args.runs, 3, 1);
    let megabytes = context.common.or(args.megabytes, 3_000, 200);
    let keys = context.common.or(args.keys, 1_000_000, 60_000);
    let many_keys = context.common.or(args.many_keys, 10_000_000, 500_000);
    context.scratch.ensure_room(9 * megabytes * 1_000_000)?;
    let mut report = context.begin("compaction").await?;
    let cluster = Cluster::start_with(ClusterOptions {
        node_count: 3,
        settings: vec![("broker.retention_check_ms", CHECK.as_millis().to_string())],
    })
    .await;
    let bench = Compaction {
        client: cluster.client().await,
        rate_time: context.common.or(None, RATE_TIME, RATE_TIME_QUICK),
        cluster,
    };
    let load = TopicName::parse("load")?;
    let new = NewTopic::new(load.clone()).partitions(6);
    let admin = bench.client.admin();
    admin.create_topic(new.replication_factor(3)).await?;
    let records = megabytes * 1_000_000 / RECORD_BYTES as u64;
    let (mut beside, mut alone) = (Vec::new(), Vec::new());
    for run in 1..=run_count {
        let reading = bench.beside_producers(&load, records, keys).await?;
        phase(format_args!("compaction: run {run}: {reading:.2?}"));
        report.detail(&reading)?;
        beside.push(reading);
        let quiet = bench.alone(records / 3, keys / 3).await?;
        phase(format_args!(
            "compaction: run {run}: {quiet:.1} MB for each second of processor time"
        ));
        alone.push(quiet);
    }
    let memory = bench.memory(many_keys).await?;
    phase(format_args!(
        "compaction: {many_keys} keys: {memory:.0} MiB"
    ));
    report.figures = figures(&beside, alone, memory);
    report.notes.push(format!(
        "three nodes on this machine; {megabytes} MB in records of {RECORD_BYTES} bytes with {keys} keys in one partition; \
         speed: the partition's size before, for each second of processor time of its leader, replication included; \
         memory: what the leader has more while it compacts {many_keys} small records, each with its own key"
    ));
    Ok(report)
}

fn figures(beside: &[Beside], alone: Vec<f64>, memory: f64) -> Vec<Figure> {
    let figure = |name: &str, unit, read: fn(&Beside) -> f64| {
        Figure::new(name, unit, beside.iter().map(read).collect())
    };
    let at_least = |must, aim| Goal {
        judged: Judged::Median,
        better: Better::Higher,
        must,
        aim,
    };
    vec![
        figure("compaction.producers_ratio", "beside/without", |one| {
            one.rate_beside / one.rate_without
        })
        .judged_by(at_least(0.8, 0.95)),
        figure("compaction.producers_without", "records/s", |one| {
            one.rate_without
        }),
        figure("compaction.producers_beside", "records/s", |one| {
            one.rate_beside
        }),
        figure("compaction.seconds_beside", "s", |one| one.seconds),
        Figure::new("compaction.speed", "MB/s of a core", alone).judged_by(at_least(100.0, 300.0)),
        figure("compaction.disk_ratio", "stored/newest", |one| {
            one.disk_ratio
        })
        .judged(Judged::Median, 1.5, 1.2),
        Figure::new("compaction.memory", "MiB", vec![memory]).judged(Judged::Worst, 256.0, 128.0),
    ]
}

struct Compaction {
    cluster: Cluster,
    client: Client,
    rate_time: Duration,
}

/// A compaction beside producers.
#[derive(Debug, Serialize)]
struct Beside {
    /// Records per second of the producers.
    rate_without: f64,
    rate_beside: f64,
    seconds: f64,
    /// Disk space of the partition afterwards, for each byte of the newest records.
    disk_ratio: f64,
}

impl Compaction {
    async fn beside_producers(&self, load: &TopicName, records: u64, keys: u64) -> Result<Beside> {
        let topic = self.fill("beside", records, keys, RECORD_BYTES).await?;
        settle_disk();
        let rate_without = self.rate(load).await?;
        settle_disk();
        let begun = Instant::now();
        self.begin(&topic).await?;
        let rate_beside = self.rate(load).await?;
        ensure!(
            self.state(&topic).await?.ended_at.is_none(),
            "the compaction has ended before the producers: use more --megabytes"
        );
        let done = self.wait_until_compacted(&topic).await?;
        let seconds = begun.elapsed().as_secs_f64();
        let stored = self.stored_bytes(&topic, done.bytes).await?;
        self.client.admin().delete_topic(&topic).await?;
        Ok(Beside {
            rate_without,
            rate_beside,
            seconds,
            disk_ratio: stored as f64 / (keys * RECORD_BYTES as u64) as f64,
        })
    }

    /// Megabytes that are compacted for each second of processor time.
    async fn alone(&self, records: u64, keys: u64) -> Result<f64> {
        let topic = self.fill("alone", records, keys, RECORD_BYTES).await?;
        settle_disk();
        let leader = self.leader(&topic).await?;
        let before = leader.cpu()?;
        self.begin(&topic).await?;
        let done = self.wait_until_compacted(&topic).await?;
        let seconds = leader.cpu()?.since(before).total();
        self.client.admin().delete_topic(&topic).await?;
        Ok((done.bytes + done.removed_bytes) as f64 / 1e6 / seconds)
    }

    /// By how much the memory of the leader grows during a compaction, in MiB.
    async fn memory(&self, keys: u64) -> Result<f64> {
        let topic = self.fill("keys", keys, keys, SMALL_RECORD_BYTES).await?;
        let leader = self.leader(&topic).await?;
        let before = leader.memory()?.anonymous_bytes;
        self.begin(&topic).await?;
        let mut most = before;
        let end = Instant::now() + COMPACTION_TIMEOUT;
        while self.state(&topic).await?.ended_at.is_none() {
            ensure!(Instant::now() < end, "the compaction does not end");
            most = most.max(leader.memory()?.anonymous_bytes);
            // The state of other processes can only be polled.
            sleep(POLL_INTERVAL).await;
        }
        self.client.admin().delete_topic(&topic).await?;
        Ok((most - before) as f64 / f64::from(1 << 20))
    }

    /// Creates a topic with these records, whose keys repeat in rotation.
    async fn fill(
        &self,
        name: &str,
        records: u64,
        keys: u64,
        value_bytes: usize,
    ) -> Result<TopicName> {
        let topic = TopicName::parse(name)?;
        let new = NewTopic::new(topic.clone()).partitions(1);
        self.client
            .admin()
            .create_topic(new.replication_factor(3))
            .await?;
        let producer = self.client.producer(ProducerConfig::default())?;
        let values = Payloads::new(1, value_bytes).pool(4_096);
        for (number, value) in (0..records).zip(values.iter().cycle()) {
            let key = Bytes::from(format!("{:010}", number % keys));
            let record = ProducerRecord::new(topic.clone(), value.clone()).key(key);
            // `flush` returns the error of the first failed record.
            drop(producer.send(record).await?);
        }
        producer.flush().await?;
        producer.close().await?;
        phase(format_args!(
            "compaction: stored {records} records with {keys} keys"
        ));
        Ok(topic)
    }

    /// Records per second that the topic accepts.
    async fn rate(&self, topic: &TopicName) -> Result<f64> {
        let producer = self.client.producer(ProducerConfig::default())?;
        let values = Payloads::new(2, RECORD_BYTES).pool(4_096);
        let begun = Instant::now();
        let mut sent = 0_u64;
        for value in values.iter().cycle() {
            if begun.elapsed() >= self.rate_time {
                break;
            }
            drop(
                producer
                    .send(ProducerRecord::new(topic.clone(), value.clone()))
                    .await?,
            );
            sent += 1;
        }
        producer.flush().await?;
        let rate = sent as f64 / begun.elapsed().as_secs_f64();
        producer.close().await?;
        Ok(rate)
    }

    /// Switches the topic to compaction, and waits until a node has looked at it.
    async fn begin(&self, topic: &TopicName) -> Result<()> {
        let set = [("cleanup_policy".to_owned(), "compact".to_owned())].into();
        self.client
            .admin()
            .alter_topic(topic, set, Vec::new())
            .await?;
        // Nothing tells that the node has begun.
        sleep(2 * CHECK).await;
        Ok(())
    }

    async fn wait_until_compacted(&self, topic: &TopicName) -> Result<CompactionDescription> {
        let end = Instant::now() + COMPACTION_TIMEOUT;
        loop {
            let state = self.state(topic).await?;
            if state.ended_at.is_some() {
                return Ok(state);
            }
            ensure!(Instant::now() < end, "the compaction does not end");
            // The state of other processes can only be polled.
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn state(&self, topic: &TopicName) -> Result<CompactionDescription> {
        let described = self.client.admin().describe_compaction().await?;
        let mut described = described.into_iter();
        let found = described.find(|one| one.topic == *topic);
        found.context("the topic is compacted")
    }

    /// The disk space of the partition when its old log is deleted.
    async fn stored_bytes(&self, topic: &TopicName, left: u64) -> Result<u64> {
        let end = Instant::now() + DELETION_TIMEOUT;
        let mut least = u64::MAX;
        // It cannot become much smaller than what is left.
        while least > left + left / 10 && Instant::now() < end {
            let cluster = self.client.admin().describe_cluster().await?;
            let mut partitions = cluster.partitions.iter();
            let found = partitions.find(|one| one.topic == *topic);
            let stored = found.and_then(|found| found.stored_bytes);
            least = stored.context("the leader knows its size")?.min(least);
            // The state of other processes can only be polled.
            sleep(POLL_INTERVAL).await;
        }
        Ok(least)
    }

    async fn leader(&self, topic: &TopicName) -> Result<Process> {
        let described = self.client.admin().describe_topic(topic).await?;
        let mut partitions = described.partitions.into_iter();
        let found = partitions.find(|one| one.index == PARTITION);
        let leader = found.and_then(|found| Some(found.leader?.node));
        let node = self
            .cluster
            .node(leader.context("the partition has a leader")?);
        Ok(Process::Other(node.process_id().context("the node runs")?))
    }
}
