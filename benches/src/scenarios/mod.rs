//! The scenarios. Each file measures one row of results.

mod backup;
mod bench_command;
mod capture;
mod compaction;
mod engine;
mod failover;
mod grow;
mod idle_groups;
mod leadership_move;
mod monitoring;
mod push;
mod push_failures;
mod registry;
mod scheduled;
mod steady_load;
mod tail;
mod write_amplification;

use std::time::Duration;

use anyhow::Result;
use flotilla_harness::phase::phase;

use crate::arguments::{Command, Common};
use crate::machine::Load;
use crate::report::Report;
use crate::scratch::{Scratch, settle_disk};

/// Time to observe the load of the machine before a scenario.
const CALM_TIME: Duration = Duration::from_secs(2);
const CALM_TIME_QUICK: Duration = Duration::from_millis(200);

/// Settings and directories for all scenarios.
pub struct Context {
    pub common: Common,
    pub scratch: Scratch,
}

pub async fn run(context: &Context, command: &Command) -> Result<Report> {
    match command {
        Command::Engine(args) => engine::run(context, args).await,
        Command::WriteAmplification(args) => write_amplification::run(context, args).await,
        Command::Failover(args) => failover::run(context, args).await,
        Command::LeadershipMove(args) => leadership_move::run(context, args).await,
        Command::Grow(args) => grow::run(context, args).await,
        Command::Tail(args) => tail::run(context, args).await,
        Command::Compaction(args) => compaction::run(context, args).await,
        Command::Push(args) => push::run(context, args).await,
        Command::Capture(args) => capture::run(context, args).await,
        Command::CaptureAvro(args) => capture::run_avro(context, args).await,
        Command::CaptureCopy(args) => capture::run_copy(context, args).await,
        Command::CaptureComparison(args) => capture::run_comparison(context, args).await,
        Command::CaptureIdle(args) => capture::run_idle(context, args).await,
        Command::Scheduled(args) => scheduled::run(context, args).await,
        Command::Registry(args) => registry::run(context, args).await,
        Command::Monitoring(args) => monitoring::run(context, args).await,
        Command::IdleGroups(args) => idle_groups::run(context, args).await,
        Command::Backup(args) => backup::run(context, args).await,
        Command::EngineRun(_) => {
            anyhow::bail!("this is no single scenario")
        }
    }
}

impl Context {
    /// Creates a report with the current load of the machine, and logs a warning if the machine is busy.
    pub async fn begin(&self, scenario: &'static str) -> Result<Report> {
        settle_disk();
        let time = self.common.or(None, CALM_TIME, CALM_TIME_QUICK);
        let load = Load::observe(time).await?;
        phase(format_args!(
            "{scenario}: load average {:.2}, {:.2} of {} cores busy",
            load.average, load.busy_cores, load.cores
        ));
        if !load.is_calm() {
            phase(format_args!(
                "{scenario}: WARNING: the machine is busy, so times will be worse than they are"
            ));
        }
        Ok(Report::new(scenario, load))
    }
}
