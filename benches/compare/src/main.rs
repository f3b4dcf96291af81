//! Compares request and reply between two services with NATS. This needs the service library, so it is written in Rust.
//! The comparison of the brokers themselves is in `benches/comparison`.

mod arguments;
mod nats;
mod service_calls;

use std::process::ExitCode;

use clap::Parser;
use flotilla_benches::runner;

use crate::arguments::{Arguments, Command};

fn main() -> ExitCode {
    // The load generator runs in this process for all systems.
    flotilla_types::keep_freed_memory();
    let Arguments { command, common } = Arguments::parse();
    runner::exit_code(match &command {
        Command::ServiceCalls(args) => runner::run(common, async |context, reports| {
            reports.push(service_calls::run(context, args).await?);
            Ok(())
        }),
        Command::Responder(args) => service_calls::respond(args),
    })
}
