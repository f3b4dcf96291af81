//! `chaos run` runs workloads and faults on local processes (three by default) or on the containers of a compose
//! file. `chaos figure` runs the measurements for the guarantees, and `chaos histories` tests change capture.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail};
use clap::{Parser, Subcommand};
use flotilla_chaos::{
    CaptureHistory, CheckResult, ContainerWorld, FaultKind, Figure, FigureOptions, FullWorld,
    HistoryOptions, HistoryVerdict, NodeOptions, RunOptions, UnknownWorkloadError, Workload, World,
    execute_run, run_histories, write_files,
};
use flotilla_chaos_cluster::{Clocks, find_binary};
use tokio::signal::unix::{SignalKind, signal};

/// Injects faults into a cluster and checks the operations of its clients.
#[derive(Debug, Parser)]
#[command(name = "chaos", version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Starts nodes on this machine and runs workloads while faults are injected.
    ///
    /// The last line is the verdict. The exit code is 0 if all guarantees were kept, 1 if one was violated, and 2 if
    /// the run is inconclusive. All nodes are stopped at the end of the run, even after Ctrl-C.
    Run(Run),
    /// Lists the values of --faults with a description.
    Faults,
    /// Measures the guarantees, each figure on its own cluster. Needs root.
    ///
    /// Prints every value with its limit, and a row for FAULTS.md. The exit code is 0 if all limits were met, 1 if one
    /// was missed, and 2 if a figure could not be measured. All nodes are stopped at the end of the command, also
    /// after Ctrl-C.
    Figure(FigureRun),
    /// Plays seeded histories of a PostgreSQL database and its connector.
    ///
    /// After each history, the topics must equal the tables, or the connector must have stopped with a reason. The exit code
    /// is 0 if that holds for all, 1 if it does not, and 2 if a history could not be played. PG_BIN selects the version of
    /// PostgreSQL.
    Histories(HistoriesRun),
}

#[derive(Debug, clap::Args)]
struct HistoriesRun {
    /// Seed of the first history. The others have the next ones.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of histories.
    #[arg(long, default_value_t = 1)]
    count: u64,
    /// Number of histories that run at a time.
    #[arg(long, default_value_t = 4)]
    jobs: usize,
    /// Begin no history after this many seconds.
    #[arg(long)]
    seconds: Option<u64>,
    /// For a release that has no `connector verify`.
    #[arg(long)]
    without_verify: bool,
    /// PgBouncer 1.23 or newer, through which some histories connect.
    #[arg(long, value_name = "PROGRAM")]
    pooler: Option<PathBuf>,
    /// Only print the steps.
    #[arg(long)]
    print: bool,
}

#[derive(Debug, clap::Args)]
struct Run {
    /// Seed of all random decisions.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Duration of the fault injection in seconds.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    #[arg(long, default_value_t = 3)]
    nodes: usize,
    /// Number of zones, to which the nodes are assigned in turn. Default: the nodes have no zones.
    #[arg(long)]
    zones: Option<NonZeroU64>,
    /// How nodes are run.
    #[arg(long, value_enum, default_value_t = WorldKind::Full)]
    world: WorldKind,
    /// The compose file for the world `containers`. Its default ports are not used, so that your own cluster can keep
    /// running.
    #[arg(
        long,
        value_name = "FILE",
        default_value = "cluster/docker-compose.yml"
    )]
    compose_file: PathBuf,
    /// Faults to inject, separated by commas: see `chaos faults`. Default: all that are possible.
    #[arg(long, value_delimiter = ',')]
    faults: Vec<FaultKind>,
    /// Workloads to run, separated by commas, or `all`. Default: all but `kafka`, `services`, `transactions`,
    /// `kafka-transactions`, `conditional`, `queues` and `share-groups`. Those of Kafka need the Python package
    /// confluent-kafka.
    #[arg(long, value_delimiter = ',', value_parser = workloads)]
    workloads: Vec<BTreeSet<Workload>>,
    /// A setting for every node, such as `log.level="debug"`. Overrides the default of chaos runs. May be repeated.
    #[arg(long = "set", value_name = "KEY=TOML", value_parser = setting)]
    settings: Vec<(String, String)>,
    /// Start the nodes with this binary of an earlier release. Each rolling-restart upgrades one of them, after 15 seconds.
    /// Before the last one, the others go back and are upgraded again.
    #[arg(long, value_name = "BINARY")]
    upgrade_from: Option<PathBuf>,
    /// Let the nodes erase deleted records every five seconds, and fail unless they rewrite segments.
    #[arg(long, conflicts_with = "upgrade_from")]
    rewriting: bool,
    /// Target rate of all workloads together, in records per second.
    #[arg(long, default_value_t = 5_000)]
    rate: u32,
    /// Directory for the history and the report.
    #[arg(long, value_name = "DIR", default_value = "chaos-run")]
    out: PathBuf,
}

