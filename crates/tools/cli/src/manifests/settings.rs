//! The configuration of topics in a topics file: a profile, the configuration keys, and durations and sizes with units.

use std::collections::BTreeMap;

use flotilla_config::topic_spelling::{exact_key, exact_value, own_keys};
use flotilla_config::{
    KafkaEffect, KafkaSetting, TopicConfig, TopicDefaults, TopicProfile, TopicSubjects,
    advice_for_confluent_setting, optional_settings,
};

use super::diagnostics::{Diagnostics, Position};
use super::node::{Key, Node, Value};
use super::section::{Section, add_unknown, found};

const PROFILE: &str = "profile";
const CONFIG: &str = "config";

/// Keys of the topic configuration with their values.
#[derive(Clone, Debug, Default)]
pub(super) struct Settings {
    values: BTreeMap<&'static str, String>,
}

impl Settings {
    /// Reads the remaining keys of a section as configuration. Other keys are unknown. `known` are the keys that were
    /// removed before, for suggestions.
    pub(super) fn read(
        mut section: Section,
        known: &[&str],
        diagnostics: &mut Diagnostics,
    ) -> Self {
        let mut values = BTreeMap::new();
        let profile = section.take_text(PROFILE, TopicProfile::parse, diagnostics);
        if let Some((profile, _)) = profile {
            let pairs = profile.config.iter();
            values.extend(pairs.map(|(key, value)| (*key, (*value).to_owned())));
        }
        let config = section
            .take(CONFIG, diagnostics)
            .and_then(|node| Section::open(node, CONFIG, diagnostics))
            .map_or_else(Vec::new, Section::into_entries);
        let short_keys = own_keys().filter_map(|key| key.strip_suffix("_ms"));
        let mut all_known: Vec<&str> = own_keys()
            .chain(short_keys)
            .chain([PROFILE, CONFIG])
            .collect();
        all_known.extend(known);
        let mut written = BTreeMap::<_, (String, Position)>::new();
        for (key, node) in config.into_iter().chain(section.into_entries()) {
            if is_without_tiering(&key, &node) {
                continue;
            }
            let Some(own_key) = own_key(&key.name) else {
                match KafkaSetting::named(&key.name) {
                    Some(setting) => report_kafka_setting(setting, &key, diagnostics),
                    None if let Some(advice) = advice_for_confluent_setting(&key.name) => {
                        diagnostics.add(
                            key.position,
                            format_args!("unknown key {}: {advice}", key.name),
                        );
                    }
                    None => add_unknown(&key, all_known.iter().copied(), diagnostics),
                }
                continue;
            };
            if let Some((other, position)) = written.get(own_key) {
                let line = position.line;
                let message = format!(
                    "{} and {other} in line {line} are the same setting: remove one",
                    key.name
                );
                diagnostics.add(key.position, message);
                continue;
            }
            written.insert(own_key, (key.name.clone(), key.position));
            if let Some(value) = read_value(own_key, &key, &node, diagnostics) {
                values.insert(own_key, value);
            }
        }
        Self { values }
    }

    /// Adds the settings of `others` that are not set here.
    #[must_use]
    pub(super) fn or(mut self, others: &Self) -> Self {
        for (key, value) in &others.values {
            self.values.entry(key).or_insert_with(|| value.clone());
        }
        self
    }

    /// The settings that differ from the defaults, or may differ from those of a cluster, with the keys and values of the cluster.
    pub(super) fn to_config(&self) -> BTreeMap<String, String> {
        let mut config = TopicConfig::default();
        let defaults = config.entries();
        // Optional settings have no default to compare with.
        let values = self.values.clone().into_iter();
        let (optional, others): (Vec<_>, Vec<_>) =
            values.partition(|(key, _)| optional_settings::is_key(key));
        for (key, value) in &others {
            let set = config.set(key, value);
            set.expect("invariant: every value was tried out when it was read");
        }
        let overrides_cluster =
            |key: &str| TopicDefaults::KEYS.contains(&key) && self.values.contains_key(key);
        let entries = config.entries().into_iter();
        entries
            .filter(|entry| !defaults.contains(entry) || overrides_cluster(entry.0))
            .chain(optional)
            .map(|(key, value)| (key.to_owned(), value))
            .collect()
    }
}

