//! Runs many seeds and summarizes the results.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::ValueEnum;

use crate::children::{Task, run_all};
use crate::nemesis::POWER_CUT_IN_REWRITE;
use crate::page::page;
use crate::run::Outcome;
use crate::scenario::Scenario;

/// Seeds that revealed a defect. They always run first.
const REGRESSIONS: &str = include_str!("../regressions.txt");
const PROGRESS_PERIOD: Duration = Duration::from_secs(10);
/// One in this many seeds of a scenario runs twice, to verify that runs are reproducible.
const REPLAY_ONE_IN: usize = 25;
/// So many runs of `crashes` must include complete and interrupted rewrites.
const REWRITING_RUNS: usize = 20;

#[derive(clap::Args)]
pub(crate) struct RunArguments {
    /// Number of seeds.
    #[arg(long, default_value_t = 1_500)]
    pub(crate) seeds: u64,
    /// First seed.
    #[arg(long, default_value_t = 1)]
    pub(crate) from: u64,
    /// Runs only this scenario, with every seed. Default: crashes with every seed, and the others with some.
    #[arg(long)]
    pub(crate) scenario: Option<Scenario>,
    /// Number of runs in parallel.
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    /// Duration of the fault phase of each run, in milliseconds of simulated time.
    #[arg(long, default_value_t = 20_000)]
    pub(crate) faulty_ms: u64,
    /// Path of the report.
    #[arg(long, default_value = "sim-report.html")]
    report: PathBuf,
}

/// Totals of all runs.
#[derive(Default)]
pub(crate) struct Sums {
    clean: u64,
    unknown: Vec<u64>,
    pub(crate) broken: Vec<(Task, Outcome)>,
    replayed: u64,
    /// Trace hashes by scenario, seed and duration of the fault phase.
    traces: BTreeMap<(Scenario, u64, u64), u64>,
    operations: usize,
    leaderships: usize,
    simulated_ms: u64,
    rewritten_bytes: u64,
    pub(crate) faults: BTreeMap<String, usize>,
}

pub(crate) fn run(arguments: &RunArguments) -> anyhow::Result<ExitCode> {
    let tasks = tasks(arguments)?;
    let count = tasks.len();
    println!(
        "{count} runs of 3 nodes, each in a process of its own, {} at a time",
        arguments.jobs
    );
    let began = Instant::now();
    let mut told = began;
    let mut sums = Sums::default();
    run_all(tasks, arguments.jobs, |task, outcome| {
        sums.add(task, outcome);
        if told.elapsed() >= PROGRESS_PERIOD {
            told = Instant::now();
            println!("  {}", sums.line(began.elapsed()));
        }
        true
    })?;
    let took = began.elapsed();
    for (task, outcome) in &sums.broken {
        println!("{}", told_of(task, outcome));
    }
    if sums.lacks_rewriting() {
        println!(
            "no rewrite of a segment was completed, or none was interrupted; try a larger --faulty-ms"
        );
    }
    std::fs::write(&arguments.report, page(&sums, took, arguments)?)
        .with_context(|| format!("{} cannot be written", arguments.report.display()))?;
    println!("report: {}", arguments.report.display());
    println!("verdict: {} {}", sums.verdict(), sums.line(took));
    Ok(match sums.verdict() {
        "PASS" => ExitCode::SUCCESS,
        "FAIL" => ExitCode::FAILURE,
        _ => ExitCode::from(2),
    })
}

fn tasks(arguments: &RunArguments) -> anyhow::Result<Vec<Task>> {
    let mut tasks = regressions()?;
    tasks.retain(|task| arguments.scenario.is_none_or(|only| only == task.scenario));
    for &scenario in Scenario::value_variants() {
        let seeds = arguments.from..arguments.from + arguments.seeds;
        let seeds = seeds.filter(|seed| match arguments.scenario {
            Some(only) => only == scenario,
            None => scenario.is_tried_with(*seed),
        });
        for (number, seed) in seeds.enumerate() {
            let task = Task::new(scenario, seed, arguments.faulty_ms);
            if number.is_multiple_of(REPLAY_ONE_IN) {
                tasks.push(task.clone());
            }
            tasks.push(task);
        }
    }
    Ok(tasks)
}

