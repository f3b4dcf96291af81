//! The settings of tiered storage.
//!
//! A topic stores only Kafka's three settings, among its other [`crate::KafkaSetting`] values. The keys in
//! [`LocalRetention::KEYS`] are a view of them, so the two forms cannot disagree.

use std::collections::BTreeMap;

use crate::TopicConfigError;
use crate::topic_config::{parse_bound, print_bound};

const BYTES: &str = "local_retention_bytes";
const MS: &str = "local_retention_ms";
const STORED_BYTES: &str = "kafka.local.retention.bytes";
const STORED_MS: &str = "kafka.local.retention.ms";
const STORED_SWITCH: &str = "kafka.remote.storage.enable";
/// Each key with the key under which it is stored.
const LIMITS: [(&str, &str); 2] = [(BYTES, STORED_BYTES), (MS, STORED_MS)];

/// How much of each partition of a tiered topic stays on the disks of the nodes. Older records are only in the archive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LocalRetention {
    /// `local_retention_ms`: milliseconds, from 0. `None` (written `-1`) means no limit.
    pub ms: Option<u64>,
    /// `local_retention_bytes`: bytes, from 0. `None` (written `-1`) means no limit.
    pub bytes: Option<u64>,
}

impl LocalRetention {
    /// A topic is tiered while one of these is set.
    pub const KEYS: [&'static str; 2] = [BYTES, MS];

    pub const fn new(ms: Option<u64>, bytes: Option<u64>) -> Self {
        Self { ms, bytes }
    }

    /// Reads the stored settings of a topic. `None` if it is not tiered.
    pub fn of(stored: &BTreeMap<String, String>) -> Option<Self> {
        let limit = |key| stored_limit(stored, key).flatten();
        let is_tiered = Self::is_enabled_by(STORED_SWITCH, stored.get(STORED_SWITCH)?);
        is_tiered.then(|| Self::new(limit(STORED_MS), limit(STORED_BYTES)))
    }

    pub fn is_key(key: &str) -> bool {
        Self::KEYS.contains(&key)
    }

    /// Whether this is the stored key of one of Kafka's three settings.
    pub fn is_stored_key(key: &str) -> bool {
        [STORED_BYTES, STORED_MS, STORED_SWITCH].contains(&key)
    }

    /// Whether a request that sets this makes a topic tiered.
    pub fn is_enabled_by(key: &str, value: &str) -> bool {
        Self::is_key(key) || (key == STORED_SWITCH && value.trim().eq_ignore_ascii_case("true"))
    }

    /// Checks the value of one of [`Self::KEYS`], and returns it as [`Self::entries`] has it.
    pub fn parse_value(key: &str, value: &str) -> Result<String, TopicConfigError> {
        let (key, expected) = match key {
            BYTES => (BYTES, "bytes from 0, or -1 for no limit"),
            MS => (MS, "milliseconds from 0, or -1 for no limit"),
            _ => {
                return Err(TopicConfigError::UnknownKey {
                    key: key.to_owned(),
                });
            }
        };
        let limit = parse_bound(value, 0).ok_or_else(|| TopicConfigError::Value {
            key,
            value: value.to_owned(),
            expected,
        })?;
        Ok(print_bound(&limit))
    }

    /// Those of [`Self::KEYS`] that are set, with their values. Empty exactly if the topic is not tiered.
    pub fn entries(stored: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let mut entries = BTreeMap::new();
        if Self::of(stored).is_none() {
            return entries;
        }
        for (key, stored_key) in LIMITS {
            if let Some(limit) = stored_limit(stored, stored_key) {
                entries.insert(key.to_owned(), print_bound(&limit));
            }
        }
        if entries.is_empty() {
            entries.insert(MS.to_owned(), print_bound(&None));
        }
        entries
    }

    /// Applies the changes of [`Self::KEYS`] to the stored settings, and ignores other keys.
    pub fn change(
        stored: &mut BTreeMap<String, String>,
        set: &[(String, String)],
        unset: &[String],
    ) -> Result<(), TopicConfigError> {
        let before = Self::entries(stored);
        let mut after = before.clone();
        after.retain(|key, _| !unset.contains(key));
        for (key, value) in set.iter().filter(|(key, _)| Self::is_key(key)) {
            after.insert(key.clone(), Self::parse_value(key, value)?);
        }
        if after == before {
            return Ok(());
        }
        stored.retain(|key, _| !Self::is_stored_key(key));
        for (key, stored_key) in LIMITS {
            if let Some(value) = after.remove(key) {
                stored.insert(stored_key.to_owned(), value);
                stored.insert(STORED_SWITCH.to_owned(), true.to_string());
            }
        }
        Ok(())
    }
}

/// `None` if it is not set, or has Kafka's default -2: then only the retention of the topic applies.
fn stored_limit(stored: &BTreeMap<String, String>, key: &str) -> Option<Option<u64>> {
    parse_bound(stored.get(key)?.trim(), 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs<T: FromIterator<(String, String)>>(pairs: &[(&str, &str)]) -> T {
        let pairs = pairs.iter();
        pairs
            .map(|&(key, value)| (key.to_owned(), value.to_owned()))
            .collect()
    }

    #[test]
    fn topic_is_tiered_until_its_last_key_is_reset() {
        let mut stored = BTreeMap::new();
        let set: Vec<_> = pairs(&[(MS, "0"), (BYTES, "-1")]);
        LocalRetention::change(&mut stored, &set, &[]).unwrap();
        assert_eq!(
            stored,
            pairs(&[
                (STORED_SWITCH, "true"),
                (STORED_MS, "0"),
                (STORED_BYTES, "-1")
            ])
        );
        assert_eq!(
            LocalRetention::of(&stored),
            Some(LocalRetention::new(Some(0), None))
        );
        LocalRetention::change(&mut stored, &[], &[MS.to_owned()]).unwrap();
        assert_eq!(LocalRetention::entries(&stored), pairs(&[(BYTES, "-1")]));
        LocalRetention::change(&mut stored, &[], &[BYTES.to_owned()]).unwrap();
        assert!(stored.is_empty());
    }

    #[test]
    fn kafkas_limits_have_no_effect_without_its_switch() {
        let mut stored = pairs(&[(STORED_SWITCH, "false"), (STORED_BYTES, "5")]);
        assert_eq!(LocalRetention::of(&stored), None);
        LocalRetention::change(&mut stored, &pairs::<Vec<_>>(&[(MS, "7")]), &[]).unwrap();
        assert_eq!(LocalRetention::entries(&stored), pairs(&[(MS, "7")]));
    }

    #[test]
    fn kafkas_switch_alone_sets_no_limit() {
        let mut stored = pairs(&[(STORED_SWITCH, "TRUE"), (STORED_MS, "-2")]);
        LocalRetention::change(&mut stored, &[], &[BYTES.to_owned()]).unwrap();
        assert_eq!(stored[STORED_MS], "-2");
        assert_eq!(LocalRetention::of(&stored), Some(LocalRetention::default()));
        assert_eq!(LocalRetention::entries(&stored), pairs(&[(MS, "-1")]));
    }

    #[test]
    fn invalid_values_are_refused_by_key() {
        for value in ["-2", "", "1h", "9223372036854775808"] {
            let error = LocalRetention::parse_value(MS, value).unwrap_err();
            assert!(error.to_string().contains(MS), "{error}");
        }
    }
}
