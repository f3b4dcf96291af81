//! A short run passes the checks, and a manipulated history does not.

use std::time::Duration;

use flotilla_chaos_cluster::{Disk, find_binary};
use flotilla_checker::history::{Action, Offset, Outcome, TopicPartition};
use flotilla_checker::{History, Property, Unmet};

use super::MACHINE;
use crate::{
    CheckResult, FaultKind, FullWorld, NodeOptions, RunOptions, RunResult, RunVerdict, Workload,
    execute_run, write_files,
};

const SEED: u64 = 11;
/// Records per second. Unoptimised nodes on two cores must keep up.
const RATE: u32 = 600;

async fn short_run() -> RunResult {
    let binary = find_binary().expect("`make dev` builds the binary");
    let world = FullWorld::on_directories(&binary, 3, SEED, &NodeOptions::default())
        .await
        .unwrap();
    let options = RunOptions {
        seed: SEED,
        length: Duration::from_secs(12),
        faults: vec![FaultKind::KillLeader, FaultKind::Pause],
        workloads: Workload::defaults(),
        rate: RATE,
    };
    let result = execute_run(&world, options, |what| eprintln!("{what}")).await;
    result.unwrap()
}

/// Takes a record that was acknowledged out of everything that was read, and says where it was.
fn hide_a_record(history: &mut History) -> (TopicPartition, Offset) {
    let acknowledged = history.operations().iter().find_map(|operation| {
        let Action::Produce(call) = &operation.action else {
            return None;
        };
        let (_, response) = call.outcome.ok()?;
        // Compaction may remove a record with a key.
        let is_in_the_middle =
            response.places[0].offset > Offset::new(20) && call.request.records[0].key.is_none();
        is_in_the_middle.then(|| (call.request.partition.clone(), response.places[0].offset))
    });
    let (partition, offset) = acknowledged.unwrap();
    for operation in history.operations_mut() {
        match &mut operation.action {
            Action::Fetch(call) => {
                if let Outcome::Ok { response, .. } = &mut call.outcome
                    && let Some(records) = response.records.get_mut(&partition)
                {
                    records.retain(|record| record.offset != offset);
                }
            }
            Action::FinalRead(call) if call.request.partition == partition => {
                if let Outcome::Ok { response, .. } = &mut call.outcome {
                    response.records.retain(|record| record.offset != offset);
                }
            }
            _ => {}
        }
    }
    (partition, offset)
}

/// Goal: power goes out, on one node or on all at once, and links break; nothing that was acknowledged is lost.
#[tokio::test(flavor = "multi_thread")]
async fn power_cuts_and_broken_links_lose_nothing() {
    let _machine = MACHINE.lock().await;
    if let Err(reason) = Disk::can_mount() {
        eprintln!("skipped: {reason}");
        return;
    }
    let binary = find_binary().expect("`make dev` builds the binary");
    let world = FullWorld::start(&binary, 3, SEED).await.unwrap();
    let options = RunOptions {
        seed: SEED,
        length: Duration::from_secs(20),
        faults: vec![FaultKind::PowerCut, FaultKind::Isolate],
        workloads: Workload::defaults(),
        // After a power cut, the nodes also have to catch up.
        rate: RATE / 2,
    };
    let result = execute_run(&world, options, |what| eprintln!("{what}")).await;
    let run = result.unwrap();
    let report = &run.judgement.report;
    assert_ne!(
        run.judgement.ruling,
        CheckResult::Fail,
        "{report} {:?}",
        run.breakdowns
    );
    assert!(report.coverage.faults.contains_key("power-cut"));
    assert!(report.coverage.faults.contains_key("node-isolated"));
    // Links between nodes are told apart by where nodes dial from; a cut of another one would cut nothing.
    let mut strangers = run
        .world_after
        .lines()
        .filter(|line| line.starts_with("stranger"));
    assert!(
        strangers.all(|line| line.contains("; 0 connections")),
        "{}",
        run.world_after
    );
    assert!(report.coverage.acknowledged_records > 1_000);
}

