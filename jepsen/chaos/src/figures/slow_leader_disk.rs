//! **slow-leader-disk.** The disk of a leader becomes so slow that a sync takes half a second. The node must
//! transfer its leaderships, and the latency of producers must soon be normal again.
//!
//! The speed of the disk is measured during the run, by writing and syncing a block of a separate file.

use std::fs::File;
use std::num::NonZeroU64;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use flotilla_chaos_cluster::{NodeId, Speed};
use flotilla_checker::history::Nanos;
use serde_json::json;

use super::acknowledged::{Acknowledged, Samples, after};
use super::figure_cluster::{FigureCluster, FigureClusterOptions, WHOLE_TIMEOUT, node_of};
use super::measured::{Measure, Measured, of_judgement, shown};
use super::{Figure, FigureOptions, ReportProgress};
use crate::workload::Stream;

const STREAM: Stream = Stream {
    topic: "slowed",
    partitions: 6,
    period: Duration::from_millis(20),
    batch: 4,
};
/// A sync takes several writes: one for the block, and others for the metadata of the file system.
const WRITES_PER_SECOND: u64 = 7;
const SYNC_MIN: Duration = Duration::from_millis(500);
/// Time for which the disk is slow, in seconds.
const SLOW_SECONDS: u32 = 40;
const CALM: Duration = Duration::from_secs(5);
const RECOVERY_MAX: Duration = Duration::from_secs(10);
/// Producers have recovered if their p99 latency is at most this many times the value before the fault, or at most
/// `RECOVERED_LEAST`.
const RECOVERED_FACTOR: u32 = 3;
const RECOVERED_LEAST: Duration = Duration::from_millis(200);
const PROBE: &str = "probe";
const PROBE_BYTES: usize = 4_096;
const PROBES: usize = 5;

struct Slowness {
    node: NodeId,
    began_at: Nanos,
    ended_at: Nanos,
    led_before: usize,
    led_after: usize,
    syncs_before: Samples,
    syncs: Samples,
}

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
    let length = Duration::from_secs(options.rounds.unwrap_or(SLOW_SECONDS).into());
    let slowness = slow_down(&mut testbed, length, say).await;
    let slowness = match slowness {
        Ok(slowness) => Some(slowness),
        Err(error) => {
            testbed.note_breakdown(format!("the run broke off: {error:#}"));
            None
        }
    };
    testbed.keep_logs(&options.out)?;
    let conclusion = testbed.conclude(&["disk-slowed"]).await?;
    conclusion.keep(&options.out)?;
    let sent = Acknowledged::of(&conclusion.history, STREAM.topic);
    let mut measures = Vec::new();
    let mut details = json!({});
    if let Some(slowness) = &slowness {
        measures.extend(of_slowness(slowness, &sent));
        details = json!({ "p99_by_second": p99s(slowness, &sent) });
    }
    measures.push(Measure::none("failed sends", sent.failed_count()));
    measures.extend(of_judgement(&conclusion.judgement, &conclusion.breakdowns));
    Ok(Measured {
        figure: Figure::SlowLeaderDisk.name(),
        seed: options.seed,
        measures,
        details,
    })
}

fn of_slowness(slowness: &Slowness, sent: &Acknowledged) -> Vec<Measure> {
    let before = sent.latencies(Nanos::new(0), slowness.began_at);
    let before = before.percentile(99);
    let enough = before.map_or(RECOVERED_LEAST, |before| {
        RECOVERED_LEAST.max(RECOVERED_FACTOR * before)
    });
    let window = |second: u64, seconds: Duration| {
        let start = after(slowness.began_at, Duration::from_secs(second));
        sent.latencies(start, after(start, seconds)).percentile(99)
    };
    let is_enough = |p99: Option<Duration>| p99.is_some_and(|p99| p99 <= enough);
    let whole = (by_second(slowness, sent).len() as u64).saturating_sub(CALM.as_secs());
    let recovered = (0..whole).find(|second| is_enough(window(*second, CALM)));
    let later = after(slowness.began_at, RECOVERY_MAX);
    let later = sent.latencies(later, slowness.ended_at).percentile(99);
    let (node, sync) = (slowness.node.name(), slowness.syncs.percentile(50));
    vec![
        Measure::reported(
            "a sync before, p50",
            shown(slowness.syncs_before.percentile(50)),
        ),
        Measure::holds(
            "a sync on the slow disk, p50",
            shown(sync),
            &format!("at least {}", shown(Some(SYNC_MIN))),
            sync.is_some_and(|sync| sync >= SYNC_MIN),
        ),
        Measure::reported(format!("{node} led"), slowness.led_before),
        Measure::none(
            format!("still led by {node} after 10 s"),
            slowness.led_after,
        ),
        Measure::reported("p99 before", shown(before)),
        Measure::below(
            format!(
                "p99 of five seconds is within {} after",
                shown(Some(enough))
            ),
            recovered.map(Duration::from_secs),
            RECOVERY_MAX,
        ),
        Measure::holds(
            "p99 of all that is sent after 10 s",
            shown(later),
            &format!("at most {}", shown(Some(enough))),
            is_enough(later),
        ),
    ]
}

