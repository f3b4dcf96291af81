//! The command-line arguments.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

use crate::engine::{RunPlan, Shape};

/// The load driver of `make bench`, for loads that need the Rust client or the storage library
///
/// The samples are printed to stdout as JSON. Progress is printed to stderr.
#[derive(Debug, Parser)]
#[command(name = "flotilla-benches")]
pub struct Arguments {
    #[command(subcommand)]
    pub command: Command,
    #[command(flatten)]
    pub common: Common,
}

#[derive(Args, Clone, Debug)]
pub struct Common {
    /// Directory for the data of the runs, which is deleted at the end [default: the system's directory for temporary
    /// files]
    #[arg(long, global = true, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Short run that only verifies that everything works. The results are not meaningful
    #[arg(long, global = true)]
    pub quick: bool,
}

#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// CPU time of the journal engine and of a plain RocksDB engine, measured alternately
    Engine(EngineArgs),
    /// Bytes written to disk per accepted byte, including sealing
    WriteAmplification(WriteAmplificationArgs),
    /// Write interruption after a node that leads partitions is killed
    Failover(FailoverArgs),
    /// Write interruption of a partition during a planned leadership transfer
    LeadershipMove(LeadershipMoveArgs),
    /// Adding a fourth node to a cluster of three with data and load
    Grow(GrowArgs),
    /// Latency of a consumer at the end of the log, alone and during a replay by another consumer
    Tail(TailArgs),
    /// Compaction of a topic: speed, memory, disk space, and effect on producers
    Compaction(CompactionArgs),
    /// Latency and throughput of push delivery, compared with a polling loop and an HTTP client
    Push(PushArgs),
    /// Delay of scheduled messages, with a killed node
    Scheduled(ScheduledArgs),
    /// Leases in the registry of services: with a killed node, and the time until watchers miss a dead instance
    Registry(RegistryArgs),
    /// Cost of monitoring with a thousand topics and groups: time and size of a scrape, and the produce rate
    Monitoring(MonitoringArgs),
    /// Processor time of a node with abandoned consumer groups
    IdleGroups(IdleGroupsArgs),
    /// Backup and restore of 3 GB on one node, compared with cp and sync
    Backup(BackupArgs),
    /// Throughput and latency of change capture from PostgreSQL, compared with pg_recvlogical and Debezium
    ///
    /// Debezium needs Java 17 and Maven. Without them, it is left out.
    Capture(CaptureArgs),
    /// Throughput of change capture as Avro, compared with JSON
    CaptureAvro(CaptureArgs),
    /// Copy of a large table by change capture, while the node that copies is killed
    CaptureCopy(CaptureCopyArgs),
    /// Log that PostgreSQL keeps for a captured database without changes, beside a busy one
    CaptureIdle(CaptureIdleArgs),
    /// The load of an automatic comparison on PostgreSQL, compared with that of a copy
    CaptureComparison(CaptureArgs),
    /// Runs one engine once and prints its measurements
    #[command(hide = true)]
    EngineRun(EngineRunArgs),
}

#[derive(Args, Clone, Debug)]
pub struct EngineArgs {
    /// Number of pairs of runs, one run per engine [default: 5]
    #[arg(long, value_name = "N")]
    pub pairs: Option<usize>,
    #[command(flatten)]
    pub volume: Volume,
    #[command(flatten)]
    pub shape: Shape,
}

#[derive(Args, Clone, Debug)]
pub struct WriteAmplificationArgs {
    /// Number of runs per engine [default: 3]
    #[arg(long, value_name = "N")]
    pub runs: Option<usize>,
    #[command(flatten)]
    pub volume: Volume,
    #[command(flatten)]
    pub shape: Shape,
}

#[derive(Args, Clone, Debug, Default)]
pub struct Volume {
    /// Data written per run, in MiB [default: 2048]
    #[arg(long, value_name = "MIB")]
    pub mib: Option<u64>,
}

#[derive(Args, Clone, Debug)]
pub struct EngineRunArgs {
    /// Directory for the store
    #[arg(long)]
    pub directory: PathBuf,
    #[command(flatten)]
    pub plan: RunPlan,
}

#[derive(Args, Clone, Debug, Default)]
pub struct FailoverArgs {
    /// Number of times that a node is killed [default: 20]
    #[arg(long, value_name = "N")]
    pub kills: Option<usize>,
    /// Number of times that a node is paused instead: it stays connected but does nothing [default: 3]
    #[arg(long, value_name = "N")]
    pub freezes: Option<usize>,
    /// Records per second and partition [default: 200]
    #[arg(long, value_name = "N")]
    pub rate: Option<u32>,
    /// Record size in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 1_024)]
    pub record_size: usize,
    /// Number of additional idle partitions [default: none]
    #[arg(long, value_name = "N")]
    pub idle_partitions: Option<u32>,
}

#[derive(Args, Clone, Debug, Default)]
pub struct LeadershipMoveArgs {
    /// Number of leadership transfers [default: 60]
    #[arg(long, value_name = "N")]
    pub moves: Option<usize>,
    /// Records per second and partition [default: 200]
    #[arg(long, value_name = "N")]
    pub rate: Option<u32>,
}

