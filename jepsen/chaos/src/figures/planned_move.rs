//! **planned-move.** Transfers leaderships while producers send: by command, and by stopping a node. No send may
//! fail, and no partition may be interrupted for long.

use std::time::Duration;

use flotilla_checker::history::Nanos;
use flotilla_client::NodeId;
use serde_json::json;

use super::acknowledged::{Acknowledged, Samples};
use super::figure_cluster::{FigureCluster, FigureClusterOptions, READY_TIMEOUT, WHOLE_TIMEOUT};
use super::measured::{Measure, Measured, of_judgement, shown};
use super::{Figure, FigureOptions, ReportProgress};
use crate::workload::Stream;

const STREAM: Stream = Stream {
    topic: "moved",
    partitions: 6,
    period: Duration::from_millis(10),
    batch: 4,
};
const MOVES: u32 = 24;
/// Time between two moves.
const CALM: Duration = Duration::from_secs(1);
const GAP_MAX: Duration = Duration::from_millis(300);

/// A requested transfer of leadership. It may have failed.
struct Move {
    what: String,
    partitions: Vec<u32>,
    begun_at: Nanos,
    ended_at: Nanos,
    is_done: bool,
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
        // Only the operator may transfer leaderships.
        settings: &[("broker.leader_balance_ms", "\"off\"")],
    })
    .await?;
    testbed.wait_whole(WHOLE_TIMEOUT).await?;
    testbed.load_for(CALM).await;
    let (mut ordered, mut stops) = (Vec::new(), Vec::new());
    let count = options.rounds.unwrap_or(MOVES);
    let mut went = order_moves(&mut testbed, count, &mut ordered, say).await;
    if went.is_ok() {
        went = stop_nodes(&mut testbed, &mut stops, say).await;
    }
    if let Err(error) = went {
        testbed.note_breakdown(format!("the run broke off: {error:#}"));
    }
    testbed.keep_logs(&options.out)?;
    let conclusion = testbed.conclude(&["leader-moved", "node-stopped"]).await?;
    conclusion.keep(&options.out)?;
    let sent = Acknowledged::of(&conclusion.history, STREAM.topic);
    let (by_order, by_stop) = (gaps(&sent, &ordered), gaps(&sent, &stops));
    let done = ordered.iter().filter(|one| one.is_done).count();
    let mut measures = vec![
        Measure::at_least("moves by command", done as u64, u64::from(count.min(20))),
        Measure::none("moves that did not come about", ordered.len() - done),
        Measure::below(
            "longest gap in a move by command",
            by_order.worst(),
            GAP_MAX,
        ),
        Measure::below("longest gap while a node stops", by_stop.worst(), GAP_MAX),
        Measure::none("failed sends", sent.failed_count()),
    ];
    measures.extend(of_judgement(&conclusion.judgement, &conclusion.breakdowns));
    let reported = |one: &Move| {
        let gap = gaps(&sent, std::slice::from_ref(one)).worst();
        json!({ "what": one.what, "gap": shown(gap), "done": one.is_done })
    };
    Ok(Measured {
        figure: Figure::PlannedMove.name(),
        seed: options.seed,
        measures,
        details: json!({ "moves": ordered.iter().chain(&stops).map(reported).collect::<Vec<_>>() }),
    })
}

/// Transfers the leadership of one partition after the other to the next node.
async fn order_moves(
    testbed: &mut FigureCluster,
    count: u32,
    moves: &mut Vec<Move>,
    say: ReportProgress<'_>,
) -> anyhow::Result<()> {
    let topic = testbed.topic();
    for number in 0..count {
        let leaders = testbed.leaders().await?;
        let (partition, leader) = leaders[number as usize % leaders.len()];
        let to = NodeId::new(leader.node.get() % 3 + 1);
        let begun_at = testbed.now();
        let admin = testbed.admin();
        let moved = admin.transfer_leader(&topic.name, partition, to).await;
        testbed.note_fault("leader-moved");
        testbed.load_for(CALM).await;
        let what = match &moved {
            Ok(_) => format!("{partition} from node {} to node {to}", leader.node),
            Err(error) => format!("{partition} did not go to node {to}: {error}"),
        };
        say(&what);
        moves.push(Move {
            what,
            partitions: vec![partition.get()],
            begun_at,
            ended_at: testbed.now(),
            is_done: moved.is_ok(),
        });
    }
    Ok(())
}

/// Stops one node after the other gracefully, and starts it again.
async fn stop_nodes(
    testbed: &mut FigureCluster,
    stops: &mut Vec<Move>,
    say: ReportProgress<'_>,
) -> anyhow::Result<()> {
    for id in testbed.cluster.ids() {
        testbed.wait_whole(WHOLE_TIMEOUT).await?;
        let leaders = testbed.leaders().await?;
        let led = leaders
            .iter()
            .filter(|(_, leader)| leader.node.get() == id.get());
        let partitions: Vec<_> = led.map(|(partition, _)| partition.get()).collect();
        let begun_at = testbed.now();
        testbed.cluster.stop(id).await?;
        testbed.note_fault("node-stopped");
        testbed.load_for(CALM).await;
        let what = format!("stopped {}, which led {}", id.name(), partitions.len());
        say(&what);
        stops.push(Move {
            what,
            partitions,
            begun_at,
            ended_at: testbed.now(),
            is_done: true,
        });
        testbed.cluster.start_node(id)?;
        testbed.cluster.wait_ready(id, READY_TIMEOUT).await?;
    }
    Ok(())
}

/// For each move, the longest time without an acknowledgement from each of its partitions.
fn gaps(sent: &Acknowledged, moves: &[Move]) -> Samples {
    let of_move = |one: &Move| {
        let gaps = one
            .partitions
            .iter()
            .map(|partition| sent.longest_gap(*partition, one.begun_at, one.ended_at));
        gaps.collect::<Vec<_>>()
    };
    moves.iter().flat_map(of_move).collect()
}
