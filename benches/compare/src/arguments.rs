//! The command-line arguments.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use flotilla_benches::arguments::Common;

use crate::rows::{Row, System};

/// Compares Flotilla with other brokers on this machine
///
/// Results are printed to stdout and saved to a file with all samples. Progress is printed to stderr. Build the
/// binaries first. `make compare` builds them and runs the comparison.
#[derive(Debug, Parser)]
#[command(name = "flotilla-compare")]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
    #[command(flatten)]
    pub(crate) common: Common,
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Command {
    /// Compares Flotilla with NATS JetStream, RabbitMQ quorum queues and RabbitMQ Streams
    ///
    /// The other systems are Debian packages. `make compare` installs them. Takes about 25 minutes, or 3 with --quick.
    Compare(CompareArgs),
    /// Draws the chart of a comparison from saved results
    Draw(DrawArgs),
    /// Latency of request and reply between two processes, through the cluster and directly, compared with NATS
    ServiceCalls(ServiceCallsArgs),
    /// The second process of `service-calls`
    #[command(hide = true)]
    Responder(ResponderArgs),
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct CompareArgs {
    /// Rows to measure, separated by commas [default: all]
    #[arg(long, value_name = "ROWS", value_delimiter = ',')]
    pub(crate) rows: Vec<Row>,
    /// Systems to compare with, separated by commas [default: all]
    #[arg(long, value_name = "PEERS", value_delimiter = ',')]
    pub(crate) peers: Vec<System>,
    /// Number of pairs of runs, one run per system [default: 5]
    #[arg(long, value_name = "N")]
    pub(crate) pairs: Option<usize>,
    /// Duration of a run after its warm-up, in seconds [default: 8]
    #[arg(long, value_name = "N")]
    pub(crate) seconds: Option<u64>,
    /// File for the chart [default: compare.svg in the directory of the results]
    #[arg(long, value_name = "FILE")]
    pub(crate) svg: Option<PathBuf>,
    /// Measure even if the machine is busy, and mark the results accordingly
    #[arg(long)]
    pub(crate) on_busy_machine: bool,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct DrawArgs {
    /// JSON results of a comparison
    pub(crate) results: PathBuf,
    /// File for the chart
    pub(crate) svg: PathBuf,
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct ServiceCallsArgs {
    /// Number of turns of each system, with 1000 requests each [default: 7]
    #[arg(long, value_name = "N")]
    pub(crate) turns: Option<usize>,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct ResponderArgs {
    /// Nodes of Flotilla
    #[arg(long, value_delimiter = ',')]
    pub(crate) bootstrap: Vec<String>,
    /// Port of the NATS server that delivers the requests
    #[arg(long)]
    pub(crate) requests_port: u16,
    /// Port of the NATS server that leads the stream of replies
    #[arg(long)]
    pub(crate) replies_port: u16,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn command_line_definition_is_valid() {
        Arguments::command().debug_assert();
    }
}
