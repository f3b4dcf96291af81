//! Kafka's names for the settings of topics.

use std::collections::BTreeMap;

use flotilla_batch::TimestampType;
use flotilla_client::admin::TopicSettings;

const TIMESTAMP_TYPE: &str = "message.timestamp.type";
const TIMESTAMP_TYPES: [(&str, &str); 2] = [
    ("CreateTime", TimestampType::Create.as_str()),
    ("LogAppendTime", TimestampType::LogAppend.as_str()),
];

/// Settings that exist in both.
const SHARED: [(&str, &str); 9] = [
    ("cleanup.policy", "cleanup_policy"),
    ("delete.retention.ms", "delete_retention_ms"),
    ("max.compaction.lag.ms", "max_compaction_lag_ms"),
    ("max.message.bytes", "max_record_bytes"),
    (TIMESTAMP_TYPE, "timestamp_type"),
    ("min.cleanable.dirty.ratio", "min_cleanable_ratio"),
    ("min.compaction.lag.ms", "min_compaction_lag_ms"),
    ("retention.bytes", "retention_bytes"),
    ("retention.ms", "retention_ms"),
];

/// Settings that change nothing here, with the values that describe what Flotilla does. Without such a value, any one is
/// accepted.
const WITHOUT_EFFECT: [(&str, Option<&str>); 16] = [
    ("compression.type", Some("producer")),
    ("file.delete.delay.ms", None),
    ("flush.messages", None),
    ("flush.ms", None),
    ("index.interval.bytes", None),
    ("local.retention.bytes", None),
    ("local.retention.ms", None),
    ("message.timestamp.after.max.ms", None),
    ("message.timestamp.before.max.ms", None),
    ("min.insync.replicas", None),
    ("preallocate", None),
    ("segment.bytes", None),
    ("segment.index.bytes", None),
    ("segment.jitter.ms", None),
    ("segment.ms", None),
    ("unclean.leader.election.enable", Some("false")),
];

/// Changes of the configuration of a topic, by our names.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    pub(crate) set: BTreeMap<String, String>,
    pub(crate) reset: Vec<String>,
    /// Kafka's names of the settings that were accepted and have no effect.
    without_effect: Vec<String>,
}

impl Changes {
    /// Sets a setting, or resets it if there is no value. The error says what is wrong.
    pub(crate) fn add(&mut self, name: &str, value: Option<&str>) -> Result<(), String> {
        if let Some((_, ours)) = SHARED.iter().find(|(theirs, _)| *theirs == name) {
            self.set.remove(*ours);
            self.reset.retain(|key| key != ours);
            match value {
                Some(value) => drop(self.set.insert((*ours).to_owned(), our_value(name, value)?)),
                None => self.reset.push((*ours).to_owned()),
            }
            return Ok(());
        }
        match WITHOUT_EFFECT.iter().find(|(theirs, _)| *theirs == name) {
            Some((_, Some(only))) if value.is_some_and(|value| value != *only) => {
                Err(format!("{name} can only be {only}"))
            }
            Some((_, None)) if value.is_some() => {
                self.without_effect.push(name.to_owned());
                Ok(())
            }
            Some(_) => Ok(()),
            None => Err(format!("the setting {name} is not supported")),
        }
    }

    /// Resets all other settings that Kafka's clients know.
    pub(crate) fn reset_others(&mut self) {
        let all = SHARED.iter().map(|(_, ours)| (*ours).to_owned());
        self.reset = all.filter(|key| !self.set.contains_key(key)).collect();
    }

    /// Kafka's responses have no place for a warning.
    pub(crate) fn log_without_effect(&self, topic: &str) {
        if !self.without_effect.is_empty() {
            let settings = self.without_effect.join(", ");
            tracing::info!(
                topic,
                settings,
                "accepted settings of a Kafka client that have no effect here"
            );
        }
    }
}

fn our_value(name: &str, value: &str) -> Result<String, String> {
    if name != TIMESTAMP_TYPE {
        return Ok(value.to_owned());
    }
    let known = TIMESTAMP_TYPES.iter().find(|(theirs, _)| *theirs == value);
    let known = known.map(|(_, ours)| (*ours).to_owned());
    known.ok_or_else(|| format!("{name} must be CreateTime or LogAppendTime"))
}

fn their_value<'a>(name: &str, value: &'a str) -> &'a str {
    let known = TIMESTAMP_TYPES
        .iter()
        .find(|(_, ours)| name == TIMESTAMP_TYPE && *ours == value);
    known.map_or(value, |(theirs, _)| theirs)
}

/// A setting of a topic by Kafka's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    pub(crate) name: &'static str,
    pub(crate) value: String,
    pub(crate) is_default: bool,
}

/// The settings of a topic by Kafka's names.
pub(crate) fn describe(topic: &TopicSettings) -> Vec<Setting> {
    let shared = SHARED.iter().filter_map(|(name, ours)| {
        Some(Setting {
            name,
            value: their_value(name, topic.values.get(*ours)?).to_owned(),
            is_default: !topic.explicit_keys.iter().any(|key| key == ours),
        })
    });
    let fixed = WITHOUT_EFFECT.iter().filter_map(|(name, only)| {
        Some(Setting {
            name,
            value: (*only)?.to_owned(),
            is_default: true,
        })
    });
    shared.chain(fixed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_settings_are_refused_by_name() {
        let mut changes = Changes::default();
        changes.add("retention.ms", Some("5")).unwrap();
        changes.add("segment.bytes", Some("5")).unwrap();
        let refused = changes.add("compression.type", Some("gzip"));
        assert_eq!(
            refused.unwrap_err(),
            "compression.type can only be producer"
        );
        assert!(
            changes
                .add("leader.replication.throttled.replicas", None)
                .is_err()
        );
        assert_eq!(changes.set, [("retention_ms".into(), "5".into())].into());
        assert_eq!(changes.without_effect, ["segment.bytes"]);
    }
}