/// A file has only settings that `diff` can compare, so Kafka's names for tiered storage stand for Flotilla's own keys.
fn own_key(name: &str) -> Option<&'static str> {
    let key = match name {
        "local.retention.bytes" | "local.retention.ms" => name.replace('.', "_"),
        _ => exact_key(name),
    };
    own_keys().find(|own| *own == key)
}

/// Whether this is one of Kafka's settings for tiered storage with its default.
fn is_without_tiering(key: &Key, node: &Node) -> bool {
    KafkaSetting::named(&key.name).is_some_and(|setting| {
        setting.effect == KafkaEffect::Tiers && setting.default == node.to_scalar().as_deref()
    })
}

/// For a setting of Kafka that Flotilla has no key for.
fn report_kafka_setting(setting: &KafkaSetting, key: &Key, diagnostics: &mut Diagnostics) {
    let name = setting.name;
    let message = match setting.effect {
        KafkaEffect::Nothing => {
            return diagnostics.warn(key.position, format!("{name} has no effect in Flotilla"));
        }
        KafkaEffect::Tiers => format!("remove {name}: local_retention makes a topic tiered"),
        KafkaEffect::ChecksBatches | KafkaEffect::Key(_) => {
            format!("a topics file cannot have {name}: set it with `topic alter --config`")
        }
    };
    diagnostics.add(key.position, message);
}

