//! The arguments of `scheduled`.

use std::time::Duration;

use chrono::DateTime;
use clap::{Args, Subcommand};
use flotilla_client::{Timestamp, TopicName};

use crate::values::parse_duration;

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
    Cancel(CancelArgs),
}

#[derive(Args, Clone, Debug)]
pub struct PublishArgs {
    /// Topic to publish to
    #[arg(value_parser = TopicName::parse)]
    pub(super) topic: TopicName,
    /// The payload
    pub(super) value: String,
    /// Delay, for example 10m
    #[arg(long, value_name = "TIME", value_parser = parse_duration, required_unless_present = "at")]
    pub(super) after: Option<Duration>,
    /// Time at which the message is published, for example 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = parse_time, conflicts_with = "after")]
    pub(super) at: Option<Timestamp>,
    /// Key of the message
    #[arg(long, value_name = "KEY")]
    pub(super) key: Option<String>,
}

#[derive(Args, Clone, Debug)]
pub struct ListArgs {
    /// List only messages of this topic
    #[arg(long, value_name = "TOPIC", value_parser = TopicName::parse)]
    pub(super) topic: Option<TopicName>,
    /// Maximum number of messages, up to 1000
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub(super) limit: u32,
}

#[derive(Args, Clone, Debug)]
pub struct CancelArgs {
    /// Ids of the messages, as `list` shows them
    #[arg(required = true, value_name = "ID")]
    pub(super) ids: Vec<String>,
}

fn parse_time(text: &str) -> Result<Timestamp, String> {
    let time = DateTime::parse_from_rfc3339(text);
    let time = time.map_err(|_| "expected a time such as 2026-01-31T12:00:00Z".to_owned())?;
    Ok(Timestamp::from_millis(time.timestamp_millis()))
}
