//! Profiles: named sets of topic configuration values.

use std::collections::BTreeMap;

use crate::TopicConfig;

/// A named set of configuration values. The client expands it; the cluster never receives its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicProfile {
    pub name: &'static str,
    /// Keys of the topic configuration and their values.
    pub config: &'static [(&'static str, &'static str)],
}

/// The defaults of KBroker topics: messages of up to 64 KiB with their headers, 7 days of retention,
/// deduplication by message id for 10 minutes, and schemas without references.
const KBROKER: TopicProfile = TopicProfile {
    name: "kbroker",
    config: &[
        ("deduplication_window_ms", "600000"),
        ("max_record_bytes", "65536"),
        ("retention_ms", "604800000"),
        ("schema_references", "false"),
    ],
};

/// Why a profile name is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{found:?} is not a profile: use {}", TopicProfile::names())]
pub struct TopicProfileError {
    pub found: String,
}

impl TopicProfile {
    pub const KBROKER: Self = KBROKER;

    pub const ALL: [Self; 1] = [KBROKER];

    pub fn parse(name: &str) -> Result<Self, TopicProfileError> {
        let profile = Self::ALL.into_iter().find(|profile| profile.name == name);
        profile.ok_or_else(|| TopicProfileError {
            found: name.to_owned(),
        })
    }

    /// The settings in `config` that come from a profile and that nodes of the first release do not know. A cluster does
    /// not see the name of a profile, so `config` must have all of its keys, except for those that have their default.
    pub fn later_settings(config: &BTreeMap<String, String>) -> Vec<(&'static str, &'static str)> {
        let defaults = TopicConfig::default().entries();
        let is_there = |(key, value): &(&'static str, &str)| {
            config.contains_key(*key) || defaults.contains(&(*key, (*value).to_owned()))
        };
        let is_used = |profile: &Self| profile.config.iter().all(is_there);
        let profiles = Self::ALL.into_iter().filter(is_used);
        let settings = profiles.flat_map(|profile| profile.config);
        let later = settings.filter(|(key, value)| {
            let is_set = config.get(*key).is_some_and(|set| set == value);
            is_set && TopicConfig::LATER_KEYS.contains(key)
        });
        later.copied().collect()
    }

    fn names() -> String {
        Self::ALL.map(|profile| profile.name).join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_profile_is_a_valid_configuration() {
        for profile in TopicProfile::ALL {
            let mut config = TopicConfig::default();
            for (key, value) in profile.config {
                config.set(key, value).unwrap();
            }
            let entries = config.entries();
            for (key, value) in profile.config {
                assert!(
                    entries.contains(&(key, (*value).to_owned())),
                    "{key} is written as it is read"
                );
            }
            assert_eq!(TopicProfile::parse(profile.name), Ok(profile));
        }
    }

    #[test]
    fn later_settings_contain_only_values_of_the_profile() {
        let profile = TopicProfile::KBROKER.config.iter();
        let pairs = profile.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let mut config: BTreeMap<_, _> = pairs.collect();
        config.insert("retention_ms".to_owned(), "86400000".to_owned());
        let later = [("schema_references", "false")];
        assert_eq!(TopicProfile::later_settings(&config), later);
        // Topics files leave defaults out.
        config.remove("retention_ms");
        assert_eq!(TopicProfile::later_settings(&config), later);
        config.insert("schema_references".to_owned(), "true".to_owned());
        assert_eq!(TopicProfile::later_settings(&config), []);
        let alone = ("schema_references".to_owned(), "false".to_owned());
        assert_eq!(TopicProfile::later_settings(&BTreeMap::from([alone])), []);
    }

    #[test]
    fn unknown_profile_error_lists_the_valid_names() {
        let error = TopicProfile::parse("Kbroker").unwrap_err();
        assert_eq!(
            error.to_string(),
            "\"Kbroker\" is not a profile: use kbroker"
        );
    }
}
