//! The client workloads of a run. A workload is a set of processes. Each process has its own client and does one
//! operation at a time, on a topic that no other workload uses.

mod appender;
mod assigned;
mod capture;
mod compacted;
mod conditional;
mod context;
mod endpoint;
mod groups;
mod http_publish;
mod idempotent;
mod jobs;
mod kafka;
mod late_commit;
mod pace;
mod pipelined;
pub(crate) mod queues;
mod scheduled;
mod seen;
pub(crate) mod services;
mod share_groups;
mod stream;
mod subscriptions;
mod tail;
mod topics;
pub(crate) mod transactions;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use clap::ValueEnum;
pub use context::{ContextOptions, LoadedTopic, WorkloadContext};
use flotilla_client::PartitionIndex;
pub(crate) use idempotent::send_all;
pub(crate) use seen::seen_record;
pub(crate) use stream::{Stream, StreamGauge};
pub(crate) use subscriptions::{FILTERING_SUBSCRIPTION, REPEATED_MAX, SUBSCRIPTION};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use self::appender::Appender;
use self::context::{COMPACT, RequestTimeouts};

/// The available workloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, ValueEnum)]
pub enum Workload {
    /// Producers without an identity, and consumers that choose their partitions.
    Assigned,
    /// As `Assigned`, in a compacted topic, with records that replace and delete earlier ones.
    Compacted,
    /// Idempotent producers with keys and many partitions.
    Idempotent,
    /// Producers without an identity that do not wait for responses, and send refused records again.
    Pipelined,
    /// Members of a consumer group that join, pause and leave.
    Groups,
    /// Owners of a job that write for it, even after they have lost it.
    Jobs,
    /// Records with message ids over HTTP. Some are sent again through other nodes.
    Http,
    /// Reads of the log end offset while others append.
    Tail,
    /// Topics that are created, listed and deleted.
    Topics,
    /// A subscription with an endpoint that does not accept every message at once.
    Subscriptions,
    /// Messages that are scheduled, and partly canceled.
    Scheduled,
    /// Changes of a database that is killed again and again.
    Capture,
    /// Idempotent producers that do not wait for results. Each partition receives a batch ten times per second.
    Steady,
    /// Idempotent producers and consumer groups of librdkafka.
    Kafka,
    /// Messages for a service whose instances crash, stop and start.
    Services,
    /// Transactions of the Rust client.
    Transactions,
    /// Transactions in both versions of Kafka's protocol.
    KafkaTransactions,
    /// Writers that race with conditional appends.
    Conditional,
    /// A queue with workers that settle, defer, renew and abandon its messages.
    Queues,
    /// The same kind of queue, with share consumers of librdkafka.
    ShareGroups,
}

/// The error for a string that is not the name of a workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownWorkloadError {
    text: String,
}

impl Workload {
    /// Every workload.
    pub fn all() -> Vec<Self> {
        Self::value_variants().to_vec()
    }

    /// The workloads of a run that names none. They do not need librdkafka.
    pub fn defaults() -> Vec<Self> {
        let optional = [
            Self::Kafka,
            Self::Services,
            Self::Transactions,
            Self::KafkaTransactions,
            Self::Conditional,
            Self::Queues,
            Self::ShareGroups,
        ];
        let mut workloads = Self::all();
        workloads.retain(|workload| !optional.contains(workload));
        workloads
    }

