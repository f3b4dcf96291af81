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

mod child;
mod cluster;
mod log_copy;
mod plan;

use std::io;

use crate::args::DevArgs;
use crate::exit::ServerExit;
use crate::node::StopSignals;
use cluster::{Cluster, DevError};
use plan::Plan;

pub(crate) fn run(args: DevArgs) -> ServerExit {
    match start(args) {
        Ok(()) => ServerExit::Stopped,
        Err(error) => {
            let exit = match error {
                DevError::Killed => ServerExit::Interrupted,
                _ => ServerExit::CannotStart,
            };
            say(&format!("error: {:#}", anyhow::Error::new(error)));
            exit
        }
    }
}

fn start(args: DevArgs) -> Result<(), DevError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(DevError::Runtime)?;
    let ended = runtime.block_on(async {
        let stop_signals = StopSignals::listen(args.supervised).map_err(DevError::Runtime)?;
        let plan = Plan::make(&args)?;
        plan.write()?;
        Cluster::new(plan, args.restart).run(stop_signals).await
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
