//! **one-way.** For a minute, messages of a leader to the other nodes are lost, while it still receives theirs.
//! Then the opposite direction is interrupted. The term of a partition may grow by at most 2, and every partition
//! must continue, because two nodes can always communicate.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_chaos_cluster::NodeId;
use flotilla_checker::history::Nanos;
use serde_json::json;

use super::acknowledged::{Acknowledged, Samples};
use super::figure_cluster::{FigureCluster, FigureClusterOptions, WHOLE_TIMEOUT, node_of};
use super::measured::{Measure, Measured, of_judgement, shown};
use super::{Figure, FigureOptions, ReportProgress};
use crate::workload::Stream;

const STREAM: Stream = Stream {
    topic: "heard",
    partitions: 6,
    period: Duration::from_millis(20),
    batch: 4,
};
/// Duration of an interruption in seconds.
const CUT_SECONDS: u32 = 60;
const CALM: Duration = Duration::from_secs(2);
const GROWTH_MAX: u64 = 2;
const RESUME_MAX: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
enum Lost {
    /// Messages from the leader.
    Outgoing,
    /// Messages to the leader.
    Incoming,
}

struct Cut {
    what: String,
    at: Nanos,
    /// The time at which the links were restored.
    until: Nanos,
    /// The growth of the term of each partition and of the metadata group.
    growth: BTreeMap<String, u64>,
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
    let length = Duration::from_secs(options.rounds.unwrap_or(CUT_SECONDS).into());
    let mut cuts = Vec::new();
    for lost in [Lost::Outgoing, Lost::Incoming] {
        match cut(&mut testbed, lost, length).await {
            Ok(cut) => {
                say(&format!("{}; terms grew by {:?}", cut.what, cut.growth));
                cuts.push(cut);
            }
            Err(error) => {
                testbed.note_breakdown(format!("the run broke off: {error:#}"));
                break;
            }
        }
    }
    testbed.keep_logs(&options.out)?;
    let conclusion = testbed.conclude(&["one-way-cut"]).await?;
    conclusion.keep(&options.out)?;
    let sent = Acknowledged::of(&conclusion.history, STREAM.topic);
    let silences = |cut: &Cut| -> Samples {
        let partitions = sent.partitions();
        partitions
            .map(|partition| sent.longest_gap(partition, cut.at, cut.until))
            .collect()
    };
    let mut measures = vec![Measure::at_least("one-way cuts", cuts.len() as u64, 2)];
    for cut in &cuts {
        let growth = cut.growth.values().copied().max().unwrap_or(0);
        let what = &cut.what;
        measures.extend([
            Measure::at_most(format!("{what}: growth of a term"), growth, GROWTH_MAX),
            Measure::below(
                "longest silence of a partition",
                silences(cut).worst(),
                RESUME_MAX,
            ),
        ]);
    }
    measures.push(Measure::none("failed sends", sent.failed_count()));
    measures.extend(of_judgement(&conclusion.judgement, &conclusion.breakdowns));
    let reported = |cut: &Cut| {
        let silences: Vec<_> = silences(cut).iter().map(|one| shown(Some(one))).collect();
        json!({ "what": cut.what, "growth": cut.growth, "silences": silences })
    };
    Ok(Measured {
        figure: Figure::OneWay.name(),
        seed: options.seed,
        measures,
        details: json!({ "cuts": cuts.iter().map(reported).collect::<Vec<_>>() }),
    })
}

async fn cut(testbed: &mut FigureCluster, lost: Lost, length: Duration) -> anyhow::Result<Cut> {
    testbed.wait_whole(WHOLE_TIMEOUT).await?;
    testbed.load_for(CALM).await;
    let before = terms(testbed).await?;
    let leaders = testbed.leaders().await?;
    let leader = node_of(leaders[0].1)?;
    let at = testbed.now();
    let others = testbed.cluster.ids().into_iter();
    for other in others.filter(|other| *other != leader) {
        let (from, to) = ends(lost, leader, other);
        testbed.cluster.network().cut_one_way(&from, &to)?;
    }
    testbed.note_fault("one-way-cut");
    testbed.load_for(length).await;
    let until = testbed.now();
    testbed.cluster.network().heal();
    // A node that stood for election without success can reach the others again, which may raise the terms.
    testbed.load_for(CALM).await;
    testbed.wait_whole(WHOLE_TIMEOUT).await?;
    let grown = terms(testbed).await?.into_iter();
    let growth = grown.map(|(name, term)| {
        let before = before.get(&name).copied().unwrap_or(term);
        (name, term.saturating_sub(before))
    });
    Ok(Cut {
        what: match lost {
            Lost::Outgoing => format!("what {} says is lost", leader.name()),
            Lost::Incoming => format!("what is said to {} is lost", leader.name()),
        },
        at,
        until,
        growth: growth.collect(),
    })
}

fn ends(lost: Lost, leader: NodeId, other: NodeId) -> (String, String) {
    match lost {
        Lost::Outgoing => (leader.name(), other.name()),
        Lost::Incoming => (other.name(), leader.name()),
    }
}

/// The leader epochs: each is the term of a raft group.
async fn terms(testbed: &FigureCluster) -> anyhow::Result<BTreeMap<String, u64>> {
    let cluster = testbed.admin().describe_cluster().await?;
    let metadata = cluster.metadata_leader.into_iter();
    let mut terms: BTreeMap<String, u64> = metadata
        .map(|leader| ("metadata".to_owned(), leader.epoch.get()))
        .collect();
    for partition in cluster.partitions {
        if let Some(leader) = partition.leader {
            let name = format!("{}/{}", partition.topic, partition.index);
            terms.insert(name, leader.epoch.get());
        }
    }
    Ok(terms)
}
