//! **corruption-live.** Flips a bit in the files of a running node 30 times, while producers send. Then reads all
//! data of the node. No client may receive wrong data. After a restart the node must work again, or state the
//! reason why it does not.

use std::time::Duration;

use anyhow::Context;
use flotilla_chaos_cluster::{Damage, FileCorruptor, Status};
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::figure_cluster::{FigureCluster, FigureClusterOptions, WHOLE_TIMEOUT};
use super::measured::{Measured, of_judgement};
use super::repair::{Round, SETTINGS, Tally, corrupt_files, restore_node};
use super::{Figure, FigureOptions, ReportProgress};
use crate::workload::{Stream, Workload};

const STREAM: Stream = Stream {
    topic: "served",
    partitions: 4,
    period: Duration::from_millis(50),
    batch: 4,
};
const RATE: u32 = 200;
const ROUNDS: u32 = 6;
const FLIPS: usize = 5;
/// Duration of the initial load, after which there are files of every kind.
const FIRST_LOAD: Duration = Duration::from_secs(25);
const LOAD: Duration = Duration::from_secs(5);

pub(super) async fn measure(
    options: &FigureOptions,
    say: ReportProgress<'_>,
) -> anyhow::Result<Measured> {
    let mut testbed = FigureCluster::start(&FigureClusterOptions {
        figure: options,
        stream: STREAM,
        workloads: &[Workload::Idempotent, Workload::Assigned],
        rate: RATE,
        settings: &SETTINGS,
    })
    .await?;
    let rounds = options.rounds.unwrap_or(ROUNDS);
    let mut tally = Tally::default();
    if let Err(error) = damage_nodes(&mut testbed, rounds, options, &mut tally, say).await {
        testbed.note_breakdown(format!("the run broke off: {error:#}"));
    }
    testbed.keep_logs(&options.out)?;
    let conclusion = testbed.conclude(&["files-damaged"]).await?;
    conclusion.keep(&options.out)?;
    let mut measures = tally.measures(rounds as usize * FLIPS);
    measures.extend(of_judgement(&conclusion.judgement, &conclusion.breakdowns));
    Ok(Measured {
        figure: Figure::CorruptionLive.name(),
        seed: options.seed,
        measures,
        details: tally.to_json(),
    })
}

async fn damage_nodes(
    testbed: &mut FigureCluster,
    rounds: u32,
    options: &FigureOptions,
    tally: &mut Tally,
    say: ReportProgress<'_>,
) -> anyhow::Result<()> {
    let mut rng = StdRng::seed_from_u64(options.seed);
    testbed.load_for(FIRST_LOAD).await;
    for number in 0..rounds as usize {
        testbed.wait_whole(WHOLE_TIMEOUT).await?;
        testbed.load_for(LOAD).await;
        // Always damage the same node, or its replacement: damage that has not been detected remains, and damage to a
        // majority cannot be repaired.
        let ids = testbed.cluster.ids().into_iter();
        let node = ids.max().context("there is no node")?;
        let log_start = testbed.cluster.node(node)?.log().len();
        let seed = options.seed.wrapping_add(number as u64);
        let mut corruptor = FileCorruptor::new(seed, &testbed.directory().join("copies"));
        let data = testbed.cluster.node(node)?.data_directory();
        let changes = corrupt_files(&mut corruptor, &data, FLIPS, &[Damage::FlipBit], &mut rng)?;
        testbed.note_fault("files-damaged");
        testbed.load_for(LOAD).await;
        let what = match testbed.cluster.node_mut(node)?.status() {
            Status::Up => {
                let served = testbed.read_replicas(node).await;
                format!("{} runs and serves {served} partitions", node.name())
            }
            _ => format!("{} runs no more", node.name()),
        };
        if testbed.cluster.node_mut(node)?.status() == Status::Up {
            testbed.cluster.stop(node).await?;
        }
        let fate = restore_node(testbed, node, log_start).await?;
        say(&format!(
            "{}: {what}, {} flips: {} {}",
            number + 1,
            changes.len(),
            fate.word(),
            fate.said()
        ));
        tally.rounds.push(Round {
            node,
            what,
            changes,
            fate,
        });
    }
    testbed.wait_whole(WHOLE_TIMEOUT).await
}
