//! `flotilla dev`: a cluster on this machine, for development, tests and demonstrations.
//!
//! Every node is a separate process, so a single node can be killed while the others continue. This process only
//! starts, monitors and stops them. Each node reads from a pipe of this process and stops when the pipe closes.
//! Therefore no node remains, no matter how this process ends.
//!
//! ```text
//!   D/node-1.toml   settings, also for starting the node by hand: flotilla server --config ...
//!   D/node-1/       data          D/node-1.log   log          D/node-1.pid   while it runs
//! ```

mod addresses;
mod child;
mod cluster;
mod error;
mod log_copy;
mod plan;
mod ports;
mod topics_file;

use std::io;

use flotilla_cli::OutputFormat;

use crate::args::DevArgs;
use crate::exit::ServerExit;
use crate::node::StopSignals;
use cluster::{Cluster, Options};
use error::DevError;
use plan::Plan;
use topics_file::TopicsFile;

pub(crate) fn run(args: DevArgs, format: OutputFormat) -> ServerExit {
    match start(args, format) {
        Ok(()) => ServerExit::Stopped,
        Err(error) => {
            let exit = match error {
                DevError::Killed => ServerExit::Interrupted,
                DevError::InvalidTopics { .. } => ServerExit::Settings,
                _ => ServerExit::CannotStart,
            };
            say(&format!("error: {:#}", anyhow::Error::new(error)));
            exit
        }
    }
}

fn start(args: DevArgs, format: OutputFormat) -> Result<(), DevError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(DevError::Runtime)?;
    let ended = runtime.block_on(async {
        let stop_signals = StopSignals::listen(args.supervised).map_err(DevError::Runtime)?;
        let topics = match args.topics.clone() {
            Some(file) => Some(TopicsFile::check(file).await?),
            None => None,
        };
        let plan = Plan::make(&args)?;
        plan.write()?;
        let addresses = plan.addresses()?;
        let options = Options {
            restart: args.restart,
            topics,
            format,
        };
        Cluster::new(plan, addresses, options)
            .run(stop_signals)
            .await
    });
    runtime.shutdown_background();
    ended
}

/// Prints a line to stderr.
fn say(text: &str) {
    use io::Write;
    // An error cannot be reported if stderr is closed.
    let _ = writeln!(io::stderr(), "{}", flotilla_encoding::visible_text(text));
}