/// The value in the notation of the cluster, if it is valid.
fn read_value(
    own_key: &str,
    key: &Key,
    node: &Node,
    diagnostics: &mut Diagnostics,
) -> Option<String> {
    let name = &key.name;
    let scalar = match &node.value {
        Value::List(items) if TopicSubjects::is_key(own_key) => {
            let names: Option<Vec<_>> = items.iter().map(Node::as_text).collect();
            names.map(|names| names.join(","))
        }
        _ => node.to_scalar(),
    };
    let Some(written) = scalar else {
        let message = format!("{name} must be a single value, not {}", node.kind());
        diagnostics.add(key.position, message);
        return None;
    };
    let value = match exact_value(name, &written) {
        Ok(value) => value,
        Err(expected) => {
            let message = format!("{name} cannot be {}: {expected}", found(node));
            diagnostics.add(node.position, message);
            return None;
        }
    };
    let checked = if optional_settings::is_key(own_key) {
        optional_settings::parse_value(own_key, &value).map(|exact| exact.unwrap_or(value))
    } else {
        TopicConfig::default().set(own_key, &value).map(|()| value)
    };
    match checked {
        Ok(value) => Some(value),
        Err(error) => {
            diagnostics.add(node.position, error);
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Settings, String> {
        let mut diagnostics = Diagnostics::default();
        let section = Section::open(Node::parse(text).unwrap(), "topic", &mut diagnostics).unwrap();
        let settings = Settings::read(section, &["name"], &mut diagnostics);
        let mut errors = diagnostics.into_errors("f").into_iter();
        errors
            .next()
            .map_or(Ok(settings), |first| Err(first.message()))
    }

    fn config(text: &str) -> BTreeMap<String, String> {
        read(text).unwrap().to_config()
    }

    fn pairs<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
        pairs
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into()
    }

    #[test]
    fn durations_and_sizes_may_have_units() {
        assert_eq!(
            config(
                "retention: 1d\nretention_bytes: 2GiB\nmax_record_bytes: 64KiB\nprotected: true"
            ),
            pairs([
                ("max_record_bytes", "65536"),
                ("protected", "true"),
                ("retention_bytes", "2147483648"),
                ("retention_ms", "86400000"),
            ])
        );
        assert_eq!(
            config("retention: forever"),
            pairs([("retention_ms", "-1")])
        );
        assert_eq!(
            config("retention_bytes: -1"),
            pairs([("retention_bytes", "-1")])
        );
        for number in ["6.048e+06", "'6.048e+06'", "6048000.0", "6048000"] {
            let text = format!("retention_ms: {number}");
            assert_eq!(
                config(&text),
                pairs([("retention_ms", "6048000")]),
                "{text}"
            );
        }
        assert_eq!(
            config("config: {deduplication_window: 1h}"),
            pairs([("deduplication_window_ms", "3600000")])
        );
    }

    #[test]
    fn kafkas_names_stand_for_own_keys() {
        assert_eq!(
            config(
                "config: {retention.ms: 1d, cleanup.policy: compact, local.retention.ms: 5, segment.bytes: 9, local.retention.bytes: -2}"
            ),
            pairs([
                ("cleanup_policy", "compact"),
                ("local_retention_ms", "5"),
                ("retention_ms", "86400000"),
            ])
        );
    }

    #[test]
    fn local_retention_is_sent_even_without_a_limit() {
        assert_eq!(
            config("local_retention: 1h\nlocal_retention_bytes: 1KiB"),
            pairs([
                ("local_retention_bytes", "1024"),
                ("local_retention_ms", "3600000")
            ])
        );
        assert_eq!(
            config("local_retention: forever"),
            pairs([("local_retention_ms", "-1")])
        );
        assert!(read("local_retention_ms: -2").is_err());
    }

    #[test]
    fn default_values_are_sent_only_if_a_cluster_can_have_others() {
        assert_eq!(
            config("retention: 7d\nvisibility: private"),
            pairs([("retention_ms", "604800000")])
        );
    }

    #[test]
    fn explicit_configuration_overrides_profile() {
        assert_eq!(
            config("profile: kbroker\nretention: 1d"),
            pairs([
                ("max_record_bytes", "65536"),
                ("retention_ms", "86400000"),
                ("schema_references", "false"),
            ])
        );
    }

    #[test]
    fn topic_settings_override_defaults() {
        let topic = read("max_record_bytes: 1KiB").unwrap();
        let defaults = read("profile: kbroker\nvisibility: public").unwrap();
        assert_eq!(
            topic.or(&defaults).to_config(),
            pairs([
                ("max_record_bytes", "1024"),
                ("retention_ms", "604800000"),
                ("schema_references", "false"),
                ("visibility", "public"),
            ])
        );
    }

    #[test]
    fn two_spellings_of_one_key_are_rejected() {
        let error = read("retention: 7d\nretention_ms: 1000").unwrap_err();
        assert_eq!(
            error,
            "f:2:1: retention_ms and retention in line 1 are the same setting: remove one"
        );
        let error = read("protected: true\nconfig:\n  protected: false").unwrap_err();
        assert!(error.contains("are the same setting"), "{error}");
    }

    #[test]
    fn unknown_keys_and_invalid_values_are_reported_with_positions() {
        for (text, expected) in [
            (
                "retentoin: 7d",
                "f:1:1: unknown key retentoin; did you mean retention?",
            ),
            (
                "config:\n  nmae: x",
                "f:2:3: unknown key nmae; did you mean name?",
            ),
            (
                "retention: 7",
                "f:1:12: retention cannot be 7: expected a time",
            ),
            (
                "retention: -1",
                "f:1:12: retention cannot be -1: expected a time such as 250ms, 10s, 5m, 2h or 1d, or forever",
            ),
            (
                "retention_ms: 1.5",
                "f:1:15: invalid value \"1.5\" for retention_ms",
            ),
            (
                "retention_ms: 7w",
                "f:1:15: retention_ms cannot be \"7w\": expected a time",
            ),
            (
                "remote.storage.enable: true",
                "f:1:1: remove remote.storage.enable: local_retention",
            ),
            (
                "protected: [x]",
                "f:1:1: protected must be a single value, not a list",
            ),
            (
                "max_record_bytes: 1GB",
                "f:1:19: max_record_bytes cannot be \"1GB\": expected bytes",
            ),
            ("profile: x", "f:1:10: \"x\" is not a profile"),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.starts_with(expected), "{text}: {error}");
        }
    }
}
