//! **lost-majority.** Two of three nodes are lost, and the operator follows the runbook: `flotilla recover` on the survivor,
//! then the other nodes with empty disks. Clients run all the time.
//!
//! One node fails before the other, so the survivor has every acknowledged record. The checker therefore finds each one that
//! does not keep its offset.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{bail, ensure};
use flotilla_chaos_cluster::NodeId;
use flotilla_checker::history::Nanos;
use flotilla_client::{
    Client, ClientConfig, Offset, PartitionIndex, PlacementGoal, PlacementOptions, TopicName,
};
use serde_json::json;

use super::acknowledged::{Acknowledged, Samples};
use super::figure_cluster::{FigureCluster, FigureClusterOptions, READY_TIMEOUT, WHOLE_TIMEOUT};
use super::measured::{Measure, Measured, of_judgement, shown};
use super::rolling_restart::{CATCH_UP_TIMEOUT, create_bulk_topic, write_backlog};
use super::{Figure, FigureOptions, ReportProgress};
use crate::workload::{Stream, Workload};

const STREAM: Stream = Stream {
    topic: "recovered",
    partitions: 6,
    period: Duration::from_millis(20),
    batch: 2,
};
const RATE: u32 = 300;
/// 3 GB.
const BACKLOG_MIB: u32 = 2_862;
/// Duration of the load on two nodes. In this time the survivor also catches up in the groups that get no writes.
const LOAD: Duration = Duration::from_secs(3);
/// Time for which a lost node tries to return with its old data.
const RETURN_CHANCE: Duration = Duration::from_secs(3);
const OUTAGE_MAX: Duration = Duration::from_secs(60);

pub(super) async fn measure(
    options: &FigureOptions,
    say: ReportProgress<'_>,
) -> anyhow::Result<Measured> {
    let mut testbed = FigureCluster::start(&FigureClusterOptions {
        figure: options,
        stream: STREAM,
        workloads: &[Workload::Idempotent, Workload::Assigned, Workload::Groups],
        rate: RATE,
        settings: &[],
    })
    .await?;
    let backlog_mib = options.rounds.unwrap_or(BACKLOG_MIB);
    let mut commanded_at = None;
    let scenario = lose_majority(&mut testbed, backlog_mib, &mut commanded_at, say);
    if let Err(error) = Box::pin(scenario).await {
        testbed.note_breakdown(format!("the run broke off: {error:#}"));
    }
    testbed.keep_logs(&options.out)?;
    let conclusion = testbed.conclude(&["majority-lost"]).await?;
    conclusion.keep(&options.out)?;
    let sent = Acknowledged::of(&conclusion.history, STREAM.topic);
    let first_after = |partition| commanded_at.and_then(|at| sent.first_after(partition, at));
    let firsts = sent.partitions().map(first_after);
    let firsts: Samples = firsts.map(|first| first.unwrap_or(Duration::MAX)).collect();
    let mut measures = vec![
        Measure::reported("data of the survivor", format!("{backlog_mib} MiB")),
        Measure::reported(
            "command to first acknowledgement",
            shown(firsts.iter().next()),
        ),
        Measure::below("to one of every partition", firsts.worst(), OUTAGE_MAX),
    ];
    measures.extend(of_judgement(&conclusion.judgement, &conclusion.breakdowns));
    Ok(Measured {
        figure: Figure::LostMajority.name(),
        seed: options.seed,
        measures,
        details: json!({ "backlog_mib": backlog_mib }),
    })
}

/// Sets `commanded_at` to the time at which `flotilla recover` was started.
async fn lose_majority(
    testbed: &mut FigureCluster,
    backlog_mib: u32,
    commanded_at: &mut Option<Nanos>,
    say: ReportProgress<'_>,
) -> anyhow::Result<()> {
    let [survivor, second, third] = testbed.cluster.ids()[..] else {
        bail!("it takes three nodes");
    };
    let addresses = testbed.cluster.client_addresses();
    let config = ClientConfig::new(addresses.iter().map(ToString::to_string));
    let client = Client::connect(config).await?;
    let backlog = create_bulk_topic(&client, backlog_mib).await?;
    write_backlog(&client, &backlog, backlog_mib).await?;
    testbed.wait_whole(CATCH_UP_TIMEOUT).await?;
    let ends = ends_of(testbed, &backlog).await?;

    let partitions = testbed.partitions();
    testbed.kill(third)?;
    testbed
        .wait_acknowledged(&partitions, testbed.now(), OUTAGE_MAX)
        .await?;
    testbed.load_for(LOAD).await;
    testbed.kill(second)?;
    testbed.note_fault("majority-lost");
    testbed.kill(survivor)?;

    say("recovering the survivor");
    let at = *commanded_at.insert(testbed.now());
    recover(testbed, survivor).await?;
    testbed.start_again(survivor).await?;
    testbed
        .wait_acknowledged(&partitions, at, WHOLE_TIMEOUT)
        .await?;

    say("starting a lost node with its old data");
    testbed.start_again(second).await?;
    let ready = testbed.cluster.wait_ready(second, RETURN_CHANCE).await;
    let node_count = testbed.admin().describe_cluster().await?.nodes.len();
    ensure!(
        ready.is_err() && node_count == 1,
        "{} has returned with its old data",
        second.name()
    );

    say("starting the lost nodes with empty disks");
    for id in [second, third] {
        testbed.cluster.replace_disk(id).await?;
        testbed.start_again(id).await?;
    }
    testbed.cluster.wait_all_ready(READY_TIMEOUT).await?;
    let (admin, options) = (testbed.admin(), PlacementOptions::default());
    admin
        .change_placement(PlacementGoal::Rebalance, options)
        .await?;
    testbed.wait_whole(CATCH_UP_TIMEOUT).await?;
    let now = ends_of(testbed, &backlog).await?;
    ensure!(
        now == ends,
        "{backlog} had the offsets {ends:?}, and now has {now:?}"
    );
    Ok(())
}

async fn recover(testbed: &FigureCluster, survivor: NodeId) -> anyhow::Result<()> {
    let mut command = testbed.cluster.node(survivor)?.command();
    command.args(["recover", "--yes", "--survivors", &survivor.to_string()]);
    let output = command.output().await?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "`flotilla recover` failed: {errors}"
    );
    Ok(())
}

/// The log start and the high watermark of each partition of a topic.
async fn ends_of(
    testbed: &FigureCluster,
    topic: &TopicName,
) -> anyhow::Result<BTreeMap<PartitionIndex, [Option<Offset>; 2]>> {
    let partitions = testbed.admin().describe_cluster().await?.partitions;
    let partitions = partitions.iter().filter(|one| one.topic == *topic);
    Ok(partitions
        .map(|one| (one.index, [one.log_start, one.high_watermark]))
        .collect())
}
