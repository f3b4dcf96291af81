//! The arguments of `subscription`.

use std::time::Duration;

use clap::{Args, Subcommand};
use flotilla_client::{PartitionIndex, TopicName, WorkName};

use super::options::ConfigOptions;
use super::queues::{ReceiveArgs, SettleArgs};
use super::retries::{RetriesArgs, RetryArgs};
use crate::access::OwnerArgs;
use crate::prompt::Confirmation;
use crate::records::Start;
use crate::values::{parse_duration, parse_partition};

const REWIND_MAX: Duration = Duration::from_secs(87_600 * 3_600);

#[derive(Clone, Debug, Subcommand)]
pub enum SubscriptionCommand {
    /// Deliver the messages of a topic to an HTTP endpoint, or create a queue for them
    ///
    /// On a terminal, the command asks for missing values. It waits up to 3 seconds for the start, and warns if the
    /// subscription cannot deliver.
    Create(Box<CreateArgs>),
    /// List all subscriptions
    List,
    /// Show the configuration, the state and the last attempts of a subscription
    #[command(visible_alias = "status")]
    Describe(NameArgs),
    /// Show how many messages a subscription has not delivered yet
    Lag(NameArgs),
    /// Change the configuration of a subscription
    ///
    /// The command takes the options of `create`, and changes only what they name. Messages that wait for a retry are
    /// attempted at once, unless only limits, the filter or the ordering change.
    Alter(Box<AlterArgs>),
    /// Change the principal with whose rights a subscription works
    ///
    /// The new owner must have the rights that the subscription needs.
    SetOwner(OwnerArgs),
    /// Stop deliveries until `subscription resume`
    Pause(NameArgs),
    /// Continue deliveries; messages that wait for a retry are attempted at once, except in a queue
    Resume(NameArgs),
    /// Deliver messages again that were delivered before, or skip messages
    Rewind(RewindArgs),
    /// Deliver the messages of the dead-letter topic again
    ///
    /// The exit code is 6 if some messages were not delivered, and 1 if none was. The redrive goes on if the command is
    /// interrupted: --cancel ends it.
    Redrive(RedriveArgs),
    /// Send a test message to the endpoint, and show its response
    ///
    /// The message has the header X-KB-Test and changes no progress. It is also sent while the subscription is paused. The
    /// exit code is 1 if the endpoint does not accept the message.
    Test(NameArgs),
    /// Lease messages of a queue, and print them with their receipts
    ///
    /// A message comes again unless it is settled before its lease expires. With `--output json`, each message is a line.
    Receive(ReceiveArgs),
    /// Accept, release, defer, reject or renew leased messages of a queue
    ///
    /// The exit code is 6 if some receipts were refused, and 1 if all were.
    Settle(SettleArgs),
    /// Show which workers hold which messages of a queue
    Leases(NameArgs),
    /// List the messages of a queue that wait for a backoff or a delay
    Retries(RetriesArgs),
    /// Make waiting messages of a queue due now
    ///
    /// The exit code is 6 if some of the named messages were not waiting, and 1 if none was.
    Retry(RetryArgs),
    /// Delete a subscription; its dead-letter topic stays
    ///
    /// That topic counts towards the limit of replicas even if it is empty. `topic delete` removes it.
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
    /// First message: end, start, an RFC 3339 time, or a time before now such as -10m
    #[arg(long, value_name = "PLACE", default_value = "end", value_parser = Start::parse, allow_hyphen_values = true)]
    pub(super) from: Start,
    #[command(flatten)]
    pub(super) options: ConfigOptions,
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
    #[command(flatten)]
    pub(super) options: ConfigOptions,
    /// Configuration to reset to its default; can be repeated
    #[arg(long, value_name = "KEY")]
    pub(super) reset: Vec<String>,
    // These options of `create` are refused with advice.
    #[arg(long, hide = true)]
    pub(super) topic: Option<String>,
    #[arg(long, hide = true, allow_hyphen_values = true)]
    pub(super) from: Option<String>,
}

#[derive(Args, Clone, Debug)]
pub struct RewindArgs {
    /// Name of the subscription
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: Option<WorkName>,
    /// Number of hours to go back, such as 2 or 0.5, or a time such as 30m
    #[arg(value_parser = parse_hours)]
    pub(super) hours: Option<Duration>,
    /// Instead of hours: start, end, an offset, an RFC 3339 time, or a time before now such as -10m
    #[arg(long, value_name = "PLACE", value_parser = Start::parse, allow_hyphen_values = true, conflicts_with = "hours")]
    pub(super) to: Option<Start>,
    /// Partition of the offset in --to [default: 0]
    #[arg(long, value_name = "N", value_parser = parse_partition, requires = "to")]
    pub(super) partition: Option<PartitionIndex>,
    /// Also move forward: messages before that place that were not delivered yet are skipped
    #[arg(long)]
    pub(super) skip: bool,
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
    /// Also deliver messages that were redriven more than `max_redrives` times, or are from another topic
    #[arg(long)]
    pub(super) force: bool,
    /// Return when the redrive is accepted, without waiting until it is done
    #[arg(long)]
    pub(super) no_wait: bool,
    /// Cancel the current redrive and those that wait; a later redrive can deliver their remaining messages
    #[arg(long, conflicts_with_all = ["max_messages", "filter", "rate", "dry_run", "force", "no_wait"])]
    pub(super) cancel: bool,
}

#[derive(Args, Clone, Debug)]
pub struct DeleteArgs {
    /// Name of the subscription
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: WorkName,
    #[command(flatten)]
    pub(super) confirmation: Confirmation,
}

/// A number of hours, or a time with its unit.
pub(super) fn parse_hours(text: &str) -> Result<Duration, &'static str> {
    let time = match text.parse::<f64>() {
        Ok(hours) => Duration::try_from_secs_f64(hours * 3_600.0).ok(),
        Err(_) => parse_duration(text).ok(),
    };
    time.filter(|time| (Duration::from_millis(1)..=REWIND_MAX).contains(time))
        .ok_or("expected a number of hours up to 87600, such as 2 or 0.5, or a time such as 30m")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hours_can_have_a_fraction_or_a_unit() {
        for text in ["0.5", "30m"] {
            assert_eq!(parse_hours(text), Ok(Duration::from_secs(1_800)));
        }
        for text in ["0", "-1", "NaN", "inf", "87601", "soon", ""] {
            assert!(parse_hours(text).is_err(), "{text}");
        }
    }
}