#[derive(Args, Clone, Debug, Default)]
pub struct GrowArgs {
    /// Number of runs, each with a new cluster [default: 3]
    #[arg(long, value_name = "N")]
    pub runs: Option<usize>,
    /// Load during the run, in records per second [default: 5000]
    #[arg(long, value_name = "N")]
    pub rate: Option<u32>,
    /// Data stored in the cluster, in MB [default: 3000]
    #[arg(long, value_name = "MB")]
    pub megabytes: Option<u64>,
}

#[derive(Args, Clone, Debug, Default)]
pub struct TailArgs {
    /// Number of pairs of runs, one without and one with a replay by another consumer [default: 5]
    #[arg(long, value_name = "N")]
    pub pairs: Option<usize>,
    /// Amount of data to replay, in MB [default: 2000]
    #[arg(long, value_name = "MB")]
    pub megabytes: Option<u64>,
    /// Records per second written and read at the end of the log [default: 1000]
    #[arg(long, value_name = "N")]
    pub rate: Option<u32>,
}

#[derive(Args, Clone, Debug, Default)]
pub struct CompactionArgs {
    /// Number of runs [default: 3]
    #[arg(long, value_name = "N")]
    pub runs: Option<usize>,
    /// Size of the partition that is compacted beside producers, in MB [default: 3000]
    #[arg(long, value_name = "MB")]
    pub megabytes: Option<u64>,
    /// Number of its keys [default: 1000000]
    #[arg(long, value_name = "N")]
    pub keys: Option<u64>,
    /// Number of keys for the measurement of the memory [default: 10000000]
    #[arg(long, value_name = "N")]
    pub many_keys: Option<u64>,
}

#[derive(Args, Clone, Debug, Default)]
pub struct PushArgs {
    /// Number of runs [default: 3]
    #[arg(long, value_name = "N")]
    pub runs: Option<usize>,
    /// Messages for each measurement of the throughput [default: 20000]
    #[arg(long, value_name = "N")]
    pub messages: Option<usize>,
    /// Dead letters that are redriven [default: 10000]
    #[arg(long, value_name = "N")]
    pub dead_letters: Option<usize>,
    /// Duration of the outage of an endpoint, in seconds [default: 600]
    #[arg(long, value_name = "SECONDS")]
    pub outage: Option<u64>,
}

#[derive(Args, Clone, Debug, Default)]
pub struct IdleGroupsArgs {
    /// Number of groups [default: 20000]
    #[arg(long, value_name = "N")]
    pub groups: Option<u64>,
}

#[derive(Args, Clone, Debug, Default)]
pub struct MonitoringArgs {
    /// Number of pairs of runs, with and without monitoring [default: 5]
    #[arg(long, value_name = "N")]
    pub pairs: Option<usize>,
    /// Number of topics, each with one group [default: 1000]
    #[arg(long, value_name = "N")]
    pub topics: Option<usize>,
}

#[derive(Args, Clone, Debug, Default)]
pub struct BackupArgs {
    /// Number of runs [default: 3]
    #[arg(long, value_name = "N")]
    pub runs: Option<usize>,
}

#[derive(Args, Clone, Debug, Default)]
pub struct RegistryArgs {
    /// Number of instances [default: 1000]
    #[arg(long, value_name = "N")]
    pub instances: Option<usize>,
}

#[derive(Args, Clone, Debug, Default)]
pub struct ScheduledArgs {
    /// Number of scheduled messages [default: 100000]
    #[arg(long, value_name = "N")]
    pub messages: Option<usize>,
    /// Time within which they are due, in seconds [default: 600]
    #[arg(long, value_name = "S")]
    pub seconds: Option<u64>,
}

#[derive(Args, Clone, Debug, Default)]
pub struct CaptureArgs {
    /// Number of changes in each run [default: 500000]
    #[arg(long, value_name = "N")]
    pub changes: Option<usize>,
    /// Number of copied rows [default: 1000000]
    #[arg(long, value_name = "N")]
    pub rows: Option<usize>,
    /// Number of runs [default: 3]
    #[arg(long, value_name = "N")]
    pub runs: Option<usize>,
}

#[derive(Args, Clone, Debug, Default)]
pub struct CaptureCopyArgs {
    /// Number of copied rows [default: 5000000]
    #[arg(long, value_name = "N")]
    pub rows: Option<usize>,
    /// Number of times that the node is killed [default: 3]
    #[arg(long, value_name = "N")]
    pub kills: Option<usize>,
}

#[derive(Args, Clone, Debug, Default)]
pub struct CaptureIdleArgs {
    /// Duration in seconds; more than 60 are needed [default: 600]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(61..))]
    pub seconds: Option<u64>,
}

impl Common {
    /// Returns the requested value, or else the default of a full or a quick run.
    pub fn or<T>(&self, asked: Option<T>, full: T, quick: T) -> T {
        asked.unwrap_or(if self.quick { quick } else { full })
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn command_line_definition_is_valid() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn common_options_can_follow_the_command() {
        let line = ["flotilla-benches", "engine", "--pairs", "2", "--quick"];
        let parsed = Arguments::try_parse_from(line).unwrap();
        assert!(parsed.common.quick);
        assert_eq!(parsed.common.or(None, 5, 1), 1);
        assert_eq!(parsed.common.or(Some(2), 5, 1), 2);
    }
}
