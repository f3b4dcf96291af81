//! The new subscription of `subscription create`, from its arguments or from replies at the terminal.

use std::collections::BTreeMap;

use flotilla_client::admin::{NewSubscription, SubscriptionStart};
use flotilla_client::{
    DeliveryMode, DeliveryOptions, OffsetSpec, SubscriptionConfig, SubscriptionSettings, Timestamp,
    TopicName, WorkName,
};

use super::arguments::CreateArgs;
use crate::error::CommandError;
use crate::prompt::Prompt;

pub(super) async fn complete(
    args: CreateArgs,
    mut prompt: Prompt<'_>,
    now: Timestamp,
) -> Result<NewSubscription, CommandError> {
    let mut config = args.options.into_config()?;
    let question = "Name of the subscription";
    let name = prompt
        .required(args.name, "<NAME>", question, WorkName::parse)
        .await?;
    let question = "Topic whose messages to deliver";
    let topic = prompt
        .required(args.topic, "--topic <TOPIC>", question, TopicName::parse)
        .await?;
    if config
        .get(DeliveryOptions::MODE_KEY)
        .is_none_or(|mode| mode == DeliveryMode::Push.as_str())
    {
        let endpoint = config.remove("endpoint");
        let question = "URL that receives the messages";
        let endpoint = prompt
            .required(endpoint, "--endpoint <URL>", question, parse_endpoint)
            .await?;
        config.insert("endpoint".to_owned(), endpoint);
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
    SubscriptionSettings::parse(entries).map_err(|error| CommandError::usage(error.to_string()))?;
    Ok(config)
}

fn parse_endpoint(text: &str) -> Result<String, String> {
    let set = SubscriptionConfig::default().set("endpoint", text);
    set.map_err(|error| error.to_string())?;
    Ok(text.trim().to_owned())
}
