//! Runs scenarios as a program: handles signals, cleans up, and prints and saves the results.

use std::io::{self, Write};
use std::panic::AssertUnwindSafe;
use std::process::ExitCode;

use anyhow::{Result, anyhow};
use flotilla_harness::phase::phase;
use futures::FutureExt;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::Instant;

use crate::arguments::{Common, Format};
use crate::report::{Report, Results};
use crate::scenarios::Context;
use crate::scratch::Scratch;

/// Starts a runtime and runs `scenarios`, which add their reports to the list.
#[tokio::main]
pub async fn run(
    common: Common,
    scenarios: impl AsyncFnOnce(&Context, &mut Vec<Report>) -> Result<()>,
) -> Result<()> {
    let begun = Instant::now();
    let scratch = Scratch::create(common.data_dir.as_deref())?;
    let context = Context { common, scratch };
    let mut reports = Vec::new();
    let ended = run_until_signal(scenarios(&context, &mut reports)).await;
    // Results from before a failure are saved, too.
    if !reports.is_empty() {
        print_and_save(&context.common, reports, begun)?;
    }
    ended
}

/// Prints the error, if there is one.
pub fn exit_code(ended: Result<()>) -> ExitCode {
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            phase(format_args!("error: {error:#}"));
            ExitCode::FAILURE
        }
    }
}

async fn run_until_signal(scenarios: impl Future<Output = Result<()>>) -> Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    // The test harness panics if a node does not start. Clean up in this case, too.
    let running = AssertUnwindSafe(scenarios).catch_unwind();
    tokio::select! {
        ended = running => ended.map_err(|_| anyhow!("a cluster did not do its part"))?,
        _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
        _ = terminate.recv() => Err(anyhow!("terminated")),
    }
}

fn print_and_save(common: &Common, reports: Vec<Report>, begun: Instant) -> Result<()> {
    let results = Results::new(std::env::args().collect(), reports, begun.elapsed());
    let mut output = io::stdout().lock();
    match common.output {
        Format::Table => output.write_all(results.to_table().as_bytes())?,
        Format::Json => {
            serde_json::to_writer_pretty(&mut output, &results)?;
            writeln!(output)?;
        }
    }
    let saved = results.save(&common.results)?;
    phase(format_args!("every reading is in {}", saved.display()));
    Ok(())
}