/// The p99 latency of the records that were sent in each full second with the slow disk.
fn by_second(slowness: &Slowness, sent: &Acknowledged) -> Vec<Option<Duration>> {
    let second = Duration::from_secs(1);
    let mut start = slowness.began_at;
    let mut seconds = Vec::new();
    while after(start, second) <= slowness.ended_at {
        seconds.push(sent.latencies(start, after(start, second)).percentile(99));
        start = after(start, second);
    }
    seconds
}

fn p99s(slowness: &Slowness, sent: &Acknowledged) -> Vec<String> {
    by_second(slowness, sent).into_iter().map(shown).collect()
}

async fn slow_down(
    testbed: &mut FigureCluster,
    length: Duration,
    say: ReportProgress<'_>,
) -> anyhow::Result<Slowness> {
    testbed.wait_whole(WHOLE_TIMEOUT).await?;
    testbed.load_for(CALM).await;
    let leaders = testbed.leaders().await?;
    let node = node_of(leaders[0].1)?;
    let led_before = led_by(node, testbed).await?;
    let disk = testbed.cluster.node(node)?.disk().path().to_owned();
    let syncs_before = time_syncs(&disk).await?;
    let began_at = testbed.now();
    let rate = NonZeroU64::new(WRITES_PER_SECOND).context("a disk does something")?;
    let slow = testbed.cluster.node_mut(node)?.disk_mut();
    slow.set_speed(Some(Speed::WritesPerSecond(rate)))?;
    testbed.note_fault("disk-slowed");
    say(&format!(
        "{} leads {led_before}, and its disk is slow now",
        node.name()
    ));
    testbed.load_for(RECOVERY_MAX).await;
    let led_after = led_by(node, testbed).await?;
    say(&format!("after 10 s it leads {led_after}"));
    testbed.load_for(length.saturating_sub(RECOVERY_MAX)).await;
    let ended_at = testbed.now();
    // Measured last, because the disk images of all nodes are on the same disk, and syncing a new file delays all of
    // them.
    let syncs = time_syncs(&disk).await?;
    let slow = testbed.cluster.node_mut(node)?.disk_mut();
    slow.set_speed(None)?;
    testbed.wait_whole(WHOLE_TIMEOUT).await?;
    Ok(Slowness {
        node,
        began_at,
        ended_at,
        led_before,
        led_after,
        syncs_before,
        syncs,
    })
}

async fn led_by(node: NodeId, testbed: &FigureCluster) -> anyhow::Result<usize> {
    let leaders = testbed.leaders().await?;
    let of_node = leaders
        .iter()
        .filter(|(_, leader)| leader.node.get() == node.get());
    Ok(of_node.count())
}

/// Measures how long it takes to overwrite and sync a block of an existing file.
async fn time_syncs(disk: &Path) -> anyhow::Result<Samples> {
    let path = disk.join(PROBE);
    let timing = tokio::task::spawn_blocking(move || -> std::io::Result<Samples> {
        let file = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path)?;
        file.write_all_at(&[0; PROBE_BYTES], 0)?;
        file.sync_all()?;
        let mut times = Vec::with_capacity(PROBES);
        for round in 0..PROBES {
            let start = Instant::now();
            file.write_all_at(&[round as u8 + 1; PROBE_BYTES], 0)?;
            file.sync_data()?;
            times.push(start.elapsed());
        }
        Ok(times.into_iter().collect())
    });
    Ok(timing.await??)
}
