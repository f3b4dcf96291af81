//! The arguments of `bench`.

use clap::{Args, Subcommand};
use flotilla_client::TopicName;

use crate::records::Batching;
use crate::values::{Rate, parse_bytes, parse_rate};

#[derive(Clone, Debug, Subcommand)]
pub enum BenchCommand {
    /// Write records and measure the time until their acknowledgement
    ///
    /// Without --rate, each client keeps --window records in flight and sends the next one after an
    /// acknowledgement (a closed loop). This measures the maximum throughput. The latency of a record is
    /// the time from sending it to its acknowledgement. If the cluster stalls, the loop also stops, so
    /// the stall is counted only once for each record of the window.
    ///
    /// With --rate, each record is due at a fixed time. Its latency is the time from then to its
    /// acknowledgement, even if the record was sent late, so a stall is counted in full. The delay of
    /// sending is also reported. Both include the inaccuracy of the timer, up to about a millisecond.
    #[command(verbatim_doc_comment)]
    Produce(BenchProduceArgs),
    /// Read records from the start and check that none is missing
    ///
    /// A latency is the time of one poll, which returns up to --window records.
    Consume(BenchConsumeArgs),
}

#[derive(Args, Clone, Debug)]
pub struct BenchProduceArgs {
    #[command(flatten)]
    pub(super) load: LoadArgs,
    /// Total number of records to write, for all clients together
    #[arg(long, value_name = "N", default_value_t = 100_000)]
    pub(super) records: u64,
    /// Size of the value of each record; half of it is random data
    #[arg(long, value_name = "BYTES", value_parser = parse_bytes, default_value = "1024")]
    pub(super) record_size: usize,
    /// Records per second for all clients together, such as 500 or 10k/s [default: unlimited]
    #[arg(long, value_name = "RATE", value_parser = parse_rate)]
    pub(super) rate: Option<Rate>,
    /// Create the topic with this many partitions if it does not exist
    #[arg(long, value_name = "N")]
    pub(super) partitions: Option<u32>,
    /// With --partitions: number of replicas of each partition
    #[arg(long, value_name = "N", requires = "partitions")]
    pub(super) replication_factor: Option<u32>,
    #[command(flatten)]
    pub(super) batching: Batching,
}

#[derive(Args, Clone, Debug)]
pub struct BenchConsumeArgs {
    #[command(flatten)]
    pub(super) load: LoadArgs,
    /// Total number of records to read, for all clients together [default: all existing records]
    #[arg(long, value_name = "N")]
    pub(super) records: Option<u64>,
    /// Check that each value has this size
    #[arg(long, value_name = "BYTES", value_parser = parse_bytes)]
    pub(super) record_size: Option<usize>,
}

#[derive(Args, Clone, Debug)]
pub(super) struct LoadArgs {
    /// Topic to write to or read from
    #[arg(long, value_parser = TopicName::parse)]
    pub(super) topic: TopicName,
    /// Maximum number of records in flight, or in one poll, for each client
    #[arg(
        long,
        value_name = "N",
        default_value_t = 4_096,
        value_parser = clap::value_parser!(u32).range(1..=1_000_000)
    )]
    pub(super) window: u32,
    /// Number of clients, each with separate connections
    #[arg(
        long,
        value_name = "N",
        default_value_t = 1,
        value_parser = clap::value_parser!(u32).range(1..=1_024)
    )]
    pub(super) clients: u32,
}