/// Goal: a node is gone with its disk, another one takes its place, and every replica has everything again.
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_node_is_replaced_and_nothing_is_lost() {
    let _machine = MACHINE.lock().await;
    let binary = find_binary().expect("`make dev` builds the binary");
    let world = FullWorld::on_directories(&binary, 3, SEED, &NodeOptions::default())
        .await
        .unwrap();
    let options = RunOptions {
        seed: SEED,
        length: Duration::from_secs(8),
        faults: vec![FaultKind::NodeLost],
        workloads: vec![Workload::Assigned, Workload::Idempotent],
        rate: RATE,
    };
    let result = execute_run(&world, options, |what| eprintln!("{what}")).await;
    let run = result.unwrap();
    let report = &run.judgement.report;
    assert_ne!(
        run.judgement.ruling,
        CheckResult::Fail,
        "{report} {:?}",
        run.breakdowns
    );
    assert!(report.coverage.faults.contains_key("node-lost"));
    assert!(run.world_after.contains("takes the place of node"));
    assert!(
        report.unmet.iter().all(|gap| {
            // Whether a call is left without a response in so short a time is up to chance.
            matches!(gap, Unmet::UnknownOutcome)
        }),
        "{report}"
    );
}

/// Goal: while leaders are killed and nodes stand still, clients lose nothing and get nothing twice, and
/// the run says so. If one record were missing, it would say that.
#[tokio::test(flavor = "multi_thread")]
async fn short_run_passes_and_fails_once_a_record_is_hidden() {
    let _machine = MACHINE.lock().await;
    let run = short_run().await;
    eprintln!("{}", run.judgement.line(SEED));
    let report = &run.judgement.report;
    // Whether a call is left without a response in so short a time is up to chance.
    assert_ne!(run.judgement.ruling, CheckResult::Fail, "{report}");
    assert!(report.coverage.faults.contains_key("leader-killed"));
    assert!(report.coverage.faults.contains_key("node-paused"));
    assert!(report.coverage.acknowledged_records > 1_000);

    let directory = tempfile::tempdir().unwrap();
    write_files(&run, directory.path()).unwrap();
    let lines = std::fs::File::open(directory.path().join("history.jsonl")).unwrap();
    let mut history = History::read_json_lines(lines).unwrap();
    assert_eq!(history, run.history, "what was written is what happened");

    let (partition, offset) = hide_a_record(&mut history);
    let judgement = RunVerdict::of(&history, &run.contract, &[]);
    assert_eq!(judgement.ruling, CheckResult::Fail);
    assert_eq!(judgement.report.counts[&Property::LostWrite], 1);
    let result = judgement.report.to_string();
    assert!(
        result.contains(&format!("at offset {offset} and never read")),
        "{result}"
    );
    assert!(result.contains(&partition.to_string()));
    assert!(judgement.line(SEED).starts_with("verdict: FAIL seed=11 "));
}

/// Goal: a queue keeps its guarantees while nodes are killed and restarted.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes about a minute"]
async fn queue_survives_kills_and_restarts() {
    Box::pin(assert_queue_passes(vec![
        FaultKind::KillAll,
        FaultKind::RollingRestart,
    ]))
    .await;
}

/// Goal: without a fault, only its own worker makes a job run again or use an attempt.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes about a minute"]
async fn queue_without_faults_repeats_no_finished_job() {
    Box::pin(assert_queue_passes(Vec::new())).await;
}

async fn assert_queue_passes(faults: Vec<FaultKind>) {
    let _machine = MACHINE.lock().await;
    let binary = find_binary().expect("`make dev` builds the binary");
    let world = FullWorld::on_directories(&binary, 3, SEED, &NodeOptions::default())
        .await
        .unwrap();
    let options = RunOptions {
        seed: SEED,
        length: Duration::from_secs(30),
        faults,
        workloads: vec![Workload::Queues],
        rate: 100,
    };
    let result = execute_run(&world, options, |what| eprintln!("{what}")).await;
    let run = result.unwrap();
    let report = &run.judgement.report;
    eprintln!("{report}{}", run.judgement.line(SEED));
    assert_ne!(
        run.judgement.ruling,
        CheckResult::Fail,
        "{:?}",
        run.breakdowns
    );
    assert!(report.coverage.accepted_deliveries > 100);
    assert!(report.coverage.dead_letters > 0);
}
