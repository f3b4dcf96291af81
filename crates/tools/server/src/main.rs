//! The binary `flotilla`: a node, a local development cluster, and the client commands.

mod allocator;
mod args;
mod client_command;
mod config;
mod dev;
mod exit;
mod limits;
mod machine_memory;
mod node;
mod recover;
mod server_command;
mod telemetry;

use std::process::ExitCode;

use args::{Arguments, Command};

/// For example `0.2.0+1a2b3c4d`.
const VERSION: &str = env!("VERSION_WITH_COMMIT");

fn main() -> ExitCode {
    flotilla_types::keep_freed_memory();
    #[cfg(feature = "planted-defects")]
    plant_defect();
    flotilla_cli::complete_if_asked(|| Arguments::command_called(std::env::args_os().next()));
    let arguments = Arguments::of_this_process();
    match arguments.command {
        Command::Server(args) => server_command::run(&args, arguments.global.output).into(),
        Command::Recover(args) => recover::run(&args, &arguments.global),
        Command::Dev(args) => dev::run(args, arguments.global.output).into(),
        Command::Completions(args) => client_command::completions(&args).into(),
        Command::Client(command) => client_command::run(command, arguments.global).into(),
    }
}

/// Activates the defect that the variable `PLANTED_DEFECT` names.
#[cfg(feature = "planted-defects")]
fn plant_defect() {
    if let Ok(name) = std::env::var("PLANTED_DEFECT") {
        let defect = flotilla_types::Defect::parse(&name);
        defect.expect("PLANTED_DEFECT names a defect").plant();
    }
}
