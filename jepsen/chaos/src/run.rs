//! Executes a run from the first record to the verdict.
//!
//! ```text
//!   topics ─► workloads ════════════════════════════╗ stop
//!             schedule: faults begin and end ─► heal ─► settle ─► final reads ─► completion ─► judge
//! ```

use std::time::Duration;

use flotilla_checker::history::{Action, ClientKind, Nanos};
use flotilla_checker::{Contract, Demand, History, Property, Report, Verdict, judge};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::availability::Availability;
use crate::completion;
use crate::fault::{FaultKind, REPLICAS};
use crate::final_phase;
use crate::nemesis::{FaultSpan, Nemesis, Schedule, ScheduleOptions};
use crate::recorder::Recorder;
use crate::resumption::{Work, wait_until_resumed};
use crate::workload::{self, ContextOptions, Workload, WorkloadContext};
use crate::world::World;

/// Time for which the workloads continue after the recovery of the cluster.
const SETTLE: Duration = Duration::from_secs(2);
/// Timeout for clients to finish their operations.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for the final reads of all replicas.
const FINAL_TIMEOUT: Duration = Duration::from_secs(300);
/// Timeout for the recovery after all faults have ended. By then every partition must accept and return records,
/// and clients must be able to do everything that they could do before.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The parameters of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunOptions {
    pub seed: u64,
    /// Duration of the fault injection.
    pub length: Duration,
    pub faults: Vec<FaultKind>,
    pub workloads: Vec<Workload>,
    /// Target rate of all workloads together, in records per second.
    pub rate: u32,
}

/// The result of a run.
#[derive(Clone, Debug)]
pub struct RunResult {
    pub options: RunOptions,
    /// The name of the [`World`].
    pub world: &'static str,
    pub node_count: usize,
    pub history: History,
    pub contract: Contract,
    pub judgement: RunVerdict,
    /// Duration of the workloads. Postponed faults can make it longer than requested.
    pub worked_for: Duration,
    pub spans: Vec<FaultSpan>,
    /// Faults that could not be begun or ended.
    pub troubles: Vec<String>,
    /// Failures that are independent of the history, such as nodes that panicked or did not recover.
    pub breakdowns: Vec<String>,
    pub availability: Availability,
    /// The metrics of the nodes in one line. Empty if unknown.
    pub summary: String,
    /// A description of the nodes, the links and their events at the end of the run.
    pub world_after: String,
}

