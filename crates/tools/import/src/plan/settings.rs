//! The configuration of a topic, from its effective settings in Kafka.

use std::collections::BTreeMap;

use flotilla_config::{KafkaEffect, KafkaSetting};
use flotilla_types::limits::RECORD_BYTES_MAX;

use crate::finding::{Finding, Level, listed};
use crate::source::Setting;

pub(crate) type Config = BTreeMap<String, String>;

#[derive(Debug, Default)]
pub(crate) struct SettingsPlan {
    pub(crate) configs: BTreeMap<String, Config>,
    pub(crate) findings: Vec<Finding>,
}

pub(crate) fn plan(topics: &BTreeMap<String, Vec<Setting>>) -> SettingsPlan {
    let mut plan = SettingsPlan::default();
    // Most topics inherit the same values, so each remark is made once.
    let mut remarks = BTreeMap::<Finding, Vec<&String>>::new();
    for (topic, settings) in topics {
        let mut config = Config::new();
        for setting in settings {
            if let Some(remark) = add(setting, &mut config) {
                remarks.entry(remark).or_default().push(topic);
            }
        }
        plan.configs.insert(topic.clone(), config);
    }
    for (remark, topics) in remarks {
        let message = format!("{} (topics: {})", remark.message, listed(&topics));
        plan.findings.push(remark.level.finding(message));
    }
    plan
}

/// `None` unless the topic is compacted.
pub(crate) fn delete_retention_ms(config: &Config) -> Option<u64> {
    if !config.get("cleanup_policy")?.contains("compact") {
        return None;
    }
    let exact = config.get("kafka.delete.retention.ms");
    exact
        .or_else(|| config.get("delete_retention_ms"))?
        .parse()
        .ok()
}

/// The configuration with which a topic becomes visible. It deletes nothing, because the settings in Kafka can change during the copy.
pub(crate) fn without_deletion(config: &Config) -> Config {
    let mut config = config.clone();
    for (key, value) in [
        ("cleanup_policy", "delete"),
        ("retention_bytes", "-1"),
        ("retention_ms", "-1"),
    ] {
        config.insert(key.to_owned(), value.to_owned());
    }
    for key in [
        "kafka.cleanup.policy",
        "kafka.retention.bytes",
        "kafka.retention.ms",
    ] {
        config.remove(key);
    }
    config
}

/// `None` if the key is missing, or has no limit.
pub(crate) fn limit(config: &Config, key: &str) -> Option<u64> {
    config.get(key)?.parse().ok()
}

/// The keys with an effect whose values differ.
pub(crate) fn differing_keys(wanted: &Config, actual: &Config) -> Vec<String> {
    let mut keys = Vec::new();
    for setting in KafkaSetting::ALL {
        let key = setting.key();
        let is_compared = match setting.effect {
            KafkaEffect::Key(_) => wanted.contains_key(&key),
            KafkaEffect::ChecksBatches => true,
            _ => false,
        };
        if is_compared && wanted.get(&key) != actual.get(&key) {
            keys.push(key);
        }
    }
    keys
}

fn add(setting: &Setting, config: &mut Config) -> Option<Finding> {
    let name = setting.name.as_str();
    let text = setting.value.as_deref()?;
    let Some(known) = KafkaSetting::named(name) else {
        let message = format!("{name}={text} is not a setting here");
        return setting
            .is_set_on_topic
            .then(|| Level::Unsupported.finding(message));
    };
    let is_default = known.default == Some(text);
    match known.effect {
        // It is set even if it is the default, so that no default of this cluster changes it.
        KafkaEffect::Key(_) => store(known, text, config),
        KafkaEffect::Tiers if name == "remote.storage.enable" && !is_default => Some(Level::Unsupported.finding(
            "remote.storage.enable=true is not copied: all records go to the disks, and the check of free space misses the remote ones",
        )),
        KafkaEffect::Tiers => None,
        // These name brokers, or a majority decides here.
        _ if is_default || name.ends_with(".throttled.replicas") || name == "min.insync.replicas" => None,
        KafkaEffect::Nothing if setting.is_set_on_topic || name == "compression.type" => {
            let remark = Level::Warning.finding(format!("{name} is copied, and has no effect here"));
            store(known, text, config).or(Some(remark))
        }
        KafkaEffect::Nothing => None,
        _ => store(known, text, config),
    }
}

/// Stores a value as Kafka's port does, so that Kafka's tools read it back.
fn store(setting: &KafkaSetting, text: &str, config: &mut Config) -> Option<Finding> {
    let name = setting.name;
    let invalid = |reason: String| {
        let level = if setting.counterpart().is_some() {
            Level::Error
        } else {
            Level::Unsupported
        };
        Some(level.finding(format!("{reason}: change it in Kafka")))
    };
    let value = match setting.parse(text) {
        Ok(value) => value,
        Err(error) => return invalid(error.to_string()),
    };
    let Some(key) = setting.counterpart() else {
        config.insert(setting.stored_key(), value);
        return None;
    };
    let Some(ours) = setting.counterpart_value(&value) else {
        return invalid(format!("{name} cannot be {value} here"));
    };
    let shown = setting.shown(&ours).to_owned();
    config.insert(key.to_owned(), ours);
    if shown == value {
        return None;
    }
    config.insert(setting.stored_key(), value.clone());
    match name {
        "max.message.bytes" => Some(Level::Unsupported.finding(format!(
            "{name}={value}: a batch has at most {RECORD_BYTES_MAX} bytes here. A larger one stops the copy, and is refused afterwards"
        ))),
        "cleanup.policy" => None,
        _ => Some(Level::Warning.finding(format!("{name}={value} acts as {shown} here"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan_of(settings: &[(&str, &str, bool)]) -> (Config, Vec<Level>) {
        let settings = settings
            .iter()
            .map(|(name, value, is_set_on_topic)| Setting {
                name: (*name).to_owned(),
                value: Some((*value).to_owned()),
                is_set_on_topic: *is_set_on_topic,
            });
        let mut plan = plan(&BTreeMap::from([("orders".to_owned(), settings.collect())]));
        let levels = plan.findings.iter().map(|finding| finding.level).collect();
        (plan.configs.remove("orders").unwrap(), levels)
    }

    #[test]
    fn inherited_values_are_copied_if_they_have_an_effect() {
        let (config, levels) = plan_of(&[
            ("retention.ms", "-1", false),
            ("cleanup.policy", "delete,compact", false),
            ("delete.retention.ms", "86400000", false),
            ("message.timestamp.type", "LogAppendTime", false),
            ("segment.bytes", "1000000", false),
            ("message.format.version", "3.0-IV1", false),
        ]);
        assert_eq!(
            (&*config["retention_ms"], &*config["timestamp_type"]),
            ("-1", "log_append_time")
        );
        assert_eq!(delete_retention_ms(&config), Some(86_400_000));
        assert!(!config.contains_key("kafka.segment.bytes"));
        assert_eq!(levels, []);
    }

    #[test]
    fn what_changes_its_meaning_is_reported() {
        for (name, value, level) in [
            ("segment.bytes", "1000000", Level::Warning),
            ("retention.ms", "5", Level::Warning),
            ("max.message.bytes", "20000000", Level::Unsupported),
            ("remote.storage.enable", "true", Level::Unsupported),
            ("vendor.validation", "true", Level::Unsupported),
            ("cleanup.policy", "", Level::Error),
        ] {
            assert_eq!(plan_of(&[(name, value, true)]).1, [level], "{name}");
        }
    }
}
