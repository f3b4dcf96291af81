//! **power-cuts.** Cuts the power of all nodes at the same time, 30 times, while producers send. No acknowledged
//! record may be lost or stored twice.

use std::time::Duration;

use flotilla_chaos_cluster::Status;
use flotilla_checker::history::Nanos;
use serde_json::json;

use super::acknowledged::{Acknowledged, Samples};
use super::figure_cluster::{FigureCluster, FigureClusterOptions, READY_TIMEOUT, WHOLE_TIMEOUT};
use super::measured::{Measure, Measured, of_judgement, shown};
use super::{Figure, FigureOptions, ReportProgress};
use crate::workload::{Stream, Workload};

const STREAM: Stream = Stream {
    topic: "powered",
    partitions: 6,
    period: Duration::from_millis(20),
    batch: 8,
};
const RATE: u32 = 1_500;
const ROUNDS: u32 = 30;
/// Duration of the load before each power cut.
const LOAD: Duration = Duration::from_secs(2);
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn measure(
    options: &FigureOptions,
    say: ReportProgress<'_>,
) -> anyhow::Result<Measured> {
    let mut testbed = FigureCluster::start(&FigureClusterOptions {
        figure: options,
        stream: STREAM,
        workloads: &[Workload::Idempotent, Workload::Assigned],
        rate: RATE,
        // Small files, so that power cuts also occur while files are created and while records are moved out of the
        // journal.
        settings: &[
            ("storage.journal_file_bytes", "1048576"),
            ("storage.journal_bytes_max", "4194304"),
        ],
    })
    .await?;
    let count = options.rounds.unwrap_or(ROUNDS);
    let mut backs = Vec::new();
    if let Err(error) = cut_power(&mut testbed, count, &mut backs, say).await {
        testbed.note_breakdown(format!("the run broke off: {error:#}"));
    }
    testbed.keep_logs(&options.out)?;
    let conclusion = testbed.conclude(&["power-cut"]).await?;
    conclusion.keep(&options.out)?;
    let sent = Acknowledged::of(&conclusion.history, STREAM.topic);
    let recovery = |back: &Nanos| -> Samples {
        let partitions = sent.partitions();
        let firsts = partitions.map(|partition| {
            let first = sent.first_after(partition, *back);
            first.unwrap_or(Duration::MAX)
        });
        firsts.collect()
    };
    let firsts: Samples = backs
        .iter()
        .filter_map(|back| recovery(back).iter().next())
        .collect();
    let alls: Samples = backs
        .iter()
        .filter_map(|back| recovery(back).worst())
        .collect();
    let mut measures = vec![
        Measure::at_least(
            "power cuts of all nodes",
            backs.len() as u64,
            u64::from(count),
        ),
        Measure::reported(
            "power back to first acknowledgement, p50",
            shown(firsts.percentile(50)),
        ),
        Measure::reported("worst", shown(firsts.worst())),
        Measure::reported("to one of every partition, p50", shown(alls.percentile(50))),
        Measure::reported("worst", shown(alls.worst())),
        Measure::none("failed sends", sent.failed_count()),
    ];
    measures.extend(of_judgement(&conclusion.judgement, &conclusion.breakdowns));
    let reported = |back: &Nanos| {
        let recovery = recovery(back);
        json!({ "first": shown(recovery.iter().next()), "all": shown(recovery.worst()) })
    };
    Ok(Measured {
        figure: Figure::PowerCuts.name(),
        seed: options.seed,
        measures,
        details: json!({ "recoveries": backs.iter().map(reported).collect::<Vec<_>>() }),
    })
}

async fn cut_power(
    testbed: &mut FigureCluster,
    count: u32,
    backs: &mut Vec<Nanos>,
    say: ReportProgress<'_>,
) -> anyhow::Result<()> {
    let partitions = testbed.partitions();
    for number in 0..count {
        let flowing_since = testbed.now();
        testbed
            .wait_acknowledged(&partitions, flowing_since, OUTAGE_TIMEOUT)
            .await?;
        testbed.load_for(LOAD).await;
        let ids = testbed.cluster.ids();
        for id in &ids {
            // Checked here, because a node that has already ended cannot be detected after the power cut.
            let status = testbed.cluster.node_mut(*id)?.status();
            if status != Status::Up {
                testbed.note_breakdown(format!("{} was {status:?}", id.name()));
            }
        }
        testbed.cluster.power_cut(&ids).await?;
        testbed.note_fault("power-cut");
        let back = testbed.now();
        for id in ids {
            testbed.cluster.start_node(id)?;
        }
        testbed.cluster.wait_all_ready(READY_TIMEOUT).await?;
        testbed
            .wait_acknowledged(&partitions, back, OUTAGE_TIMEOUT)
            .await?;
        backs.push(back);
        say(&format!("{}: cut the power of all nodes", number + 1));
    }
    testbed.wait_whole(WHOLE_TIMEOUT).await
}