/// The result of the checkers, combined with the failures of the nodes.
#[derive(Clone, Debug)]
pub struct RunVerdict {
    pub report: Report,
    pub ruling: CheckResult,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckResult {
    Pass,
    Fail,
    Unknown,
}

/// Executes a run on a cluster that is ready. `say` receives progress messages.
///
/// # Errors
///
/// If the run cannot start or the final reads cannot be set up. Later failures of the cluster are part of the result.
pub async fn execute_run<W: World>(
    world: &W,
    options: RunOptions,
    mut say: impl FnMut(&str) + Send,
) -> anyhow::Result<RunResult> {
    let recorder = Recorder::new();
    let stop = CancellationToken::new();
    let context = WorkloadContext::new(ContextOptions {
        recorder: recorder.clone(),
        client_addresses: world.client_addresses(),
        http_addresses: world.http_addresses(),
        seed: options.seed,
        rate: options.rate,
        stop: stop.clone(),
    });
    let mut processes = JoinSet::new();
    workload::start(&options.workloads, &context, &mut processes).await?;
    say(&format!("{} processes at work", processes.len()));

    let (kinds, nodes) = (options.faults.clone(), world.node_count());
    let drawn = ScheduleOptions::new(options.seed, nodes, kinds, options.length);
    let schedule = Schedule::draw(&drawn);
    let has_one_release = !world.is_upgrading().await;
    let mut nemesis = Nemesis::new(world, &context, &recorder);
    say(&format!(
        "{} faults in {:?}",
        schedule.steps.len(),
        options.length
    ));
    nemesis.run(&schedule, options.length, &stop).await;

    say("healing");
    let recovered = recover(&mut nemesis, &recorder, &options.workloads).await;
    let mut breakdowns: Vec<_> = recovered.into_iter().collect();
    breakdowns.iter().for_each(|breakdown| say(breakdown));
    sleep(SETTLE).await;
    let worked_for = Duration::from_nanos(recorder.now().get());
    stop.cancel();
    breakdowns.extend(end_all(&mut processes, &mut say).await);
    // If the cluster did not recover, most reads fail, so a shorter timeout is sufficient.
    let timeout = FINAL_TIMEOUT / if breakdowns.is_empty() { 1 } else { 6 };
    read_results(world, &context, &recorder, &options, timeout, &mut say).await?;
    if has_one_release {
        let workloads = &options.workloads;
        let checked = completion::check_totals(&context, &recorder, workloads, timeout, &mut say);
        breakdowns.extend(checked.await?);
    }

    breakdowns.extend(world.panics().await);
    let (world_after, summary) = (world.describe().await, world.summary().await);
    let (spans, troubles) = nemesis.into_notes();
    let history = recorder.history();
    say(&format!(
        "judging {} operations",
        history.operations().len()
    ));
    let availability = Availability::of(&history, &spans);
    breakdowns.extend(availability.standstills(&options.faults));
    let contract = contract(&schedule, nodes);
    let judgement = RunVerdict::of(&history, &contract, &breakdowns);
    Ok(RunResult {
        options,
        world: world.name(),
        node_count: nodes,
        availability,
        summary,
        worked_for,
        history,
        contract,
        judgement,
        spans,
        troubles,
        breakdowns,
        world_after,
    })
}

/// Ends all faults and waits for the recovery. Returns a description of the failure if there is one.
async fn recover<W: World>(
    nemesis: &mut Nemesis<'_, W>,
    recorder: &Recorder,
    workloads: &[Workload],
) -> Option<String> {
    match nemesis.heal().await {
        Ok(()) => resume(recorder, workloads).await,
        Err(error) => Some(format!("the cluster did not come back: {error:#}")),
    }
}

/// Waits until clients can do everything again. Returns a description of the operations that still fail.
async fn resume(recorder: &Recorder, workloads: &[Workload]) -> Option<String> {
    let left = wait_until_resumed(recorder, workloads, recorder.now(), RECOVERY_TIMEOUT).await;
    let left: Vec<_> = left.iter().map(Work::to_string).collect();
    let left = (!left.is_empty()).then(|| left.join(", "))?;
    Some(format!(
        "{RECOVERY_TIMEOUT:?} after healing no client has got any further with {left}"
    ))
}

/// Reads all replicas, and then waits for the work that clients left to the nodes. `timeout` applies to each step.
async fn read_results<W: World>(
    world: &W,
    context: &WorkloadContext,
    recorder: &Recorder,
    options: &RunOptions,
    timeout: Duration,
    mut say: impl FnMut(&str) + Send,
) -> anyhow::Result<()> {
    say("reading everything");
    final_phase::run(context, recorder, timeout).await?;
    note_deletions(world, recorder).await;
    say("waiting for the work of the nodes");
    completion::run(
        context,
        recorder,
        &options.workloads,
        &options.faults,
        timeout,
    )
    .await
}

async fn note_deletions<W: World>(world: &W, recorder: &Recorder) {
    let harness = recorder.process(ClientKind::Harness);
    for (partition, below) in world.deletions().await {
        harness.event(Action::RecordsDeleted { partition, below });
    }
}

/// Waits for the processes to end, and aborts those that do not. Returns a line for each one that has panicked.
async fn end_all(processes: &mut JoinSet<()>, mut say: impl FnMut(&str) + Send) -> Vec<String> {
    let mut panics = Vec::new();
    let ending = async {
        while let Some(ended) = processes.join_next().await {
            if let Err(error) = ended {
                panics.push(format!("a client has failed: {error}"));
            }
        }
    };
    if timeout(STOP_TIMEOUT, ending).await.is_err() {
        say("some clients were still waiting, and are left behind");
    }
    processes.shutdown().await;
    panics
}

/// The conditions under which a run is conclusive. Every scheduled kind of fault must have occurred and, unless all of
/// them can pass unnoticed, clients must have seen an unknown outcome.
fn contract(schedule: &Schedule, node_count: usize) -> Contract {
    let kinds = schedule.kinds();
    let faults = kinds
        .iter()
        .map(|kind| Demand::Fault(kind.event_name().to_owned()));
    let mut demands: Vec<_> = faults.collect();
    if !kinds.iter().all(|kind| kind.may_pass_unnoticed()) {
        demands.push(Demand::UnknownOutcome);
    }
    let within = u64::try_from(RECOVERY_TIMEOUT.as_nanos()).unwrap_or(u64::MAX);
    demands.extend([
        Demand::AcknowledgedRecord,
        Demand::Read,
        Demand::FinalReads {
            replicas: node_count.min(REPLICAS),
        },
        Demand::RecoveryWithin(Nanos::new(within)),
    ]);
    Contract::new(demands)
}

impl RunVerdict {
    pub fn of(history: &History, contract: &Contract, breakdowns: &[String]) -> Self {
        let report = judge(history, contract);
        let ruling = match report.verdict {
            _ if !breakdowns.is_empty() => CheckResult::Fail,
            Verdict::Invalid => CheckResult::Fail,
            Verdict::Unknown => CheckResult::Unknown,
            Verdict::Valid => CheckResult::Pass,
        };
        Self { report, ruling }
    }

    /// The last line of a run.
    pub fn line(&self, seed: u64) -> String {
        let coverage = &self.report.coverage;
        let count = |property| self.report.counts.get(&property).copied().unwrap_or(0);
        let lost = count(Property::LostWrite) + count(Property::Unseen);
        format!(
            "verdict: {} seed={seed} acknowledged={} unknown={} lost={lost} duplicated={} faults={}",
            self.ruling.word(),
            coverage.acknowledged_records,
            coverage.unknown_changes,
            count(Property::Duplicate),
            coverage.faults.values().sum::<usize>(),
        )
    }
}

impl RunResult {
    /// The lines that are printed before the verdict.
    pub fn remarks(&self) -> Vec<String> {
        let mut lines = [self.breakdowns.as_slice(), &self.troubles].concat();
        if !self.summary.is_empty() {
            lines.push(self.summary.clone());
        }
        lines.push(format!("availability: {}", self.availability));
        lines
    }

    /// The periods in which a partition accepted no records although it should have, each with the faults around that
    /// time.
    pub fn silences(&self) -> Vec<String> {
        let silences = self.availability.silences.iter().map(|silence| {
            let faults = silence.faults(&self.spans);
            let faults: Vec<_> = faults.iter().map(FaultKind::to_string).collect();
            let near = match faults.as_slice() {
                [] => "no fault was near".to_owned(),
                faults => format!("near {}", faults.join(", ")),
            };
            format!("nothing was written to {silence}, {near}")
        });
        silences.collect()
    }
}

impl CheckResult {
    pub const fn word(self) -> &'static str {
        match self {
            Self::Pass => "PASS",
            Self::Fail => "FAIL",
            Self::Unknown => "UNKNOWN",
        }
    }

    /// The exit code of the process.
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Pass => 0,
            Self::Fail => 1,
            Self::Unknown => 2,
        }
    }
}
