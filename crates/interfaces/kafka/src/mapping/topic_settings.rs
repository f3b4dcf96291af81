//! Changes and describes the settings of topics by Kafka's names. [`KafkaSetting`] says how each one is stored.

use std::collections::BTreeMap;

use flotilla_client::admin::TopicDescription;
use flotilla_config::{KafkaEffect, KafkaSetting, KafkaValues};

use super::setting::{Setting, Source, ValueType};

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// The defaults that are set for the cluster, by our keys.
pub(crate) type ClusterDefaults = BTreeMap<String, String>;

/// What a request does with a setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Set(String),
    Reset,
    /// Adds items to a list.
    Append(String),
    Subtract(String),
}

impl Operation {
    /// No value means the default.
    pub(crate) fn set_or_reset(value: Option<String>) -> Self {
        value.map_or(Self::Reset, Self::Set)
    }

    pub(crate) const fn needs_current_value(&self) -> bool {
        matches!(self, Self::Append(_) | Self::Subtract(_))
    }
}

/// Changes of the configuration of a topic, by our keys.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    pub(crate) set: BTreeMap<String, String>,
    pub(crate) reset: Vec<String>,
    /// Kafka's names of the settings that were accepted and have no effect.
    without_effect: Vec<&'static str>,
}

impl Changes {
    /// The last operation for a setting counts. `current` has the lists that are changed. The error says what is wrong.
    pub(crate) fn of(
        operations: &[(String, Operation)],
        current: &[Setting],
    ) -> Result<Self, String> {
        let last: BTreeMap<_, _> = operations
            .iter()
            .map(|(name, operation)| (name, operation))
            .collect();
        let mut changes = Self::default();
        for (name, operation) in last {
            let setting = KafkaSetting::named(name);
            let setting = setting.ok_or_else(|| format!("{name} is not a setting of topics"))?;
            match operation {
                Operation::Set(value) => changes.add(setting, value)?,
                Operation::Reset => changes.reset.push(setting.key()),
                Operation::Append(added) => {
                    let list = format!("{},{added}", current_list(setting, current)?);
                    changes.add(setting, list.trim_matches(','))?;
                }
                Operation::Subtract(removed) => {
                    let removed: std::collections::HashSet<_> =
                        KafkaValues::items(removed).collect();
                    let items = KafkaValues::items(current_list(setting, current)?);
                    let kept: Vec<_> = items.filter(|item| !removed.contains(item)).collect();
                    changes.add(setting, &kept.join(","))?;
                }
            }
        }
        Ok(changes)
    }

    /// Resets all other settings that Kafka's clients know.
    pub(crate) fn reset_others(&mut self) {
        let all = KafkaSetting::ALL.iter().map(KafkaSetting::key);
        self.reset = all.filter(|key| !self.set.contains_key(key)).collect();
    }

    /// Kafka's responses have no place for a warning.
    pub(crate) fn log_without_effect(&self, topic: &str) {
        if !self.without_effect.is_empty() {
            let settings = self.without_effect.join(", ");
            tracing::info!(
                topic,
                settings,
                "stored settings of a Kafka client that have no effect here"
            );
        }
    }

    fn add(&mut self, setting: &KafkaSetting, text: &str) -> Result<(), String> {
        let value = setting.parse(text).map_err(|error| error.to_string())?;
        if setting.effect == KafkaEffect::Nothing {
            self.without_effect.push(setting.name);
        }
        if let Some(key) = setting.counterpart() {
            let ours = setting.counterpart_value(&value);
            let ours = ours.ok_or_else(|| format!("{} cannot be {value}", setting.name))?;
            let is_exact = setting.shown(&ours) == value;
            self.set.insert(key.to_owned(), ours);
            if is_exact {
                return Ok(());
            }
        }
        self.set.insert(setting.stored_key(), value);
        Ok(())
    }
}

fn current_list<'a>(setting: &KafkaSetting, current: &'a [Setting]) -> Result<&'a str, String> {
    let found = current
        .iter()
        .find(|one| one.name == setting.name && one.value_type == ValueType::List);
    let found = found.map(|one| one.value.as_str());
    found.ok_or_else(|| {
        format!(
            "{} is not a list, so it can only be set or deleted",
            setting.name
        )
    })
}

/// The settings of a topic in which the given keys were set.
pub(crate) fn describe(
    topic: &TopicDescription,
    explicit_keys: &[String],
    defaults: &ClusterDefaults,
) -> Vec<Setting> {
    let described = KafkaSetting::ALL.iter().filter_map(|setting| {
        let default = default_of(setting, topic.replication_factor);
        let own =
            own_value(setting, &topic.config).filter(|_| explicit_keys.contains(&setting.key()));
        // An internal topic does not follow it.
        let of_cluster = defaults
            .get(&setting.key())
            .filter(|value| own.is_some() || topic.config.get(&setting.key()) == Some(value));
        let (value, source) = match (own, of_cluster) {
            (Some(own), _) => (own, Source::Topic),
            (None, Some(value)) => (value.as_str(), Source::Cluster),
            (None, None) => (default.as_deref()?, Source::Default),
        };
        Some(Setting {
            name: setting.name,
            source,
            value: value.to_owned(),
            cluster_default: of_cluster.cloned(),
            value_type: ValueType::of(setting.values),
            default: setting.synonym.zip(default),
            has_effect: setting.effect != KafkaEffect::Nothing,
        })
    });
    described.collect()
}

/// A write needs a majority of the replicas.
pub(crate) fn default_of(setting: &KafkaSetting, replication_factor: u32) -> Option<String> {
    match setting.name {
        MIN_INSYNC_REPLICAS => Some((replication_factor / 2 + 1).to_string()),
        _ => setting.default.map(str::to_owned),
    }
}

fn own_value<'a>(setting: &KafkaSetting, config: &'a BTreeMap<String, String>) -> Option<&'a str> {
    let written = config.get(&setting.stored_key()).map(String::as_str);
    let Some(key) = setting.counterpart() else {
        return written;
    };
    let ours = config.get(key)?;
    let written = written.filter(|value| setting.counterpart_value(value).as_ref() == Some(ours));
    Some(written.unwrap_or_else(|| setting.shown(ours)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(name: &str, operation: Operation) -> Result<Changes, String> {
        Changes::of(&[(name.to_owned(), operation)], &[])
    }

    #[test]
    fn value_is_stored_twice_only_if_its_counterpart_differs() {
        let set = |value: &str| {
            changes("retention.ms", Operation::Set(value.to_owned()))
                .unwrap()
                .set
        };
        assert_eq!(set("5000").len(), 1);
        assert_eq!(
            (&*set("5")["retention_ms"], &*set("5")["kafka.retention.ms"]),
            ("1000", "5")
        );
    }

    #[test]
    fn wrong_settings_are_refused_by_name() {
        for (name, operation) in [
            ("retention.hours", Operation::Reset),
            ("retention.ms", Operation::Append("1".to_owned())),
            ("segment.bytes", Operation::Set("large".to_owned())),
            ("remote.storage.enable", Operation::Set("yes".to_owned())),
        ] {
            assert!(changes(name, operation).unwrap_err().contains(name));
        }
    }
}