    /// The name on the command line, and of the topic.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Assigned => "assigned",
            Self::Compacted => "compacted",
            Self::Idempotent => "idempotent",
            Self::Pipelined => "pipelined",
            Self::Groups => "groups",
            Self::Jobs => "jobs",
            Self::Http => "http",
            Self::Tail => "tail",
            Self::Topics => "topics",
            Self::Subscriptions => "subscriptions",
            Self::Scheduled => "scheduled",
            Self::Capture => "capture",
            Self::Steady => "steady",
            Self::Kafka => "kafka",
            Self::Services => "services",
            Self::Transactions => "transactions",
            Self::KafkaTransactions => "kafka-transactions",
            Self::Conditional => "conditional",
            Self::Queues => "queues",
            Self::ShareGroups => "share-groups",
        }
    }

    /// The share of the total rate, relative to the other workloads.
    const fn weight(self) -> u32 {
        match self {
            Self::Assigned | Self::Idempotent | Self::Kafka => 40,
            Self::Groups | Self::Compacted | Self::Transactions | Self::KafkaTransactions => 14,
            Self::Jobs | Self::Tail | Self::Services | Self::Conditional => 5,
            Self::Subscriptions | Self::Queues | Self::ShareGroups => 3,
            Self::Scheduled | Self::Capture => 2,
            Self::Http => 1,
            // These workloads have their own pace.
            Self::Topics | Self::Pipelined => 0,
            // The other workloads are slower than their rate when they wait for responses.
            Self::Steady => 105,
        }
    }

    /// The configuration of the topic. The deduplication window is longer than the maximum clock jump.
    const fn config(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Http => &[("deduplication_window_ms", "86400000")],
            // Compaction runs all the time.
            Self::Compacted => &[COMPACT, ("min_cleanable_ratio", "0.1")],
            _ => &[],
        }
    }

    const fn partitions(self) -> u32 {
        match self {
            Self::Assigned | Self::Subscriptions | Self::Queues | Self::ShareGroups => 4,
            Self::Idempotent | Self::Groups | Self::Kafka => 6,
            Self::Pipelined => 3,
            Self::Jobs | Self::Http | Self::Tail | Self::Compacted => 2,
            Self::Conditional => 1,
            Self::Topics => 0,
            // These workloads create their own topics.
            Self::Scheduled
            | Self::Capture
            | Self::Steady
            | Self::Services
            | Self::Transactions
            | Self::KafkaTransactions => 0,
        }
    }
}

/// Creates the topics and starts the processes. They end soon after the stop token of `context` is cancelled.
///
/// # Errors
///
/// If the topics cannot be created. No fault is active at that time.
pub(crate) async fn start(
    workloads: &[Workload],
    context: &WorkloadContext,
    processes: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    let weights: u32 = workloads.iter().map(|workload| workload.weight()).sum();
    for workload in workloads {
        if workload.partitions() > 0 {
            context
                .create_topic(workload.name(), workload.partitions(), workload.config())
                .await?;
        }
    }
    for workload in workloads {
        let share = u64::from(context.rate()) * u64::from(workload.weight());
        let rate = u32::try_from(share / u64::from(weights.max(1)))?.max(1);
        let context = context.with_rate(rate);
        match workload {
            Workload::Assigned | Workload::Compacted => {
                assigned::start(*workload, &context, processes)?;
            }
            Workload::Idempotent => idempotent::start(&context, processes)?,
            Workload::Pipelined => pipelined::start(&context, processes)?,
            Workload::Groups => groups::start(&context, processes)?,
            Workload::Jobs => jobs::start(&context, processes)?,
            Workload::Http => http_publish::start(&context, processes)?,
            Workload::Tail => tail::start(&context, processes)?,
            Workload::Topics => topics::start(&context, processes)?,
            Workload::Scheduled => scheduled::start(&context, processes).await?,
            Workload::Subscriptions => subscriptions::start(&context, processes).await?,
            Workload::Queues => queues::start(&context, processes).await?,
            Workload::ShareGroups => share_groups::start(&context, processes).await?,
            Workload::Capture => capture::start(&context, processes).await?,
            Workload::Services => services::start(&context, processes).await?,
            Workload::Kafka => kafka::start(&context, processes).await?,
            Workload::Transactions | Workload::KafkaTransactions => {
                transactions::start(*workload, &context, processes).await?;
            }
            Workload::Conditional => conditional::start(&context, processes)?,
            Workload::Steady => {
                Stream::steady(rate).start(&context, processes).await?;
            }
        }
    }
    Ok(())
}

/// Appends one record to a partition. After a failure it sends another record, until one is stored or the deadline has
/// passed.
pub(crate) async fn append_one(
    context: &WorkloadContext,
    topic: &LoadedTopic,
    index: PartitionIndex,
    deadline: Instant,
) -> anyhow::Result<()> {
    let mut appender = Appender::new(context, topic.clone(), RequestTimeouts::Usual)?;
    while !appender.append(index, 1).await && Instant::now() < deadline {
        sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

impl FromStr for Workload {
    type Err = UnknownWorkloadError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut all = Self::all().into_iter();
        let found = all.find(|workload| workload.name() == text);
        found.ok_or_else(|| UnknownWorkloadError {
            text: text.to_owned(),
        })
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for UnknownWorkloadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = Workload::all().into_iter().map(Workload::name).collect();
        write!(
            f,
            "{:?} is not a workload; values: all, {}",
            self.text,
            names.join(", ")
        )
    }
}

impl std::error::Error for UnknownWorkloadError {}
