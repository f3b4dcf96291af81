//! The arguments of `produce`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use flotilla_client::{Compression, PartitionIndex, ProducerConfig, TopicName};

use super::input::InputFormat;
use crate::values::{
    KeyValue, Rate, parse_bytes, parse_compression, parse_duration, parse_key_value,
    parse_partition, parse_rate, parse_separator,
};

#[derive(Args, Clone, Debug)]
pub struct ProduceArgs {
    /// Topic to write to
    #[arg(value_parser = TopicName::parse)]
    pub(super) topic: TopicName,
    /// Input file [default: stdin]
    #[arg(long, value_name = "PATH")]
    pub(super) file: Option<PathBuf>,
    /// Format of the input lines
    #[arg(long, value_enum, default_value_t)]
    pub(super) format: InputFormat,
    /// Separator between key and value in a line, such as ':' or '\t'; only with --format lines
    #[arg(long, value_name = "TEXT", value_parser = parse_separator)]
    pub(super) key_separator: Option<String>,
    /// Write a line with a key and an empty value as a tombstone, which deletes the key in a compacted topic
    #[arg(long, requires = "key_separator")]
    pub(super) tombstones: bool,
    /// Read values as JSON, and encode them with the latest version of the subject TOPIC-value. Keys are encoded if the
    /// subject TOPIC-key exists
    #[arg(long)]
    pub(super) encode: bool,
    /// With --encode: the full name of the Protobuf message of the values [default: the first one]
    #[arg(long, value_name = "NAME", requires = "encode")]
    pub(super) message: Option<String>,
    /// Header for every record; can be repeated
    #[arg(long = "header", value_name = "KEY=VALUE", value_parser = parse_key_value)]
    pub(super) headers: Vec<KeyValue>,
    /// Partition of records that do not specify one [default: determined by the key]
    #[arg(long, value_name = "N", value_parser = parse_partition)]
    pub(super) partition: Option<PartitionIndex>,
    /// Maximum number of records per second, such as 500 or 10k/s
    #[arg(long, value_name = "RATE", value_parser = parse_rate)]
    pub(super) rate: Option<Rate>,
    /// Action after an invalid line, or after a record that the cluster refuses because of its content
    #[arg(long, value_enum, default_value_t)]
    pub(super) on_error: OnError,
    /// Print the partition and offset of each record, in the order of the input
    #[arg(long)]
    pub(super) print_offsets: bool,
    #[command(flatten)]
    pub(super) batching: Batching,
}

/// Options for batches of records.
#[derive(Args, Clone, Debug)]
pub(crate) struct Batching {
    /// Compression of batches: none, gzip, snappy, lz4 or zstd
    #[arg(long, value_name = "CODEC", value_parser = parse_compression, default_value = "none")]
    pub(crate) compression: Compression,
    /// Time for which a batch waits for more records while another one is in flight [default: 5ms]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) linger: Option<Duration>,
    /// Maximum size of a batch, such as 64KiB [default: 128KiB]
    #[arg(long, value_name = "BYTES", value_parser = parse_bytes)]
    pub(crate) batch_bytes: Option<usize>,
    /// Time limit for the delivery of a record, including retries [default: 120s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) delivery_timeout: Option<Duration>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum OnError {
    /// Stop reading, and wait for the records that were already sent
    #[default]
    Stop,
    /// Report the line and continue with the next one
    Skip,
}

impl Batching {
    pub(crate) fn to_config(&self) -> ProducerConfig {
        let default = ProducerConfig::default();
        let delivery_timeout = self.delivery_timeout.unwrap_or(default.delivery_timeout);
        // The timeout of one attempt must not exceed the timeout of all attempts.
        let attempt = delivery_timeout.max(Duration::from_millis(1));
        ProducerConfig {
            compression: self.compression,
            linger: self.linger.unwrap_or(default.linger),
            batch_bytes: self.batch_bytes.unwrap_or(default.batch_bytes),
            request_timeout: default.request_timeout.min(attempt),
            delivery_timeout,
            ..default
        }
    }
}