#[derive(Debug, clap::Args)]
struct FigureRun {
    /// `all`, or: planned-move, one-way, slow-leader-disk, power-cuts, leader-kills, lost-majority,
    /// corruption-live, corruption-single, corruption-offline, soak.
    #[arg(required = true, value_name = "FIGURE")]
    figures: Vec<String>,
    /// Seed of all random decisions.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of times that the fault of a figure is injected; for one-way, slow-leader-disk and soak, the duration in
    /// seconds; for `alerts`, the seconds without faults; for rolling-restart and lost-majority, the backlog in MiB.
    /// Default: the number that the figure requires.
    #[arg(long)]
    rounds: Option<u32>,
    /// Directory for histories, node logs and figure.json, with one subdirectory per figure.
    #[arg(long, value_name = "DIR", default_value = "chaos-figures")]
    out: PathBuf,
}

/// How nodes are run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum WorldKind {
    /// Processes with disks whose power can be cut; needs root
    Full,
    /// Processes with directories on a shared disk
    Processes,
    /// Containers of a compose file, with the image that `make image` builds
    Containers,
}

fn main() -> ExitCode {
    let command = Arguments::parse().command;
    let runtime = match tokio::runtime::Runtime::new() {
        Ok(runtime) => runtime,
        Err(error) => return give_up(&error.into()),
    };
    let outcome = runtime.block_on(async {
        tokio::select! {
            outcome = Box::pin(execute(&command)) => outcome,
            outcome = interrupted() => outcome,
        }
    });
    match outcome {
        Ok(code) => code,
        Err(error) => give_up(&error),
    }
}

/// Returns on SIGINT or SIGTERM, so that the nodes are stopped before the process exits.
async fn interrupted() -> anyhow::Result<ExitCode> {
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        pressed = tokio::signal::ctrl_c() => pressed?,
        _ = terminate.recv() => {}
    }
    Err(anyhow!("interrupted"))
}

async fn execute(command: &Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Run(run) => Box::pin(start_run(run)).await,
        Command::Faults => {
            list_faults();
            Ok(ExitCode::SUCCESS)
        }
        Command::Figure(run) => Box::pin(measure_figures(run)).await,
        Command::Histories(run) => Box::pin(play_histories(run)).await,
    }
}

async fn start_run(run: &Run) -> anyhow::Result<ExitCode> {
    let (nodes, seed) = (run.nodes, run.seed);
    let options = NodeOptions {
        clocks: Clocks::Shared,
        zones: run.zones,
        settings: run.settings.clone(),
        upgrade_from: run.upgrade_from.clone(),
        must_rewrite: run.rewriting,
    };
    match run.world {
        WorldKind::Full => {
            let options = NodeOptions {
                clocks: clocks(&run.faults)?,
                ..options
            };
            let world = FullWorld::start_with(&broker()?, nodes, seed, &options).await?;
            Box::pin(run_and_report(run, &world)).await
        }
        WorldKind::Processes => {
            let world = FullWorld::on_directories(&broker()?, nodes, seed, &options).await?;
            Box::pin(run_and_report(run, &world)).await
        }
        WorldKind::Containers => {
            if run.zones.is_some() || run.upgrade_from.is_some() || run.rewriting {
                bail!(
                    "--zones, --upgrade-from and --rewriting do not apply to containers: the compose file has their settings"
                );
            }
            refuse_impossible(&run.faults, &ContainerWorld::FAULT_KINDS)?;
            let world = ContainerWorld::start(&run.compose_file).await?;
            let count = world.node_count();
            if count != nodes {
                bail!("the compose file has {count} nodes: say --nodes {count}");
            }
            Box::pin(run_and_report(run, &world)).await
        }
    }
}

