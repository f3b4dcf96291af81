//! The subscriptions of a topics file.
//!
//! ```yaml
//! subscriptions:
//!   - name: billing
//!     topic: orders
//!     endpoint: ${BILLING_URL:-http://127.0.0.1:9900/hook}
//!     max_attempts: 4
//!     backoff_min: 50ms
//! ```

use std::collections::BTreeMap;

use flotilla_client::admin::SubscriptionSpec;
use flotilla_client::{DeliveryMode, DeliveryOptions, SubscriptionSettings, TopicName, WorkName};
use flotilla_config::subscription_spelling::exact_value;
use flotilla_config::units::whole_number;

use super::diagnostics::Diagnostics;
use super::list::{self, Named};
use super::node::{Key, Node, Value};
use super::section::{Section, add_unknown, found};

const NAME: &str = "name";
const TOPIC: &str = "topic";
const DESCRIPTION: &str = "description";
const ENDPOINT: &str = "endpoint";
/// This key is sent even if it has its default value, because the cluster does not reset it if it is missing.
const PAUSED: &str = "paused";
const KNOWN_KEYS: [&str; 3] = [DESCRIPTION, NAME, TOPIC];
/// Suffix of keys with a value in milliseconds. Without the suffix, the same key accepts durations such as `5s`.
const MILLIS: &str = "_ms";
/// Keys whose value can be a list.
const LISTS: [&str; 3] = ["headers", "retry_delays_ms", "signing_secrets"];

pub(super) fn read(node: Node, diagnostics: &mut Diagnostics) -> Vec<SubscriptionSpec> {
    list::read(node, "subscription", diagnostics, read_one)
}

fn read_one(
    mut section: Section,
    diagnostics: &mut Diagnostics,
) -> Option<Named<SubscriptionSpec>> {
    let position = section.position;
    // A queue has no endpoint.
    let endpoint = (!section.has(DeliveryOptions::MODE_KEY)).then_some(ENDPOINT);
    for key in [NAME, TOPIC].into_iter().chain(endpoint) {
        if !section.has(key) {
            diagnostics.add(position, format_args!("the subscription has no {key}"));
        }
    }
    let name = section.take_text(NAME, WorkName::parse, diagnostics);
    let topic = section.take_text(TOPIC, TopicName::parse, diagnostics);
    // The description is only for readers of the file.
    let _ = section.take_text(DESCRIPTION, |_| Ok::<_, String>(()), diagnostics);
    let config = read_config(section, diagnostics);
    let ((name, name_position), (topic, _)) = (name?, topic?);
    let entries = config.iter().map(|(key, value)| (*key, value.as_str()));
    let config = match SubscriptionSettings::parse(entries) {
        Ok(complete) => {
            let paused = config.get_key_value(PAUSED).into_iter();
            let paused = paused.map(|(key, value)| (*key, value.clone()));
            complete.changed_entries().into_iter().chain(paused)
        }
        Err(error) => {
            diagnostics.add(position, error);
            return None;
        }
    };
    Some(Named {
        name: name.to_string(),
        position: name_position,
        item: SubscriptionSpec {
            name,
            topic,
            config: config.map(|(key, value)| (key.to_owned(), value)).collect(),
        },
    })
}

/// The remaining keys of a section, with the keys and values of the cluster.
fn read_config(section: Section, diagnostics: &mut Diagnostics) -> BTreeMap<&'static str, String> {
    let keys = SubscriptionSettings::keys();
    let short = |key: &'static str| key.strip_suffix(MILLIS).unwrap_or(key);
    // A queue takes more values. The whole configuration is checked afterwards.
    let mut settings = SubscriptionSettings::default();
    if section.has(DeliveryOptions::MODE_KEY) {
        settings.delivery.mode = DeliveryMode::Pull;
    }
    let mut config = BTreeMap::new();
    for (key, node) in section.into_entries() {
        let is_named = |known: &&'static str| *known == key.name || short(known) == key.name;
        let Some(known) = keys.iter().copied().find(is_named) else {
            let known = KNOWN_KEYS
                .into_iter()
                .chain(keys.iter().copied().map(short));
            add_unknown(&key, known, diagnostics);
            continue;
        };
        let Some(value) = read_value(known, &key, &node, &mut settings, diagnostics) else {
            continue;
        };
        if config.insert(known, value).is_some() {
            let message = format!("{} is set twice, with and without {MILLIS}", short(known));
            diagnostics.add(key.position, message);
        }
    }
    config
}

