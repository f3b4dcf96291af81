//! The new subscription of `subscription create`, from its arguments or from replies at the terminal.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::admin::{NewSubscription, SubscriptionStart};
use flotilla_client::{OffsetSpec, SubscriptionConfig, Timestamp, TopicName, WorkName};

use super::arguments::CreateArgs;
use crate::error::CommandError;
use crate::prompt::Prompt;
use crate::topics::pairs;

pub(super) async fn complete(
    args: CreateArgs,
    mut prompt: Prompt<'_>,
    now: Timestamp,
) -> Result<NewSubscription, CommandError> {
    let mut config = pairs(args.config)?;
    let question = "Name of the subscription";
    let name = prompt
        .required(args.name, "<NAME>", question, WorkName::parse)
        .await?;
    let question = "Topic whose messages to deliver";
    let topic = prompt
        .required(args.topic, "--topic <TOPIC>", question, TopicName::parse)
        .await?;
    let endpoint = args.endpoint.or_else(|| config.remove("endpoint"));
    let question = "URL that receives the messages";
    let endpoint = prompt
        .required(endpoint, "--endpoint <URL>", question, parse_endpoint)
        .await?;
    let millis = |time: Duration| time.as_millis().to_string();
    let secrets = Some(args.signing_secret.join(",")).filter(|secrets| !secrets.is_empty());
    let options = [
        ("endpoint", Some(endpoint)),
        (
            "retry_policy",
            args.retry_policy.map(|policy| policy.as_str().to_owned()),
        ),
        ("max_attempts", args.max_attempts.map(|max| max.to_string())),
        ("backoff_min_ms", args.backoff_min.map(millis)),
        ("backoff_max_ms", args.backoff_max.map(millis)),
        ("attempt_timeout_ms", args.attempt_timeout.map(millis)),
        (
            "max_in_flight",
            args.max_in_flight.map(|max| max.to_string()),
        ),
        (
            "max_per_second",
            args.max_per_second.map(|max| max.to_string()),
        ),
        (
            "ordering",
            args.ordering.map(|order| order.as_str().to_owned()),
        ),
        ("filter", args.filter),
        (
            "format",
            args.format.map(|format| format.as_str().to_owned()),
        ),
        ("signing_secrets", secrets),
    ];
    for (key, value) in options {
        let Some(value) = value else { continue };
        if config.insert(key.to_owned(), value).is_some() {
            let message =
                format!("{key} is given by an option and by --config: leave one of them out");
            return Err(CommandError::usage(message));
        }
    }
    Ok(NewSubscription {
        name,
        topic,
        config: checked(config)?,
        start: match args.from.to_spec(now) {
            OffsetSpec::Latest => SubscriptionStart::Latest,
            OffsetSpec::Earliest => SubscriptionStart::Earliest,
            OffsetSpec::Timestamp(at) => SubscriptionStart::Timestamp(at),
            OffsetSpec::Offset(_) => {
                let message =
                    "--from takes end, start or a time: an offset is one of a single partition";
                return Err(CommandError::usage(message));
            }
        },
    })
}

/// Validates the configuration before it is sent, with the same rules as the cluster.
fn checked(config: BTreeMap<String, String>) -> Result<BTreeMap<String, String>, CommandError> {
    let entries = config
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()));
    SubscriptionConfig::parse(entries).map_err(|error| CommandError::usage(error.to_string()))?;
    Ok(config)
}

fn parse_endpoint(text: &str) -> Result<String, String> {
    let set = SubscriptionConfig::default().set("endpoint", text);
    set.map_err(|error| error.to_string())?;
    Ok(text.trim().to_owned())
}
