//! The arguments of `import kafka`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use crate::values::{parse_bytes, parse_duration};

#[derive(Clone, Debug, Subcommand)]
pub enum ImportCommand {
    /// Move topics from Kafka with their offsets, settings, groups, ACLs and quotas
    ///
    /// The steps are check, copy, finish and verify. None of them writes to Kafka.
    #[command(subcommand)]
    Kafka(Box<KafkaStep>),
}

#[derive(Clone, Debug, Subcommand)]
pub enum KafkaStep {
    /// List what would not carry over or fit, without changing anything
    ///
    /// The exit code is 1 if the import cannot begin, and 6 if something would be left out.
    Check(SourceArgs),
    /// Copy the records into hidden topics, while Kafka is in use
    ///
    /// After an interruption, the same command continues.
    Copy(CopyArgs),
    /// Copy the rest, and make the topics visible with their groups, ACLs and quotas
    ///
    /// It refuses while the topics are written, a transaction is open, or their groups have members.
    Finish(FinishArgs),
    /// Compare records, ends, settings and groups with Kafka, and find later writes there
    ///
    /// The exit code is 9 if there are differences.
    Verify(VerifyArgs),
    /// Delete the hidden topics of an unfinished import, and its state file
    Cancel(StateArgs),
}

#[derive(Args, Clone, Debug)]
pub struct SourceArgs {
    /// Brokers of Kafka, separated by commas
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', required = true, value_parser = parse_broker)]
    pub(super) from: Vec<String>,
    /// File with the properties of a client of Kafka, for TLS and SASL
    #[arg(long, value_name = "FILE")]
    pub(super) command_config: Option<PathBuf>,
    /// Topics to import, where * matches any characters. Can be repeated. Default: all that are not internal
    #[arg(long = "topic", value_name = "PATTERN")]
    pub(super) topics: Vec<String>,
    /// Topics to leave out. Can be repeated
    #[arg(long = "exclude-topic", value_name = "PATTERN")]
    pub(super) excluded_topics: Vec<String>,
    /// Groups to leave out. Can be repeated
    #[arg(long = "exclude-group", value_name = "PATTERN")]
    pub(super) excluded_groups: Vec<String>,
    /// Number of replicas of each partition. Default: that of a new topic
    #[arg(long, value_name = "COUNT")]
    pub(super) replication_factor: Option<u32>,
}

#[derive(Args, Clone, Debug)]
pub struct StateArgs {
    /// File with the state of the import. Each import needs its own
    #[arg(long, value_name = "FILE", default_value = "kafka-import.json")]
    pub(super) state: PathBuf,
}

#[derive(Args, Clone, Debug)]
pub struct CopyArgs {
    #[command(flatten)]
    pub(super) source: SourceArgs,
    #[command(flatten)]
    pub(super) state: StateArgs,
    /// Keep copying new records until the command is interrupted
    #[arg(long)]
    pub(super) follow: bool,
    /// Maximum number of bytes to read from Kafka per second, such as 50MiB
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    pub(super) rate: Option<usize>,
    /// Continue if Kafka has deleted records before they were copied
    #[arg(long)]
    pub(super) skip_deleted: bool,
    /// For how long to retry while a broker or a node is unavailable
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "10m")]
    pub(super) retry_for: Duration,
}

#[derive(Args, Clone, Debug)]
pub struct FinishArgs {
    #[command(flatten)]
    pub(super) state: StateArgs,
    /// For how long no end and no offset of a group may move in Kafka, up to 1h
    #[arg(long, value_name = "DURATION", value_parser = parse_quiet_period, default_value = "1s")]
    pub(super) quiet_for: Duration,
    /// Finish without what is listed as unsupported. The exit code is then 6
    #[arg(long)]
    pub(super) skip_unsupported: bool,
    /// Continue if Kafka has deleted records before they were copied
    #[arg(long)]
    pub(super) skip_deleted: bool,
    /// Further groups to leave out. Can be repeated
    #[arg(long = "exclude-group", value_name = "PATTERN")]
    pub(super) excluded_groups: Vec<String>,
    /// Neither check nor copy ACLs and users
    #[arg(long)]
    pub(super) without_acls: bool,
    /// Neither check nor copy quotas
    #[arg(long)]
    pub(super) without_quotas: bool,
    /// First import this schema registry. For one that needs credentials, run `schema import` instead
    #[arg(long, value_name = "URL")]
    pub(super) registry: Option<String>,
}

#[derive(Args, Clone, Debug)]
pub struct VerifyArgs {
    #[command(flatten)]
    pub(super) state: StateArgs,
    /// Do not read the records. This still finds writes and commits in Kafka after the finish
    #[arg(long)]
    pub(super) without_records: bool,
}

fn parse_broker(text: &str) -> Result<String, String> {
    match text.trim().rsplit_once(':') {
        Some((host, port))
            if !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok() =>
        {
            Ok(text.trim().to_owned())
        }
        _ => Err("expected HOST:PORT, such as kafka1:9092".to_owned()),
    }
}

fn parse_quiet_period(text: &str) -> Result<Duration, String> {
    let period = parse_duration(text).map_err(|error| error.to_string())?;
    if period > Duration::from_secs(60 * 60) {
        return Err("expected at most 1h".to_owned());
    }
    Ok(period)
}
