//! `bench`: measures the throughput and latency of a cluster.
//!
//! Each client records its latencies in an HDR histogram. The histograms are merged at the end. The report states what
//! a latency includes, because percentiles have no meaning otherwise.

mod arguments;
mod consume;
mod latencies;
mod load;
mod payloads;
mod produce;
mod report;
mod supervise;

pub(crate) use arguments::BenchCommand;

use crate::error::CommandError;
use crate::{Exit, GlobalOptions, Io};

pub(crate) async fn run(
    command: BenchCommand,
    global: &GlobalOptions,
    io: &mut Io,
) -> Result<Exit, CommandError> {
    match command {
        BenchCommand::Produce(args) => produce::run(args, global, io).await,
        BenchCommand::Consume(args) => consume::run(args, global, io).await,
    }
}
