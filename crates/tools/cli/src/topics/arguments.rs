//! The arguments of `topic`.

use clap::{ArgGroup, Args, Subcommand};
use flotilla_client::{NodeId, Offset, PartitionIndex, TopicName};
use flotilla_config::TopicProfile;

use super::defaults::DefaultsArgs;
use super::give_up::GiveUpArgs;
use crate::cluster::ChangeArgs;
use crate::prompt::Confirmation;
use crate::values::{KeyValue, parse_key_value, parse_node, parse_partition};

#[derive(Clone, Debug, Subcommand)]
pub enum TopicCommand {
    /// Create a topic and wait until its partitions have leaders
    ///
    /// On a terminal, without a name, the command prompts for the name, the visibility, the number of
    /// partitions and the profile.
    Create(CreateArgs),
    /// List all topics
    List,
    /// Show configuration, partitions, replicas and offsets
    Describe(DescribeArgs),
    /// Change the configuration or the replication factor, or add partitions
    Alter(AlterArgs),
    /// Show or change the defaults of the cluster for retention and record size
    ///
    /// A default applies to each topic without a value of its own, including existing ones. On a terminal, the command asks for
    /// confirmation before it changes them.
    Defaults(DefaultsArgs),
    /// Delete a topic with its records; this cannot be undone
    ///
    /// The disk space is available within a minute. On a terminal, the command asks for confirmation.
    Delete(DeleteArgs),
    /// Delete the oldest records of a topic, up to an offset; this cannot be undone
    ///
    /// On a terminal, the command asks for confirmation.
    DeleteRecords(DeleteRecordsArgs),
    /// Give up damaged records that have no intact copy, so that consumers go on after them
    GiveUp(GiveUpArgs),
}

#[derive(Args, Clone, Debug)]
pub struct CreateArgs {
    /// Name of the topic
    #[arg(value_name = "NAME", value_parser = TopicName::parse)]
    pub(super) name: Option<TopicName>,
    /// Number of partitions [default: 1]
    #[arg(long, value_name = "N")]
    pub(super) partitions: Option<u32>,
    /// Number of replicas of each partition [default: 3, or the number of nodes if that is less; it then
    /// grows when nodes are added]
    #[arg(long, value_name = "N")]
    pub(super) replication_factor: Option<u32>,
    /// Nodes of one partition, as 1,2,3, preferred leader first; repeat it for each partition [default: the cluster
    /// chooses]
    #[arg(long, value_name = "NODES", value_parser = parse_replicas, requires = "name")]
    pub(super) replicas: Vec<Replicas>,
    /// Predefined configuration, which --config can override. The profile kbroker limits messages to
    /// 64 KiB, including headers, keeps them for 7 days, and allows no references in schemas
    #[arg(long, value_name = "PROFILE", value_parser = TopicProfile::parse)]
    pub(super) profile: Option<TopicProfile>,
    /// Make the topic public: it accepts records only after it has a schema
    #[arg(long, conflicts_with = "private")]
    pub(super) public: bool,
    /// Make the topic private: a schema is optional [default]
    #[arg(long)]
    pub(super) private: bool,
    /// Configuration of the topic, such as retention=7d or retention_bytes=10GiB. Kafka's names are accepted too. Can be
    /// repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_key_value)]
    pub(super) config: Vec<KeyValue>,
    /// Succeed without changes if the topic already exists
    #[arg(long)]
    pub(super) if_not_exists: bool,
}

#[derive(Args, Clone, Debug)]
pub struct DescribeArgs {
    /// Names of the topics
    #[arg(required = true, value_name = "NAME", value_parser = TopicName::parse)]
    pub(super) names: Vec<TopicName>,
}

#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("moves").args(["dry_run", "yes", "wait"]).multiple(true).conflicts_with_all(["config", "reset"]))]
pub struct AlterArgs {
    /// Name of the topic
    #[arg(value_name = "NAME", value_parser = TopicName::parse)]
    pub(super) name: TopicName,
    /// Configuration key with its new value; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_key_value)]
    pub(super) config: Vec<KeyValue>,
    /// Configuration key to reset to its default; can be repeated
    #[arg(long, value_name = "KEY")]
    pub(super) reset: Vec<String>,
    /// New number of partitions; it can only increase. With --dry-run, only shows the risks for the order of messages
    #[arg(long, value_name = "N", conflicts_with_all = ["yes", "wait"])]
    pub(super) partitions: Option<u32>,
    /// New number of replicas of each partition, as with `cluster set-replication-factor`. Only this option can be
    /// combined with --yes and --wait
    #[arg(long, value_name = "N", conflicts_with_all = ["config", "reset", "partitions"])]
    pub(super) replication_factor: Option<u32>,
    #[command(flatten)]
    pub(super) change: ChangeArgs,
}

#[derive(Args, Clone, Debug)]
pub struct DeleteArgs {
    /// Name of the topic
    #[arg(value_name = "NAME", value_parser = TopicName::parse)]
    pub(super) name: TopicName,
    #[command(flatten)]
    pub(super) confirmation: Confirmation,
}

#[derive(Args, Clone, Debug)]
pub struct DeleteRecordsArgs {
    /// Name of the topic
    #[arg(value_name = "NAME", value_parser = TopicName::parse)]
    pub(super) name: TopicName,
    /// First offset to keep, or `end` to delete all existing records
    #[arg(long, value_name = "OFFSET|end", value_parser = parse_before)]
    pub(super) before: Before,
    /// Number of the partition. Without it, `--before end` deletes the records of all partitions
    #[arg(long, value_name = "N", value_parser = parse_partition)]
    pub(super) partition: Option<PartitionIndex>,
    #[command(flatten)]
    pub(super) confirmation: Confirmation,
}

impl TopicCommand {
    /// The same command with this profile as the default for new topics.
    pub(crate) fn with_profile(self, profile: TopicProfile) -> Self {
        match self {
            Self::Create(mut args) => {
                args.profile.get_or_insert(profile);
                Self::Create(args)
            }
            other => other,
        }
    }
}

/// The nodes of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Replicas(pub(super) Vec<NodeId>);

fn parse_replicas(text: &str) -> Result<Replicas, String> {
    let nodes = text.split(',').map(|node| parse_node(node.trim()));
    nodes.collect::<Result<_, _>>().map(Replicas)
}

/// The exclusive end of the records to delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Before {
    Offset(Offset),
    End,
}

fn parse_before(text: &str) -> Result<Before, String> {
    if text == "end" {
        return Ok(Before::End);
    }
    let offset = text
        .parse()
        .map(|offset| Before::Offset(Offset::new(offset)));
    offset.map_err(|_| "expected an offset such as 1000, or end".to_owned())
}