fn broker() -> anyhow::Result<PathBuf> {
    find_binary().context(
        "there is no broker to run: `make dev` builds it, and FLOTILLA_BIN names another one",
    )
}

/// Each node has its own clock if the run may include clock jumps. If that fault is requested but not possible, the
/// error gives the reason.
fn clocks(faults: &[FaultKind]) -> anyhow::Result<Clocks> {
    let is_named = faults.contains(&FaultKind::ClockJump);
    match Clocks::can_be_set() {
        Ok(()) if is_named || faults.is_empty() => Ok(Clocks::Own),
        Err(error) if is_named => Err(error).context("clock-jump cannot happen here"),
        _ => Ok(Clocks::Shared),
    }
}

#[expect(clippy::print_stdout, reason = "the list is the output")]
fn list_faults() {
    for kind in FaultKind::ALL {
        println!("{:<22}{}", kind.name(), kind.summary());
    }
}

#[expect(clippy::print_stdout, reason = "the verdicts are the output")]
async fn play_histories(run: &HistoriesRun) -> anyhow::Result<ExitCode> {
    let seeds = run.seed..run.seed.saturating_add(run.count);
    if run.print {
        seeds.for_each(|seed| println!("-- seed {seed}\n{}", CaptureHistory::generate(seed)));
        return Ok(ExitCode::SUCCESS);
    }
    broker()?;
    let options = HistoryOptions {
        seeds: seeds.collect(),
        jobs: run.jobs,
        time_max: run.seconds.map(Duration::from_secs),
        verifies: !run.without_verify,
        pooler: run.pooler.clone(),
    };
    let [equal, stopped, violated] = [const { Cell::new(0_u64) }; 3];
    let report = |history: &CaptureHistory, verdict: &HistoryVerdict, time: Duration| {
        let (seed, hazards) = (history.seed, &history.hazards);
        println!(
            "seed {seed} {hazards:?} in {:.1} s: {verdict}",
            time.as_secs_f64()
        );
        let count = match verdict {
            HistoryVerdict::Equal => &equal,
            HistoryVerdict::Stopped(_) | HistoryVerdict::Recovered(_) => &stopped,
            HistoryVerdict::Violated(_) => &violated,
        };
        count.set(count.get() + 1);
    };
    run_histories(&options, report).await?;
    let (equal, stopped, violated) = (equal.get(), stopped.get(), violated.get());
    println!("{equal} equal, {stopped} stopped with a reason, {violated} violated");
    if violated > 0 {
        println!("`chaos histories --seed N` plays a history again, and --print shows its steps");
    }
    Ok(ExitCode::from(u8::from(violated > 0)))
}

/// Measures the figures one after the other. If one cannot be measured, the others still are.
#[expect(clippy::print_stdout, reason = "the values are the output")]
async fn measure_figures(run: &FigureRun) -> anyhow::Result<ExitCode> {
    let mut figures = Vec::new();
    for name in &run.figures {
        match name.as_str() {
            "all" => figures.extend(Figure::ALL),
            name => figures.push(name.parse()?),
        }
    }
    let options = FigureOptions {
        seed: run.seed,
        rounds: run.rounds,
        out: run.out.clone(),
        binary: broker()?,
    };
    let started = Instant::now();
    let mut worst = 0;
    for figure in figures {
        let say = move |what: &str| progress(started, &format!("{figure}: {what}"));
        let code = match Box::pin(figure.measure(&options, &say)).await {
            Ok(measured) => {
                println!("{figure}, seed {}", run.seed);
                for measure in &measured.measures {
                    println!("  {measure}");
                }
                println!("{}", measured.row());
                u8::from(!measured.is_reached())
            }
            Err(error) => {
                println!("{figure}: not measured: {error:#}");
                2
            }
        };
        worst = worst.max(code);
    }
    Ok(ExitCode::from(worst))
}

