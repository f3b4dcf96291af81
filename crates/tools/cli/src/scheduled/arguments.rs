//! The arguments of `scheduled`.

use std::time::Duration;

use chrono::DateTime;
use clap::{ArgGroup, Args, Subcommand};
use flotilla_client::{PartitionIndex, ScheduledFilter, Timestamp, TopicName};

use crate::values::{KeyValue, parse_duration, parse_key_value, parse_partition};

const LIMIT_DEFAULT: u32 = 100;

#[derive(Clone, Debug, Subcommand)]
pub enum ScheduledCommand {
    /// Publish a message later
    ///
    /// The message is stored immediately, and published exactly once when it is due. The delay must be at least
    /// `scheduled_delay_min_ms` of the topic, which is 5 minutes by default.
    Publish(PublishArgs),
    /// List messages that are waiting, the next ones first
    List(ListArgs),
    /// Cancel messages that are waiting
    ///
    /// Name them by their ids, or with --topic and --message-id, --key or --all. The message id of a canceled message can be used
    /// again immediately.
    Cancel(CancelArgs),
    /// List messages that their topics have refused, the oldest first
    ///
    /// With `--output json`, the list has the payloads of the topics that you may consume.
    Failed(ListArgs),
    /// Publish messages that their topics have refused
    ///
    /// Without arguments, this publishes all failed messages of the topics that you may publish to. Messages that are refused
    /// again stay in the list of failed messages.
    Redrive(RedriveArgs),
    /// Remove messages that their topics have refused, without publishing them
    ///
    /// Name a message by its id, or select the messages of a topic with --topic.
    #[command(group(ArgGroup::new("selection").args(["id", "topic"]).multiple(true).required(true)))]
    Discard(RedriveArgs),
}

#[derive(Args, Clone, Debug)]
pub struct PublishArgs {
    /// Topic to publish to
    #[arg(value_parser = TopicName::parse)]
    pub(super) topic: TopicName,
    /// The payload
    pub(super) value: String,
    /// Delay, for example 10m or 1h30m
    #[arg(long, value_name = "TIME", value_parser = parse_duration, required_unless_present = "at")]
    pub(super) after: Option<Duration>,
    /// Time at which the message is published, for example 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = parse_time, conflicts_with = "after")]
    pub(super) at: Option<Timestamp>,
    /// Key of the message. Messages with the same key are published in the order of their due times
    #[arg(long, value_name = "KEY")]
    pub(super) key: Option<String>,
    /// Message id. A repeated message is not stored again, and the id finds and cancels the message
    #[arg(long, visible_alias = "id", value_name = "ID")]
    pub(super) message_id: Option<String>,
    /// Header of the message; can be repeated
    #[arg(long = "header", value_name = "KEY=VALUE", value_parser = parse_key_value)]
    pub(super) headers: Vec<KeyValue>,
    /// Partition to publish to [default: determined by the key]
    #[arg(long, value_name = "N", value_parser = parse_partition)]
    pub(super) partition: Option<PartitionIndex>,
}

#[derive(Args, Clone, Debug)]
pub(super) struct FilterArgs {
    /// Only messages of this topic
    #[arg(long, value_name = "TOPIC", value_parser = TopicName::parse)]
    topic: Option<TopicName>,
    /// Only messages with this message id
    #[arg(long, value_name = "ID")]
    message_id: Option<String>,
    /// Only messages with this key
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
}

#[derive(Args, Clone, Debug)]
pub struct ListArgs {
    #[command(flatten)]
    pub(super) filter: FilterArgs,
    /// Maximum number of messages
    #[arg(long, value_name = "N", default_value_t = LIMIT_DEFAULT)]
    limit: u32,
    /// Continue a list, with the value that it has printed
    #[arg(long, value_name = "PAGE")]
    pub(super) page: Option<String>,
}

#[derive(Args, Clone, Debug)]
#[command(group(ArgGroup::new("labels").args(["message_id", "key", "all"]).multiple(true).requires("topic")))]
pub struct CancelArgs {
    /// Ids of the messages, as `list` shows them
    #[arg(
        value_name = "ID",
        required_unless_present_any = ["message_id", "key", "all"],
        conflicts_with_all = ["topic", "message_id", "key", "all"]
    )]
    pub(super) ids: Vec<String>,
    /// All messages of the topic, which may be deleted
    #[arg(long, conflicts_with_all = ["message_id", "key"])]
    pub(super) all: bool,
    #[command(flatten)]
    pub(super) filter: FilterArgs,
}

#[derive(Args, Clone, Debug)]
pub struct RedriveArgs {
    /// Only the message with this id, as `failed` shows it
    #[arg(value_name = "ID")]
    pub(super) id: Option<String>,
    #[command(flatten)]
    pub(super) filter: FilterArgs,
}

impl ListArgs {
    /// 0 means the default, as in the API.
    pub(super) const fn limit(&self) -> usize {
        match self.limit {
            0 => LIMIT_DEFAULT as usize,
            limit => limit as usize,
        }
    }
}

impl From<FilterArgs> for ScheduledFilter {
    fn from(args: FilterArgs) -> Self {
        let mut filter = Self::of_topic(args.topic);
        filter.message_id = args.message_id;
        filter.key = args.key.map(Into::into);
        filter
    }
}

fn parse_time(text: &str) -> Result<Timestamp, String> {
    let time = DateTime::parse_from_rfc3339(text);
    let time = time.map_err(|_| "expected a time such as 2026-01-31T12:00:00Z".to_owned())?;
    Ok(Timestamp::from_millis(time.timestamp_millis()))
}
