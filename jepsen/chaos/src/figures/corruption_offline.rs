//! **corruption-offline.** Changes the files of a stopped node 1,000 times: flipped bits and truncated files, in
//! the journal, in segments and in other files of RocksDB. The node must start again, or state the reason why it
//! does not. At the end, all stored records must be read correctly from every replica.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use flotilla_chaos_cluster::{CANDIDATES, Damage, FileCorruptor, NodeId};
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::figure_cluster::{FigureCluster, FigureClusterOptions, WHOLE_TIMEOUT};
use super::measured::{Measured, of_judgement};
use super::repair::{Round, SETTINGS, Tally, corrupt_files, restore_node};
use super::{Figure, FigureOptions, ReportProgress};
use crate::workload::{Stream, Workload};

const STREAM: Stream = Stream {
    topic: "kept",
    partitions: 4,
    period: Duration::from_millis(50),
    batch: 4,
};
const RATE: u32 = 200;
const ROUNDS: u32 = 80;
/// Duration of the initial load, after which there are files of every kind.
const FIRST_LOAD: Duration = Duration::from_secs(25);
const LOAD: Duration = Duration::from_secs(3);
/// The usual kinds of damage: seven of ten are flipped bits.
pub(super) const ANY_DAMAGE: &[Damage] = &[
    Damage::FlipBit,
    Damage::FlipBit,
    Damage::FlipBit,
    Damage::FlipBit,
    Damage::FlipBit,
    Damage::FlipBit,
    Damage::FlipBit,
    Damage::Truncate,
    Damage::Truncate,
    Damage::CutTail,
];
const JOURNAL: &[&str] = &["journal/*.log"];
/// Files of RocksDB with segments, leftovers and rows.
const TABLES: &[&str] = &["tables/*.sst", "tables/*.blob"];
/// The metadata and the write-ahead log of RocksDB.
const NOTES: &[&str] = &["tables/MANIFEST-*", "tables/CURRENT", "tables/*.log"];

/// The changes of a round: their number, their kinds and the files.
struct Target {
    name: &'static str,
    changes: usize,
    /// Patterns of the files. If empty, the newest file of the journal is changed.
    candidates: &'static [&'static str],
    kinds: &'static [Damage],
}

impl Target {
    const fn new(name: &'static str, changes: usize, candidates: &'static [&'static str]) -> Self {
        Self {
            name,
            changes,
            candidates,
            kinds: ANY_DAMAGE,
        }
    }
}

/// Eight rounds make 100 changes. The rounds with few changes show the effect of each kind.
const TARGETS: [Target; 8] = [
    Target::new("journal", 1, JOURNAL),
    Target::new("tables", 3, TABLES),
    Target::new("notes of RocksDB", 4, NOTES),
    Target::new("everything", 40, &CANDIDATES),
    Target::new("tables", 5, TABLES),
    // Removes the latest writes of the node, which other nodes assume to be stored.
    Target {
        kinds: &[Damage::Truncate],
        ..Target::new("end of the journal", 1, &[])
    },
    Target::new("everything", 40, &CANDIDATES),
    Target::new("journal", 6, JOURNAL),
];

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
    let targets = TARGETS.iter().cycle().take(rounds as usize);
    let wanted: usize = targets.map(|target| target.changes).sum();
    let mut measures = tally.measures(wanted);
    measures.extend(of_judgement(&conclusion.judgement, &conclusion.breakdowns));
    Ok(Measured {
        figure: Figure::CorruptionOffline.name(),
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
        let ids = testbed.cluster.ids();
        let node = ids[number % ids.len()];
        let target = &TARGETS[number % TARGETS.len()];
        let log_start = testbed.cluster.node(node)?.log().len();
        // Combines each way of stopping the node with each target.
        let down = take_down(testbed, node, number + number / TARGETS.len()).await?;
        let seed = options.seed.wrapping_add(number as u64);
        let copies = testbed.directory().join("copies");
        let data = testbed.cluster.node(node)?.data_directory();
        let newest = newest_of_journal(&data)?;
        let candidates = match target.candidates {
            [] => &[newest.as_str()],
            candidates => candidates,
        };
        let mut corruptor = FileCorruptor::new(seed, &copies).with_candidates(candidates);
        let changes = corrupt_files(
            &mut corruptor,
            &data,
            target.changes,
            target.kinds,
            &mut rng,
        )?;
        testbed.note_fault("files-damaged");
        let fate = restore_node(testbed, node, log_start).await?;
        let what = format!("{down} {}, {}", node.name(), target.name);
        say(&format!(
            "{}: {what}, {} changes: {} {}",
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

/// Stops the node gracefully, kills it or cuts its power, depending on `number`.
async fn take_down(
    testbed: &mut FigureCluster,
    node: NodeId,
    number: usize,
) -> anyhow::Result<&'static str> {
    match number % 4 {
        0 => {
            testbed.cluster.stop(node).await?;
            Ok("stopped")
        }
        1 | 2 => {
            testbed.cluster.power_cut(&[node]).await?;
            Ok("cut the power of")
        }
        _ => {
            testbed.cluster.kill(node)?;
            Ok("killed")
        }
    }
}

/// The path of the newest file of the journal, relative to the data directory. The file names are numbered.
fn newest_of_journal(data: &Path) -> anyhow::Result<String> {
    let files = fs::read_dir(data.join("journal"))?;
    let names = files.map(|file| Ok(file?.file_name().to_string_lossy().into_owned()));
    let names: Vec<_> = names.collect::<anyhow::Result<_>>()?;
    let newest = names
        .into_iter()
        .filter(|name| name.ends_with(".log"))
        .max();
    let newest = newest.context("the node has no journal")?;
    Ok(format!("journal/{newest}"))
}