/// The value in the notation of the cluster, if it is valid.
fn read_value(
    known: &'static str,
    key: &Key,
    node: &Node,
    settings: &mut SubscriptionSettings,
    diagnostics: &mut Diagnostics,
) -> Option<String> {
    let join = |scalar: fn(&Node) -> Option<String>| match &node.value {
        Value::List(items) if LISTS.contains(&known) => {
            let items: Option<Vec<_>> = items.iter().map(scalar).collect();
            items.map(|items| items.join(","))
        }
        _ => scalar(node),
    };
    let Some((typed, written)) = join(Node::to_typed).zip(join(Node::to_scalar)) else {
        let (name, kind) = (&key.name, node.kind());
        let message = format!("{name} must be a single value, not {kind}");
        diagnostics.add(key.position, message);
        return None;
    };
    let is_valid = key.name == known && settings.set(known, &typed).is_ok();
    let value = if is_valid || SubscriptionSettings::is_secret(known) {
        // It can be a word that resembles a number.
        Ok(typed)
    } else if known.ends_with(MILLIS) {
        exact_value(&key.name, &written)
    } else {
        Ok(whole_number(&written).map_or(written, |number| number.to_string()))
    };
    let value = match value {
        Ok(value) => value,
        Err(expected) => {
            let (name, found) = (&key.name, found(node));
            diagnostics.add(
                node.position,
                format_args!("{name} cannot be {found}: {expected}"),
            );
            return None;
        }
    };
    match settings.set(known, &value) {
        Ok(()) => Some(value),
        Err(error) => {
            diagnostics.add(node.position, error);
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_text(lines: &str) -> Result<Vec<SubscriptionSpec>, Vec<String>> {
        let mut diagnostics = Diagnostics::default();
        let subscriptions = read(Node::parse(lines).unwrap(), &mut diagnostics);
        let errors = diagnostics.into_errors("f");
        if errors.is_empty() {
            return Ok(subscriptions);
        }
        Err(errors.iter().map(|error| error.message()).collect())
    }

    fn config(lines: &str) -> BTreeMap<String, String> {
        let text = format!("- {{name: a, topic: b, endpoint: 'http://127.0.0.1/', {lines}}}");
        let mut read = read_text(&text).unwrap().remove(0).config;
        read.remove(ENDPOINT).unwrap();
        read
    }

    fn pairs<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
        pairs
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into()
    }

    #[test]
    fn durations_accept_units() {
        assert_eq!(
            config("backoff_min: 50ms, backoff_max_ms: 200, attempt_timeout: 5s, max_attempts: 4"),
            pairs([
                ("attempt_timeout_ms", "5000"),
                ("backoff_max_ms", "200"),
                ("backoff_min_ms", "50"),
                ("max_attempts", "4"),
            ])
        );
        let standard = pairs([("retry_policy", "standard-webhooks")]);
        assert_eq!(config("retry_policy: standard-webhooks"), standard);
        let delays = pairs([("retry_delays_ms", "5000,300000")]);
        assert_eq!(config("retry_delays: [5s, 5m]"), delays);
        assert_eq!(config("retry_delays: '5s, 5m'"), delays);
        assert_eq!(config("retry_delays: off, max_attempts: 10"), pairs([]));
        assert_eq!(
            config("signing_secrets: ['file:new', 'env:FLOTILLA_SECRET_OLD'], paused: false"),
            pairs([
                ("paused", "false"),
                ("signing_secrets", "file:new,env:FLOTILLA_SECRET_OLD")
            ])
        );
    }

    #[test]
    fn all_errors_are_reported_with_positions() {
        let text = "- name: a
  topic: b
- name: a
  topic: b
  endpoint: http://127.0.0.1/
  max_atempts: 4
  backoff_min: 50
- name: c
  topic: b
  endpoint: 127.0.0.1
- name: d
  topic: b
  endpoint: http://127.0.0.1/
  backoff_min: 10m
- name: d
  topic: b
  endpoint: http://127.0.0.1/
  ordering: [key]
- name: e
  topic: b
  endpoint: http://127.0.0.1/
- name: e
  topic: b
  endpoint: http://127.0.0.1/
";
        let diagnostics = read_text(text).unwrap_err();
        let expected = [
            "f:1:3: the subscription has no endpoint",
            "f:6:3: unknown key max_atempts; did you mean max_attempts?",
            "f:7:16: backoff_min cannot be 50: expected a time",
            "f:10:13: \"127.0.0.1\" is not a value of endpoint",
            "f:11:3: backoff_min_ms is 600000, which is more than",
            "f:18:3: ordering must be a single value, not a list",
            "f:22:9: duplicate subscription e: the first one is in line 19",
        ];
        for expected in expected {
            let is_there = diagnostics.iter().any(|error| error.starts_with(expected));
            assert!(is_there, "{expected} is not in {diagnostics:#?}");
        }
    }
}