/// Each line contains a scenario, a seed, the duration of its fault phase in milliseconds, and the reason why it is kept.
fn regressions() -> anyhow::Result<Vec<Task>> {
    let lines = REGRESSIONS.lines().filter(|line| !line.starts_with('#'));
    let task = |line: &str| {
        let mut words = line.split_whitespace();
        let scenario = words
            .next()
            .and_then(|name| Scenario::from_str(name, false).ok());
        let mut number = || words.next()?.parse().ok();
        let task = scenario.and_then(|scenario| Some(Task::new(scenario, number()?, number()?)));
        task.with_context(|| {
            format!("a regression must be a scenario, a seed and milliseconds: {line:?}")
        })
    };
    lines.filter(|line| !line.is_empty()).map(task).collect()
}

pub(crate) fn told_of(task: &Task, outcome: &Outcome) -> String {
    let (scenario, seed, faulty_ms) = (task.scenario, task.seed, task.faulty_ms);
    let mut text = format!(
        "seed {seed} (replay: flotilla-sim seed {seed} --scenario {scenario} --faulty-ms {faulty_ms}):"
    );
    for (name, what) in &outcome.broken {
        let _ = write!(text, "\n  {name}: {what}");
    }
    text
}

impl Sums {
    fn add(&mut self, task: &Task, mut outcome: Outcome) {
        self.operations += outcome.operations;
        self.leaderships += outcome.leaderships;
        self.simulated_ms += outcome.simulated_ms;
        self.rewritten_bytes += outcome.rewritten_bytes;
        for fault in &outcome.faults {
            *self.faults.entry(fault.name.clone()).or_default() += 1;
        }
        let run = (task.scenario, task.seed, task.faulty_ms);
        let trace = self.traces.insert(run, outcome.trace);
        if let Some(trace) = trace {
            self.replayed += 1;
            if trace != outcome.trace {
                let what = format!(
                    "one run has the trace {trace:016x}, another {:016x}",
                    outcome.trace
                );
                outcome.broken.insert("replay".to_owned(), what);
            }
        }
        if !outcome.broken.is_empty() {
            self.broken.push((task.clone(), outcome));
        } else if outcome.unmet.is_empty() {
            self.clean += 1;
        } else {
            self.unknown.push(outcome.seed);
        }
    }

    fn interrupted_rewrites(&self) -> usize {
        self.faults.get(POWER_CUT_IN_REWRITE).copied().unwrap_or(0)
    }

    fn lacks_rewriting(&self) -> bool {
        let runs = self
            .traces
            .keys()
            .filter(|(scenario, ..)| *scenario == Scenario::Crashes);
        runs.count() >= REWRITING_RUNS
            && (self.rewritten_bytes == 0 || self.interrupted_rewrites() == 0)
    }

    /// `PASS` requires at least one clean run, and no broken or inconclusive one.
    pub(crate) fn verdict(&self) -> &'static str {
        match (self.broken.is_empty(), self.unknown.is_empty()) {
            (false, _) => "FAIL",
            (true, true) if self.clean > 0 && !self.lacks_rewriting() => "PASS",
            (true, _) => "UNKNOWN",
        }
    }

    pub(crate) fn line(&self, took: Duration) -> String {
        let runs = self.clean + (self.unknown.len() + self.broken.len()) as u64;
        format!(
            "runs={runs} clean={} unknown={} broken={} replayed={} operations={} leaderships={} \
             faults={} rewritten_bytes={} interrupted_rewrites={} simulated_hours={:.1} runs_per_minute={:.0}",
            self.clean,
            self.unknown.len(),
            self.broken.len(),
            self.replayed,
            self.operations,
            self.leaderships,
            self.faults.values().sum::<usize>(),
            self.rewritten_bytes,
            self.interrupted_rewrites(),
            self.simulated_ms as f64 / 3_600_000.0,
            runs as f64 * 60.0 / took.as_secs_f64().max(0.001),
        )
    }
}
