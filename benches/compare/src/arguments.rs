//! The command-line arguments.

use clap::{Args, Parser, Subcommand};
use flotilla_benches::arguments::Common;

/// Compares calls between services with NATS on this machine
///
/// Results are printed to stdout and saved to a file with all samples. Progress is printed to stderr. Build the
/// binaries first. `make compare-services` builds them and runs the comparison.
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
    /// Latency of request and reply between two processes, through the cluster and directly, compared with NATS
    ServiceCalls(ServiceCallsArgs),
    /// The second process of `service-calls`
    #[command(hide = true)]
    Responder(ResponderArgs),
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
