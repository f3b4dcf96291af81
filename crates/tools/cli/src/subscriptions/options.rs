//! The options that `subscription create` and `subscription alter` have in common.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use flotilla_client::{
    Decoding, DeliveryMode, DeliveryOptions, DeliveryOrder, FilterErrorPolicy, MessageFormat,
    RetryPolicy,
};
use flotilla_config::subscription_spelling::exact_settings;

use crate::error::CommandError;
use crate::topics::pairs;
use crate::values::{KeyValue, parse_duration, parse_key_value};

#[derive(Args, Clone, Debug)]
pub(super) struct ConfigOptions {
    /// URL that receives the messages, by POST
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// Make it a queue, from which workers receive the messages
    #[arg(long, conflicts_with = "endpoint")]
    pull: bool,
    /// Defaults of the options for retries: kbroker (10 attempts in 4 minutes) or standard-webhooks (10 attempts in 3
    /// days, with fixed pauses) [default: kbroker]
    #[arg(long, value_name = "POLICY", value_parser = parse_retry_policy)]
    retry_policy: Option<RetryPolicy>,
    /// Attempts after which a message goes to the dead-letter topic [default: 10]
    #[arg(long, value_name = "N")]
    max_attempts: Option<u32>,
    /// Upper limit of the pause before the first retry; it doubles with each retry [default: 1s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    backoff_min: Option<Duration>,
    /// Longest pause before a retry [default: 5m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    backoff_max: Option<Duration>,
    /// How long the endpoint may take to answer, or how long a lease of a queue lasts [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    attempt_timeout: Option<Duration>,
    /// Requests that are open at a time [default: 64], or messages that the workers of a queue hold [default: no limit]
    #[arg(long, value_name = "N")]
    max_in_flight: Option<u32>,
    /// Attempts per second; replaces the limit after an outage [default: no limit]
    #[arg(long, value_name = "N")]
    max_per_second: Option<u32>,
    /// Messages that wait for one another: none, key or partition [default: none]
    #[arg(long, value_name = "ORDER", value_parser = parse_order)]
    ordering: Option<DeliveryOrder>,
    /// Deliver only the messages for which this CEL expression is true, such as "message.amount > 100"
    #[arg(long, value_name = "EXPRESSION")]
    filter: Option<String>,
    /// What happens to a message for which the filter fails, as on a missing field: skip or dead-letter [default: skip]
    #[arg(long, value_name = "ACTION", value_parser = parse_filter_error_policy)]
    on_filter_error: Option<FilterErrorPolicy>,
    /// Use of the schema registry: none, filter (the filter sees the decoded key and value), or body (also deliver JSON)
    /// [default: none]
    #[arg(long, value_name = "WHAT", value_parser = parse_decoding)]
    decode: Option<Decoding>,
    /// Headers of the requests: plain, or cloudevents for the attributes of CloudEvents too [default: plain]
    #[arg(long, value_name = "FORMAT", value_parser = parse_format)]
    format: Option<MessageFormat>,
    /// Secret that signs deliveries: file:NAME, env:FLOTILLA_SECRET_NAME, or the secret itself; can be repeated
    #[arg(long, value_name = "SECRET")]
    signing_secret: Vec<String>,
    /// Other configuration; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_key_value)]
    config: Vec<KeyValue>,
}

impl ConfigOptions {
    /// The keys of the configuration that the options set, with their values.
    pub(super) fn into_config(self) -> Result<BTreeMap<String, String>, CommandError> {
        let millis = |time: Duration| time.as_millis().to_string();
        let number = |number: u32| number.to_string();
        let policy = self.retry_policy.map(RetryPolicy::as_str);
        let ordering = self.ordering.map(DeliveryOrder::as_str);
        let format = self.format.map(MessageFormat::as_str);
        let on_filter_error = self.on_filter_error.map(FilterErrorPolicy::as_str);
        let decode = self.decode.map(Decoding::as_str);
        let secrets = (!self.signing_secret.is_empty()).then(|| self.signing_secret.join(","));
        let options = [
            ("endpoint", self.endpoint),
            (
                "delivery",
                self.pull.then(|| DeliveryMode::Pull.as_str().to_owned()),
            ),
            ("retry_policy", policy.map(str::to_owned)),
            ("max_attempts", self.max_attempts.map(number)),
            ("backoff_min_ms", self.backoff_min.map(millis)),
            ("backoff_max_ms", self.backoff_max.map(millis)),
            ("attempt_timeout_ms", self.attempt_timeout.map(millis)),
            ("max_in_flight", self.max_in_flight.map(number)),
            ("max_per_second", self.max_per_second.map(number)),
            ("ordering", ordering.map(str::to_owned)),
            ("filter", self.filter),
            (
                DeliveryOptions::ON_FILTER_ERROR_KEY,
                on_filter_error.map(str::to_owned),
            ),
            ("decode", decode.map(str::to_owned)),
            ("format", format.map(str::to_owned)),
            ("signing_secrets", secrets),
        ];
        let config = exact_settings(&pairs(self.config)?);
        let mut config = config.map_err(|error| CommandError::usage(error.to_string()))?;
        for (key, value) in options {
            let Some(value) = value else { continue };
            if config.insert(key.to_owned(), value).is_some() {
                let message =
                    format!("{key} is given by an option and by --config: leave one of them out");
                return Err(CommandError::usage(message));
            }
        }
        Ok(config)
    }
}

fn parse_retry_policy(text: &str) -> Result<RetryPolicy, &'static str> {
    RetryPolicy::parse(text).ok_or("expected kbroker or standard-webhooks")
}

fn parse_decoding(text: &str) -> Result<Decoding, &'static str> {
    Decoding::parse(text).ok_or("expected none, filter or body")
}

fn parse_filter_error_policy(text: &str) -> Result<FilterErrorPolicy, &'static str> {
    FilterErrorPolicy::parse(text).ok_or("expected skip or dead-letter")
}

fn parse_format(text: &str) -> Result<MessageFormat, &'static str> {
    MessageFormat::parse(text).ok_or("expected plain or cloudevents")
}

fn parse_order(text: &str) -> Result<DeliveryOrder, &'static str> {
    DeliveryOrder::parse(text).ok_or("expected none, key or partition")
}
