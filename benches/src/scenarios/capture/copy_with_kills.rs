//! The copy of a large table while the node that copies is killed several times.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use flotilla_client::{ConsumerConfig, NodeId, OffsetSpec, TopicName, WorkName};
use flotilla_harness::phase::phase;
use tokio::time::{Instant, interval, sleep, timeout};

use super::bench::{Bench, TIMEOUT};
use crate::arguments::CaptureCopyArgs;
use crate::process::Process;
use crate::report::{Figure, Judged, Report};
use crate::scenarios::Context;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Rows that a killed node has read, but that are not stored: a chunk that is being read, two that wait, and those on their way to
/// the topics.
const UNFINISHED_ROWS: usize = (3 * (4 << 20) + (16 << 20)) / 200;
/// PostgreSQL counts the rows that a connection has read when the connection ends.
const COUNT_TIMEOUT: Duration = Duration::from_secs(30);

pub(in crate::scenarios) async fn run(context: &Context, args: &CaptureCopyArgs) -> Result<Report> {
    let rows = context.common.or(args.rows, 5_000_000, 100_000);
    let kills = context.common.or(args.kills, 3, 1);
    let mut report = context.begin("capture-copy").await?;
    let mut bench = Bench::start(3).await;
    let table = bench.fill(rows).await?;
    let name = WorkName::parse("copy")?;
    let mut memory = MemoryGrowth::default();
    memory.observe(&bench)?;

    let started = Instant::now();
    let topics = bench.connect(&name, &[table], "initial").await?;
    for kill in 1..=kills {
        let count = (rows * kill / (kills + 1)) as u64;
        memory.observe_until(&bench, &topics, count).await?;
        let owner = bench.state(&name).await.context("no node copies")?.node;
        phase(format_args!(
            "capture-copy: {count} rows are copied, node {owner} is killed"
        ));
        bench.cluster.node_mut(owner).kill();
        bench.cluster.node_mut(owner).start();
        bench.cluster.wait_ready().await;
    }
    memory.observe_until(&bench, &topics, rows as u64).await?;
    let seconds = started.elapsed().as_secs_f64();
    bench.wait_until_streaming(&name).await;
    check(&bench, &topics, rows).await?;
    bench.client.admin().delete_connector(&name, false).await?;
    let read = rows_read(&bench, rows).await?;
    let read_again = read.saturating_sub(rows) as f64;

    let growth = memory.growth_bytes as f64 / 1e6;
    report.figures = vec![
        Figure::new("capture-copy.rate", "1/s", vec![rows as f64 / seconds]),
        Figure::new("capture-copy.rows_read_again", "", vec![read_again]).judged(
            Judged::Worst,
            (kills * UNFINISHED_ROWS) as f64,
            0.0,
        ),
        Figure::new("capture-copy.memory_growth", "MB", vec![growth]).judged(
            Judged::Worst,
            200.0,
            100.0,
        ),
    ];
    report.notes.push(format!(
        "{rows} rows of 200 bytes, each exactly once in the topic; the node that copies was killed {kills} times; rows read again \
         are from unfinished chunks; memory growth is that of RssAnon since before the copy, on the node where it was greatest"
    ));
    Ok(report)
}

/// How much more memory a node uses than before the copy.
#[derive(Default)]
struct MemoryGrowth {
    before: BTreeMap<NodeId, u64>,
    growth_bytes: u64,
}

impl MemoryGrowth {
    fn observe(&mut self, bench: &Bench) -> Result<()> {
        for node in bench.cluster.nodes() {
            let process = Process::Other(node.process_id().context("the node runs")?);
            let now = process.memory()?.anonymous_bytes;
            let before = *self.before.entry(node.id()).or_insert(now);
            self.growth_bytes = self.growth_bytes.max(now.saturating_sub(before));
        }
        Ok(())
    }

    /// Observes the nodes until the topics have this many records.
    async fn observe_until(
        &mut self,
        bench: &Bench,
        topics: &[TopicName],
        count: u64,
    ) -> Result<()> {
        let mut ticks = interval(POLL_INTERVAL);
        let arriving = bench.wait_for_records(topics, count);
        tokio::pin!(arriving);
        loop {
            tokio::select! {
                arrived = &mut arriving => return arrived,
                _ = ticks.tick() => self.observe(bench)?,
            }
        }
    }
}

/// Checks that the topics have each row exactly once.
async fn check(bench: &Bench, topics: &[TopicName], rows: usize) -> Result<()> {
    let count = usize::try_from(bench.record_count(topics).await?)?;
    ensure!(count == rows, "{count} records for {rows} rows");
    let mut consumer = bench.client.consumer(ConsumerConfig::default())?;
    for topic in topics {
        consumer.assign_topic(topic, OffsetSpec::Earliest).await?;
    }
    let mut seen = vec![false; rows + 1];
    let mut left = rows;
    while left > 0 {
        let records = timeout(TIMEOUT, consumer.poll(50_000)).await;
        for record in records.context("records are missing")?? {
            let key = record.key.as_deref().unwrap_or_default();
            let key: serde_json::Value = serde_json::from_slice(key)?;
            let id = usize::try_from(key["id"].as_u64().context("the key has an id")?)?;
            let row = seen.get_mut(id).context("a row that does not exist")?;
            ensure!(!*row, "row {id} is in the topic twice");
            *row = true;
            left -= 1;
        }
    }
    Ok(())
}

/// The number of rows that the database has read from the table since it was filled.
async fn rows_read(bench: &Bench, rows: usize) -> Result<usize> {
    let session = bench.postgres.session().await;
    let deadline = Instant::now() + COUNT_TIMEOUT;
    let sql = "SELECT seq_tup_read + coalesce(idx_tup_fetch, 0) FROM pg_stat_user_tables WHERE relname = 'copied'";
    loop {
        let count = session.value(sql).await?.context("the table exists")?;
        let count = count.parse()?;
        if count >= rows {
            return Ok(count);
        }
        ensure!(
            Instant::now() < deadline,
            "{count} of {rows} rows were read"
        );
        // PostgreSQL does not tell when it has counted.
        sleep(POLL_INTERVAL).await;
    }
}