#[expect(clippy::print_stdout, reason = "the verdict is the output")]
async fn run_and_report<W: World>(run: &Run, world: &W) -> anyhow::Result<ExitCode> {
    let possible = world.fault_kinds();
    refuse_impossible(&run.faults, &possible)?;
    let supported = world.workloads();
    let named: BTreeSet<_> = run.workloads.iter().flatten().copied().collect();
    let named: Vec<_> = named.into_iter().collect();
    if let Some(workload) = named.iter().find(|workload| !supported.contains(workload)) {
        bail!("the workload {workload} is not possible in this world: see --world");
    }
    let mut defaults = Workload::defaults();
    defaults.retain(|workload| supported.contains(workload));
    let options = RunOptions {
        seed: run.seed,
        length: Duration::from_secs(run.seconds),
        faults: or_all(&run.faults, &possible),
        workloads: or_all(&named, &defaults),
        rate: run.rate,
    };
    let started = Instant::now();
    let say = |what: &str| progress(started, what);
    let result = match execute_run(world, options, say).await {
        Ok(result) => result,
        Err(error) => return report_aborted(run, world, error).await,
    };
    write_files(&result, &run.out).context("the report cannot be written")?;
    let kept = world.keep_logs(&run.out).await;
    kept.context("what the nodes have said cannot be kept")?;
    print!("{}", result.judgement.report);
    for line in result.remarks() {
        println!("{line}");
    }
    println!("{}", result.judgement.line(run.seed));
    Ok(ExitCode::from(result.judgement.ruling.exit_code()))
}

/// A run that ends with an error is inconclusive, unless a node has failed. That may be the cause of the error.
#[expect(clippy::print_stdout, reason = "the verdict is the output")]
async fn report_aborted<W: World>(
    run: &Run,
    world: &W,
    error: anyhow::Error,
) -> anyhow::Result<ExitCode> {
    let keep_logs = async {
        std::fs::create_dir_all(&run.out)?;
        world.keep_logs(&run.out).await?;
        anyhow::Ok(())
    };
    if let Err(error) = keep_logs.await {
        println!("the logs of the nodes cannot be kept: {error:#}");
    }
    let failures = world.panics().await;
    if failures.is_empty() {
        return Err(error);
    }
    println!("the run was aborted: {error:#}");
    for failure in failures {
        println!("{failure}");
    }
    println!("verdict: {} seed={}", CheckResult::Fail.word(), run.seed);
    Ok(ExitCode::from(CheckResult::Fail.exit_code()))
}

fn refuse_impossible(wanted: &[FaultKind], possible: &[FaultKind]) -> anyhow::Result<()> {
    if let Some(kind) = wanted.iter().find(|kind| !possible.contains(kind)) {
        let names: Vec<_> = possible.iter().map(|kind| kind.name()).collect();
        let names = names.join(", ");
        bail!(
            "{kind} cannot happen in this world, only {names}: see --world, --nodes, --zones, whether this is root, and whether \
             control groups (version 1) are mounted"
        );
    }
    Ok(())
}

/// The workloads that one name selects.
fn workloads(name: &str) -> Result<BTreeSet<Workload>, UnknownWorkloadError> {
    if name == "all" {
        return Ok(Workload::all().into_iter().collect());
    }
    Ok([name.parse()?].into())
}

fn setting(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once('=');
    let (key, value) = parts.ok_or_else(|| format!("{text:?} lacks a value: KEY=TOML"))?;
    Ok((key.to_owned(), value.to_owned()))
}

fn or_all<T: Clone>(chosen: &[T], all: &[T]) -> Vec<T> {
    if chosen.is_empty() { all } else { chosen }.to_vec()
}

#[expect(clippy::print_stderr, reason = "progress is for who watches")]
fn progress(started: Instant, what: &str) {
    eprintln!("{:6.1} s  {what}", started.elapsed().as_secs_f64());
}

/// A run that failed with an error is inconclusive: exit code 2.
#[expect(clippy::print_stderr, reason = "this is how a command says it")]
fn give_up(error: &anyhow::Error) -> ExitCode {
    eprintln!("chaos: {error:#}");
    ExitCode::from(2)
}
