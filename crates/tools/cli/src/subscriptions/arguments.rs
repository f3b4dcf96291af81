//! The arguments of `subscription`.

use std::time::Duration;

use clap::{Args, Subcommand};
use flotilla_client::{DeliveryOrder, MessageFormat, RetryPolicy, TopicName, WorkName};

use crate::access::OwnerArgs;
use crate::prompt::Confirmation;
use crate::records::Start;
use crate::values::{KeyValue, parse_duration, parse_key_value};

#[derive(Clone, Debug, Subcommand)]
pub enum SubscriptionCommand {
    /// Deliver the messages of a topic to an HTTP endpoint
    ///
    /// On a terminal, the command asks for missing values.
    Create(Box<CreateArgs>),
    /// List all subscriptions
    List,
    /// Show the configuration, the state and the last attempts of a subscription
    Describe(NameArgs),
    /// Show how many messages a subscription has not delivered yet
    Lag(NameArgs),
    /// Change the configuration of a subscription
    Alter(AlterArgs),
    /// Change the principal with whose rights a subscription works
    ///
    /// The new owner must have the rights that the subscription needs.
    SetOwner(OwnerArgs),
    /// Stop deliveries until `subscription resume`
    Pause(NameArgs),
    /// Continue deliveries
    Resume(NameArgs),
    /// Deliver messages again that were delivered before
    Rewind(RewindArgs),
    /// Deliver the messages of the dead-letter topic again
    Redrive(RedriveArgs),
    /// Send a test message to the endpoint, and show its response
    ///
    /// The message has the header X-KB-Test and changes no progress. It is also sent while the subscription is paused. The
    /// exit code is 1 if the endpoint does not accept the message.
    Test(NameArgs),
    /// Delete a subscription; its dead-letter topic stays
    ///
    /// On a terminal, the command asks for confirmation.
    Delete(DeleteArgs),
}

#[derive(Args, Clone, Debug)]
pub struct CreateArgs {
    /// Name of the subscription
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: Option<WorkName>,
    /// Topic whose messages to deliver
    #[arg(long, value_name = "TOPIC", value_parser = TopicName::parse)]
    pub(super) topic: Option<TopicName>,
    /// URL that receives the messages, by POST
    #[arg(long, value_name = "URL")]
    pub(super) endpoint: Option<String>,
    /// First message: end, start, an RFC 3339 time, or a time before now such as -10m
    #[arg(long, value_name = "PLACE", default_value = "end", value_parser = Start::parse, allow_hyphen_values = true)]
    pub(super) from: Start,
    /// Defaults of the options for retries: kbroker (10 attempts in 4 minutes) or standard-webhooks (10 attempts in 3
    /// days) [default: kbroker]
    #[arg(long, value_name = "POLICY", value_parser = parse_retry_policy)]
    pub(super) retry_policy: Option<RetryPolicy>,
    /// Attempts after which a message goes to the dead-letter topic [default: 10]
    #[arg(long, value_name = "N")]
    pub(super) max_attempts: Option<u32>,
    /// Upper limit of the pause before the first retry; it doubles with each retry [default: 1s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(super) backoff_min: Option<Duration>,
    /// Longest pause before a retry [default: 5m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(super) backoff_max: Option<Duration>,
    /// How long the endpoint may take to answer [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(super) attempt_timeout: Option<Duration>,
    /// Requests that are open at a time [default: 64]
    #[arg(long, value_name = "N")]
    pub(super) max_in_flight: Option<u32>,
    /// Attempts per second [default: no limit]
    #[arg(long, value_name = "N")]
    pub(super) max_per_second: Option<u32>,
    /// Messages that wait for one another: none, key or partition [default: none]
    #[arg(long, value_name = "ORDER", value_parser = parse_order)]
    pub(super) ordering: Option<DeliveryOrder>,
    /// Deliver only the messages for which this CEL expression is true, such as "message.amount > 100"
    #[arg(long, value_name = "EXPRESSION")]
    pub(super) filter: Option<String>,
    /// Headers of the requests: plain, or cloudevents for the attributes of CloudEvents too [default: plain]
    #[arg(long, value_name = "FORMAT", value_parser = parse_format)]
    pub(super) format: Option<MessageFormat>,
    /// Secret that signs deliveries: file:NAME, env:FLOTILLA_SECRET_NAME, or the secret itself; can be repeated
    #[arg(long, value_name = "SECRET")]
    pub(super) signing_secret: Vec<String>,
    /// Other configuration; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_key_value)]
    pub(super) config: Vec<KeyValue>,
}

#[derive(Args, Clone, Debug)]
pub struct NameArgs {
    /// Name of the subscription
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: Option<WorkName>,
}

#[derive(Args, Clone, Debug)]
pub struct AlterArgs {
    /// Name of the subscription
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: WorkName,
    /// Configuration to set; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_key_value)]
    pub(super) config: Vec<KeyValue>,
    /// Configuration to reset to its default; can be repeated
    #[arg(long, value_name = "KEY")]
    pub(super) reset: Vec<String>,
}

#[derive(Args, Clone, Debug)]
pub struct RewindArgs {
    /// Name of the subscription
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: Option<WorkName>,
    /// Number of hours to go back
    #[arg(value_parser = clap::value_parser!(u32).range(1..=87_600))]
    pub(super) hours: Option<u32>,
    /// Instead of hours: start, an RFC 3339 time, or a time before now such as -10m
    #[arg(long, value_name = "PLACE", value_parser = Start::parse, allow_hyphen_values = true, conflicts_with = "hours")]
    pub(super) to: Option<Start>,
}

#[derive(Args, Clone, Debug)]
pub struct RedriveArgs {
    /// Name of the subscription
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: Option<WorkName>,
    /// Maximum number of messages [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) max_messages: Option<u64>,
    /// Deliver only the dead letters for which this CEL expression is true, such as
    /// 'headers["dead-letter-status"] == "500"'
    #[arg(long, value_name = "EXPRESSION")]
    pub(super) filter: Option<String>,
    /// Attempts per second [default: no limit]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) rate: Option<u32>,
    /// Only show how many messages would be delivered
    #[arg(long, conflicts_with_all = ["force", "no_wait"])]
    pub(super) dry_run: bool,
    /// Also deliver messages that were redriven more than `max_redrives` times
    #[arg(long)]
    pub(super) force: bool,
    /// Return when the redrive is accepted, without waiting until it is done
    #[arg(long)]
    pub(super) no_wait: bool,
}

#[derive(Args, Clone, Debug)]
pub struct DeleteArgs {
    /// Name of the subscription
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: WorkName,
    #[command(flatten)]
    pub(super) confirmation: Confirmation,
}

fn parse_retry_policy(text: &str) -> Result<RetryPolicy, &'static str> {
    RetryPolicy::parse(text).ok_or("expected kbroker or standard-webhooks")
}

fn parse_format(text: &str) -> Result<MessageFormat, &'static str> {
    MessageFormat::parse(text).ok_or("expected plain or cloudevents")
}

fn parse_order(text: &str) -> Result<DeliveryOrder, &'static str> {
    DeliveryOrder::parse(text).ok_or("expected none, key or partition")
}
