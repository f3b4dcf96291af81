//! Simulates three nodes with the real storage and Raft groups of Flotilla, in one thread, with simulated time,
//! network and disks. The seed determines the whole run, so a run can be repeated.

mod calls;
mod children;
mod clients;
mod damage;
mod defects;
mod directory;
mod entropy;
mod many;
mod member;
mod nemesis;
mod network;
mod node;
mod page;
mod panics;
mod record;
mod replicas;
mod run;
mod scenario;
mod time;
mod trace;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Parser, Subcommand};
use flotilla_types::Defect;

use crate::run::Run;
use crate::scenario::Scenario;
use crate::trace::Trace;

#[derive(Parser)]
#[command(
    version,
    about = "Simulates a cluster, and judges what its clients saw"
)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Runs many seeds, and writes a report.
    Run(many::RunArguments),
    /// Plants each defect in turn, and runs seeds until it is detected.
    Defects(defects::DefectsArguments),
    /// Runs one seed, and prints its outcome as one line of JSON.
    Seed(SeedArguments),
}

#[derive(clap::Args)]
struct SeedArguments {
    seed: u64,
    /// Kind of faults.
    #[arg(long, default_value = "crashes")]
    scenario: Scenario,
    /// Duration of the fault phase, in milliseconds of simulated time.
    #[arg(long, default_value_t = 20_000)]
    faulty_ms: u64,
    /// Name of a defect to plant.
    #[arg(long)]
    defect: Option<String>,
    /// Writes a trace of all events, including all network packets, to this file.
    #[arg(long)]
    trace: Option<PathBuf>,
    /// Writes the history to this file, one operation per line.
    #[arg(long)]
    history: Option<PathBuf>,
}

fn main() -> anyhow::Result<ExitCode> {
    match Arguments::parse().command {
        Command::Run(arguments) => many::run(&arguments),
        Command::Defects(arguments) => defects::run(&arguments),
        Command::Seed(arguments) => run_seed(arguments),
    }
}

/// Runs the seed in a new thread. Its random numbers depend only on the seed, not on earlier setup.
fn run_seed(arguments: SeedArguments) -> anyhow::Result<ExitCode> {
    if std::env::var_os("RUST_LOG").is_some() {
        tracing_subscriber::fmt()
            .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
            .with_writer(std::io::stderr)
            .with_ansi(false)
            .init();
    }
    if let Some(name) = &arguments.defect {
        let defect = Defect::parse(name);
        defect
            .with_context(|| format!("there is no defect {name:?}"))?
            .plant();
    }
    panics::watch();
    entropy::seed(arguments.seed);
    let run = std::thread::spawn(move || run_here(&arguments)).join();
    run.map_err(|_| anyhow::anyhow!("the run panicked"))?
}

fn run_here(arguments: &SeedArguments) -> anyhow::Result<ExitCode> {
    let trace = match &arguments.trace {
        Some(path) => Trace::to_file(path)?,
        None => Trace::default(),
    };
    let mut run = Run::new(arguments.seed, arguments.scenario, trace)?;
    let mut outcome = run.execute(arguments.faulty_ms);
    if let Some(path) = &arguments.history {
        let mut file = std::io::BufWriter::new(std::fs::File::create(path)?);
        run.record.history().write_json_lines(&mut file)?;
    }
    // The final reads and the end of the nodes come after the last check of the run.
    drop(run);
    if let Some(panic) = panics::take() {
        outcome.broken.entry("panic".to_owned()).or_insert(panic);
    }
    println!("{}", serde_json::to_string(&outcome)?);
    Ok(if outcome.broken.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
