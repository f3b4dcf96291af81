//! Compares Flotilla with other systems, with the same load generator.
//!
//! ```text
//!   rows ─► turns: ours, theirs, theirs, ours ... ─► readings ─► ratios of pairs, JSON, chart
//!             │ each run has a new log, and starts when both clusters are idle
//!             ├─ generator ─► Writer, Reader ─► Flotilla's public client
//!             │                               └► async-nats, lapin, a minimal client for Streams
//!             └─ Peer: three server processes on loopback, files on the disk
//! ```
//!
//! Each system is used through its usual Rust client, except for RabbitMQ Streams: maintained versions of that client
//! cannot use the RabbitMQ of Debian 12. Flotilla and one other cluster run at the same time, because
//! starting a cluster takes many seconds. Each reading contains the CPU time that the inactive cluster has used.

mod arguments;
mod chart;
mod flotilla;
mod generator;
mod in_flight;
mod nats;
mod peer;
mod rabbitmq;
mod rows;
mod service_calls;
mod session;
mod turns;

use std::process::ExitCode;

use clap::Parser;
use flotilla_benches::runner;

use crate::arguments::{Arguments, Command};

fn main() -> ExitCode {
    // The load generator runs in this process for all systems.
    flotilla_types::keep_freed_memory();
    let Arguments { command, common } = Arguments::parse();
    runner::exit_code(match &command {
        Command::Compare(args) => runner::run(common, async |context, reports| {
            session::run(context, args, reports).await
        }),
        Command::Draw(args) => chart::draw(&args.results, &args.svg),
        Command::ServiceCalls(args) => runner::run(common, async |context, reports| {
            reports.push(service_calls::run(context, args).await?);
            Ok(())
        }),
        Command::Responder(args) => service_calls::respond(args),
    })
}
