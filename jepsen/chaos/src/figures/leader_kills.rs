//! **leader-kills.** Kills a node that leads a partition 100 times, while idempotent producers send. No record may
//! be lost, stored twice or out of order, and other nodes must soon lead. Every second time, the connections
//! of the node are not closed: its process hangs first, or its machine fails as well.

use std::fs;
use std::time::Duration;

use flotilla_checker::history::Nanos;
use flotilla_client::PartitionIndex;
use serde_json::json;

use super::acknowledged::{Acknowledged, Samples};
use super::figure_cluster::{
    FigureCluster, FigureClusterOptions, READY_TIMEOUT, WHOLE_TIMEOUT, node_of,
};
use super::measured::{Measure, Measured, of_judgement, shown};
use super::{Figure, FigureOptions, ReportProgress};
use crate::workload::{Stream, Workload};

const STREAM: Stream = Stream {
    topic: "led",
    partitions: 6,
    period: Duration::from_millis(20),
    batch: 4,
};
const RATE: u32 = 600;
const KILLS: u32 = 100;
/// Time before each kill.
const CALM: Duration = Duration::from_millis(500);
/// Timeout for an outage. A longer one aborts the run.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(60);
const P50_MAX: Duration = Duration::from_millis(1_500);
const WORST_MAX: Duration = Duration::from_secs(3);
/// The limit if the connections stay open. The other nodes must detect the failure by themselves.
const SILENT_WORST_MAX: Duration = Duration::from_millis(2_500);

struct Kill {
    at: Nanos,
    node: u64,
    /// The partitions that the node led.
    led: Vec<PartitionIndex>,
    is_silent: bool,
    starts: &'static str,
}

pub(super) async fn measure(
    options: &FigureOptions,
    say: ReportProgress<'_>,
) -> anyhow::Result<Measured> {
    let mut testbed = FigureCluster::start(&FigureClusterOptions {
        figure: options,
        stream: STREAM,
        workloads: &[Workload::Idempotent, Workload::Assigned],
        rate: RATE,
        settings: &[],
    })
    .await?;
    let count = options.rounds.unwrap_or(KILLS);
    let mut kills = Vec::new();
    if let Err(error) = kill_leaders(&mut testbed, count, options, &mut kills, say).await {
        testbed.note_breakdown(format!("the run broke off: {error:#}"));
    }
    testbed.keep_logs(&options.out)?;
    let conclusion = testbed.conclude(&["leader-killed"]).await?;
    conclusion.keep(&options.out)?;
    let sent = Acknowledged::of(&conclusion.history, STREAM.topic);
    let mut measures = vec![Measure::at_least(
        "leaders killed",
        kills.len() as u64,
        u64::from(count),
    )];
    measures.extend(of_outages(&kills, &sent));
    measures.push(Measure::none("failed sends", sent.failed_count()));
    measures.extend(of_judgement(&conclusion.judgement, &conclusion.breakdowns));
    let reported = |kill: &Kill| {
        json!({
            "node": kill.node,
            "at_seconds": kill.at.get() as f64 / 1e9,
            "led": kill.led.len(),
            "silent": kill.is_silent,
            "started": kill.starts,
            "failover": shown(kill.outages(&sent).worst()),
        })
    };
    Ok(Measured {
        figure: Figure::LeaderKills.name(),
        seed: options.seed,
        measures,
        details: json!({ "kills": kills.iter().map(reported).collect::<Vec<_>>() }),
    })
}

impl Kill {
    /// For each partition that the node led, the time from the kill to the next acknowledgement.
    fn outages(&self, sent: &Acknowledged) -> Samples {
        let outages = self.led.iter().map(|partition| {
            let outage = sent.first_after(partition.get(), self.at);
            outage.unwrap_or(Duration::MAX)
        });
        outages.collect()
    }
}

fn of_outages(kills: &[Kill], sent: &Acknowledged) -> Vec<Measure> {
    let outages = |is_silent| -> Samples {
        let counted = kills.iter().filter(|kill| kill.is_silent == is_silent);
        counted
            .flat_map(|kill| kill.outages(sent).iter().collect::<Vec<_>>())
            .collect()
    };
    let (reported, silent) = (outages(false), outages(true));
    let mut measures = vec![
        Measure::below(
            "kill to first acknowledgement of a partition that it led, p50",
            reported.percentile(50),
            P50_MAX,
        ),
        Measure::below("worst", reported.worst(), WORST_MAX),
        Measure::reported("p90", shown(reported.percentile(90))),
    ];
    if silent.worst().is_some() {
        let what = "the same where it hung or its machine failed, p50";
        measures.push(Measure::reported(what, shown(silent.percentile(50))));
        measures.push(Measure::below("worst", silent.worst(), SILENT_WORST_MAX));
    }
    measures
}

async fn kill_leaders(
    testbed: &mut FigureCluster,
    count: u32,
    options: &FigureOptions,
    kills: &mut Vec<Kill>,
    say: ReportProgress<'_>,
) -> anyhow::Result<()> {
    for number in 0..count {
        testbed.wait_whole(WHOLE_TIMEOUT).await?;
        testbed.load_for(CALM).await;
        let leaders = testbed.leaders().await?;
        let (_, leader) = leaders[number as usize % leaders.len()];
        let of_node = leaders.iter().filter(|(_, one)| one.node == leader.node);
        let led: Vec<_> = of_node.map(|(partition, _)| *partition).collect();
        let id = node_of(leader)?;
        let at = testbed.now();
        let (is_silent, hangs) = (number % 2 == 1, number % 4 == 1);
        match (is_silent, hangs) {
            (_, true) => testbed.cluster.pause(id)?,
            (true, false) => testbed.kill_with_machine(id)?,
            (false, false) => testbed.kill(id)?,
        }
        testbed.note_fault("leader-killed");
        let is_at_once = number % 4 == 0;
        if is_at_once {
            testbed.start_again(id).await?;
        }
        if testbed
            .wait_acknowledged(&led, at, WORST_MAX)
            .await
            .is_err()
        {
            let reported = testbed.cluster.describe();
            fs::write(
                options.out.join(format!("outage-{}.txt", number + 1)),
                reported,
            )?;
            testbed.wait_acknowledged(&led, at, OUTAGE_TIMEOUT).await?;
        }
        if hangs {
            testbed.kill(id)?;
        }
        if !is_at_once {
            testbed.start_again(id).await?;
        }
        testbed.cluster.wait_ready(id, READY_TIMEOUT).await?;
        say(&format!(
            "{}: killed {}, which led {}",
            number + 1,
            id.name(),
            led.len()
        ));
        kills.push(Kill {
            at,
            node: id.get(),
            led,
            is_silent,
            starts: if is_at_once {
                "at once"
            } else {
                "after the failover"
            },
        });
    }
    Ok(())
}
