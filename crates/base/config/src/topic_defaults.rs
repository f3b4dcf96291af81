//! The defaults that a cluster has for the settings of its topics.

use std::collections::BTreeMap;

use crate::{TopicConfig, TopicConfigError};

/// They replace the defaults of [`TopicConfig`] in each topic that has no value of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicDefaults {
    values: BTreeMap<String, String>,
    config: TopicConfig,
}

impl TopicDefaults {
    /// The settings that can have such a default. Each is valid with all values of the other settings.
    pub const KEYS: [&'static str; 3] = ["max_record_bytes", "retention_bytes", "retention_ms"];

    /// The defaults after a change.
    pub fn changed(
        &self,
        set: &[(String, String)],
        unset: &[String],
    ) -> Result<Self, TopicConfigError> {
        let mut named = set.iter().map(|(key, _)| key).chain(unset);
        if let Some(key) = named.find(|key| !Self::KEYS.contains(&key.as_str())) {
            return Err(TopicConfigError::Value {
                key: "the key of a default of the cluster",
                value: key[..key.floor_char_boundary(100)].to_owned(),
                expected: "max_record_bytes, retention_bytes or retention_ms",
            });
        }
        let mut written = self.values.clone();
        written.retain(|key, _| !unset.contains(key));
        written.extend(set.iter().cloned());
        let mut config = TopicConfig::default();
        for (key, value) in &written {
            config.set(key, value)?;
        }
        let entries = config.entries().into_iter();
        let values = entries
            .filter(|(key, _)| written.contains_key(*key))
            .map(|(key, value)| (key.to_owned(), value));
        Ok(Self {
            values: values.collect(),
            config,
        })
    }

    /// The defaults that are set, as [`TopicConfig::entries`] has them.
    pub const fn values(&self) -> &BTreeMap<String, String> {
        &self.values
    }

    /// The configuration of a topic without settings of its own.
    pub const fn config(&self) -> TopicConfig {
        self.config
    }
}
