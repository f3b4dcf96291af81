//! Topic configuration: keys, value ranges and defaults.

use std::collections::BTreeMap;

use flotilla_batch::TimestampType;
use flotilla_types::SchemaCompatibility;
use flotilla_types::limits::{RECORD_BYTES_DEFAULT, RECORD_BYTES_MAX};

use crate::limits::{
    DEDUPLICATION_WINDOW_MS_DEFAULT, DEDUPLICATION_WINDOW_MS_MAX, SCHEDULED_DELAY_MIN_MS_DEFAULT,
    SCHEDULED_DELAY_MS_MAX,
};

/// Configuration of one topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicConfig {
    /// `cleanup_policy`: which records are deleted. `delete`: old ones, after `retention_ms` and above `retention_bytes`.
    /// `compact`: all but the newest record of each key. `compact,delete`: both. Default `delete`.
    pub cleanup_policy: CleanupPolicy,
    /// `deduplication_window_ms`: how long the message id of a record is remembered. During this time, another
    /// record with the same id is not stored. 0 disables deduplication by message id. Milliseconds, 0 to
    /// 86,400,000; default 600,000 (10 minutes).
    pub deduplication_window_ms: u32,
    /// `delete_retention_ms`: in a compacted topic, how long a record without a value stays after it has deleted its key.
    /// Consumers that read the whole topic within this time see the deletion. Milliseconds, from 0; default 86,400,000
    /// (1 day).
    pub delete_retention_ms: u64,
    /// `max_compaction_lag_ms`: a partition with new records is compacted at the latest this long after its last compaction.
    /// `None` (written `-1`) means no limit. Milliseconds, from 1,000; default none.
    pub max_compaction_lag_ms: Option<u64>,
    /// `max_record_bytes`: the maximum size of a record. Bytes, 1 to 8,388,608; default 1,048,576.
    pub max_record_bytes: u32,
    /// `min_cleanable_ratio`: compaction runs when the records since its last run are at least this share of the partition.
    /// 0 to 1; default 0.5. In thousandths.
    pub min_cleanable_thousandths: u16,
    /// `min_compaction_lag_ms`: how long all records stay, also those with a newer record of the same key. Milliseconds;
    /// default 0.
    pub min_compaction_lag_ms: u64,
    /// `protected`: whether the topic is protected against deletion. `true` or `false`; default `false`.
    pub is_protected: bool,
    /// `retention_bytes`: the maximum size of a partition. When it is exceeded, the oldest segments are
    /// deleted. `None` (written `-1`) means no limit. Bytes, from 1,048,576; default none.
    pub retention_bytes: Option<u64>,
    /// `retention_ms`: how long records can be read after they were appended. `None` (written `-1`) keeps them
    /// forever. Milliseconds, from 1,000; default 604,800,000 (7 days).
    pub retention_ms: Option<u64>,
    /// `scheduled_delay_min_ms`: the shortest delay of a scheduled message. Milliseconds, 0 to 31,622,400,000 (366 days);
    /// default 300,000 (5 minutes).
    pub scheduled_delay_min_ms: u64,
    /// `schema_compatibility`: the compatibility that a new version of the topic's schema must have with the
    /// previous one. `none`, `backward`, `forward` or `full`; default `backward`.
    pub schema_compatibility: SchemaCompatibility,
    /// `schema_references`: whether new versions of the topic's schema may contain references to other parts of
    /// the same schema. `true` or `false`; default `true`.
    pub schema_references: bool,
    /// `timestamp_type`: whether records keep the timestamp of their producer, or get the time at which the leader appends
    /// them. `create_time` or `log_append_time`; default `create_time`.
    pub timestamp_type: TimestampType,
    /// `visibility`: whether the topic requires a schema. `private` or `public`; default `private`.
    pub visibility: Visibility,
}

/// Which records of a topic are deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CleanupPolicy {
    /// Old records.
    #[default]
    Delete,
    /// All records but the newest one of each key.
    Compact,
    CompactAndDelete,
}

impl CleanupPolicy {
    const ALL: [Self; 3] = [Self::Delete, Self::Compact, Self::CompactAndDelete];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Delete => "delete",
            Self::Compact => "compact",
            Self::CompactAndDelete => "compact,delete",
        }
    }

    /// Also accepts the two words in the other order.
    fn parse(text: &str) -> Option<Self> {
        let words = |text: &str| {
            let mut words: Vec<_> = text.split(',').map(|word| word.trim().to_owned()).collect();
            words.sort_unstable();
            words
        };
        let mut all = Self::ALL.into_iter();
        all.find(|policy| words(policy.as_str()) == words(text))
    }

    /// The policy in the settings of a topic as the cluster returns them, which can have keys of a later release.
    pub fn of(settings: &BTreeMap<String, String>) -> Self {
        let policy = settings.get(CLEANUP_POLICY);
        policy
            .and_then(|text| Self::parse(text))
            .unwrap_or_default()
    }

    /// Whether only the newest record of each key is kept.
    pub const fn compacts(self) -> bool {
        !matches!(self, Self::Delete)
    }
}

/// Whether a topic requires a schema.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Visibility {
    /// For known producers and consumers. A schema is optional.
    #[default]
    Private,
    /// For everyone. The topic accepts no records until it has a schema.
    Public,
}

impl Visibility {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Private => "private",
            Self::Public => "public",
        }
    }
}

/// Why a topic configuration is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopicConfigError {
    #[error("{key:?} is not a topic configuration key: use one of {}", TopicConfig::KEYS.join(", "))]
    UnknownKey { key: String },
    #[error("invalid value {value:?} for {key}: expected {expected}")]
    Value {
        key: &'static str,
        value: String,
        expected: &'static str,
    },
    #[error(
        "min_compaction_lag_ms is {min} and max_compaction_lag_ms is {max}: the first must not be greater"
    )]
    Lags { min: u64, max: u64 },
}

const CLEANUP_POLICY: &str = "cleanup_policy";
const DEDUPLICATION_WINDOW_MS: &str = "deduplication_window_ms";
const DELETE_RETENTION_MS: &str = "delete_retention_ms";
const MAX_COMPACTION_LAG_MS: &str = "max_compaction_lag_ms";
const MAX_RECORD_BYTES: &str = "max_record_bytes";
const MIN_CLEANABLE_RATIO: &str = "min_cleanable_ratio";
const MIN_COMPACTION_LAG_MS: &str = "min_compaction_lag_ms";
const PROTECTED: &str = "protected";
const RETENTION_BYTES: &str = "retention_bytes";
const RETENTION_MS: &str = "retention_ms";
const SCHEDULED_DELAY_MIN_MS: &str = "scheduled_delay_min_ms";
const SCHEMA_COMPATIBILITY: &str = "schema_compatibility";
const SCHEMA_REFERENCES: &str = "schema_references";
const TIMESTAMP_TYPE: &str = "timestamp_type";
const VISIBILITY: &str = "visibility";
const RETENTION_MS_MIN: u64 = 1_000;
const RETENTION_BYTES_MIN: u64 = 1 << 20;
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

impl Default for TopicConfig {
    fn default() -> Self {
        Self {
            cleanup_policy: CleanupPolicy::default(),
            deduplication_window_ms: DEDUPLICATION_WINDOW_MS_DEFAULT,
            delete_retention_ms: DAY_MS,
            max_compaction_lag_ms: None,
            max_record_bytes: RECORD_BYTES_DEFAULT as u32,
            min_cleanable_thousandths: 500,
            min_compaction_lag_ms: 0,
            is_protected: false,
            retention_bytes: None,
            retention_ms: Some(7 * DAY_MS),
            scheduled_delay_min_ms: SCHEDULED_DELAY_MIN_MS_DEFAULT,
            schema_compatibility: SchemaCompatibility::default(),
            schema_references: true,
            timestamp_type: TimestampType::Create,
            visibility: Visibility::default(),
        }
    }
}

impl TopicConfig {
    pub const KEYS: [&'static str; 15] = [
        CLEANUP_POLICY,
        DEDUPLICATION_WINDOW_MS,
        DELETE_RETENTION_MS,
        MAX_COMPACTION_LAG_MS,
        MAX_RECORD_BYTES,
        MIN_CLEANABLE_RATIO,
        MIN_COMPACTION_LAG_MS,
        PROTECTED,
        RETENTION_BYTES,
        RETENTION_MS,
        SCHEDULED_DELAY_MIN_MS,
        SCHEMA_COMPATIBILITY,
        SCHEMA_REFERENCES,
        TIMESTAMP_TYPE,
        VISIBILITY,
    ];

    /// Keys that the first release does not support.
    pub const LATER_KEYS: [&'static str; 8] = [
        CLEANUP_POLICY,
        DELETE_RETENTION_MS,
        MAX_COMPACTION_LAG_MS,
        MIN_CLEANABLE_RATIO,
        MIN_COMPACTION_LAG_MS,
        SCHEDULED_DELAY_MIN_MS,
        SCHEMA_REFERENCES,
        TIMESTAMP_TYPE,
    ];

    /// Sets one key from its text form.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), TopicConfigError> {
        let refuse = |key, expected| refused(key, value, expected);
        match key {
            DEDUPLICATION_WINDOW_MS => {
                let window = value
                    .parse()
                    .ok()
                    .filter(|window| *window <= DEDUPLICATION_WINDOW_MS_MAX);
                self.deduplication_window_ms = window.ok_or_else(|| {
                    refuse(DEDUPLICATION_WINDOW_MS, "milliseconds from 0 to 86400000")
                })?;
            }
            MAX_RECORD_BYTES => {
                let bytes = value.parse().ok();
                let bytes =
                    bytes.filter(|bytes: &u32| (1..=RECORD_BYTES_MAX).contains(&(*bytes as usize)));
                self.max_record_bytes =
                    bytes.ok_or_else(|| refuse(MAX_RECORD_BYTES, "bytes from 1 to 8388608"))?;
            }
            PROTECTED => {
                let protected = value.parse().ok();
                self.is_protected = protected.ok_or_else(|| refuse(PROTECTED, "true or false"))?;
            }
            RETENTION_BYTES => {
                self.retention_bytes =
                    parse_bound(value, RETENTION_BYTES_MIN).ok_or_else(|| {
                        refuse(RETENTION_BYTES, "bytes from 1048576, or -1 for no limit")
                    })?;
            }
            RETENTION_MS => {
                self.retention_ms = parse_bound(value, RETENTION_MS_MIN).ok_or_else(|| {
                    refuse(
                        RETENTION_MS,
                        "milliseconds from 1000, or -1 to keep records forever",
                    )
                })?;
            }
            SCHEDULED_DELAY_MIN_MS => {
                let delay_ms = value.parse().ok();
                let delay_ms = delay_ms.filter(|delay_ms| *delay_ms <= SCHEDULED_DELAY_MS_MAX);
                self.scheduled_delay_min_ms = delay_ms.ok_or_else(|| {
                    refuse(SCHEDULED_DELAY_MIN_MS, "milliseconds from 0 to 31622400000")
                })?;
            }
            SCHEMA_COMPATIBILITY => {
                self.schema_compatibility = SchemaCompatibility::parse(value)
                    .map_err(|_| refuse(SCHEMA_COMPATIBILITY, "none, backward, forward or full"))?;
            }
            SCHEMA_REFERENCES => {
                let references = value.parse().ok();
                self.schema_references =
                    references.ok_or_else(|| refuse(SCHEMA_REFERENCES, "true or false"))?;
            }
            TIMESTAMP_TYPE => {
                self.timestamp_type = TimestampType::parse(value)
                    .ok_or_else(|| refuse(TIMESTAMP_TYPE, "create_time or log_append_time"))?;
            }
            VISIBILITY => {
                let mut all = [Visibility::Private, Visibility::Public].into_iter();
                self.visibility = all
                    .find(|visibility| visibility.as_str() == value)
                    .ok_or_else(|| refuse(VISIBILITY, "private or public"))?;
            }
            _ => return self.set_compaction(key, value),
        }
        Ok(())
    }

    fn set_compaction(&mut self, key: &str, value: &str) -> Result<(), TopicConfigError> {
        let refuse = |key, expected| refused(key, value, expected);
        match key {
            CLEANUP_POLICY => {
                self.cleanup_policy = CleanupPolicy::parse(value)
                    .ok_or_else(|| refuse(CLEANUP_POLICY, "delete, compact or compact,delete"))?;
            }
            DELETE_RETENTION_MS | MIN_COMPACTION_LAG_MS => {
                let milliseconds = value.parse().ok();
                let milliseconds = milliseconds.filter(|value| *value <= i64::MAX as u64);
                let (key, field) = if key == DELETE_RETENTION_MS {
                    (DELETE_RETENTION_MS, &mut self.delete_retention_ms)
                } else {
                    (MIN_COMPACTION_LAG_MS, &mut self.min_compaction_lag_ms)
                };
                *field = milliseconds.ok_or_else(|| refuse(key, "milliseconds from 0"))?;
            }
            MAX_COMPACTION_LAG_MS => {
                self.max_compaction_lag_ms =
                    parse_bound(value, RETENTION_MS_MIN).ok_or_else(|| {
                        refuse(
                            MAX_COMPACTION_LAG_MS,
                            "milliseconds from 1000, or -1 for no limit",
                        )
                    })?;
            }
            MIN_CLEANABLE_RATIO => {
                let ratio = value.parse().ok();
                let ratio = ratio.filter(|ratio| (0.0..=1.0_f64).contains(ratio));
                let ratio =
                    ratio.ok_or_else(|| refuse(MIN_CLEANABLE_RATIO, "a ratio from 0 to 1"))?;
                self.min_cleanable_thousandths = (ratio * 1_000.0).round() as u16;
            }
            _ => {
                return Err(TopicConfigError::UnknownKey {
                    key: key.to_owned(),
                });
            }
        }
        Ok(())
    }

    /// Checks what the values mean together.
    pub fn verify(self) -> Result<Self, TopicConfigError> {
        match self.max_compaction_lag_ms {
            Some(max) if self.min_compaction_lag_ms > max => Err(TopicConfigError::Lags {
                min: self.min_compaction_lag_ms,
                max,
            }),
            _ => Ok(self),
        }
    }

    /// How long records are kept, whatever their keys are.
    pub fn retention_ms(&self) -> Option<u64> {
        self.retention_ms
            .filter(|_| self.cleanup_policy != CleanupPolicy::Compact)
    }

    /// The size above which the oldest records are deleted, whatever their keys are.
    pub fn retention_bytes(&self) -> Option<u64> {
        self.retention_bytes
            .filter(|_| self.cleanup_policy != CleanupPolicy::Compact)
    }

    /// The entries to store. Nodes that do not support a later key refuse it, so it is stored only if it
    /// differs from the default.
    pub fn kept_entries(&self) -> impl Iterator<Item = (&'static str, String)> {
        let defaults = Self::default().entries();
        let entries = self.entries().into_iter();
        entries
            .filter(move |entry| !Self::LATER_KEYS.contains(&entry.0) || !defaults.contains(entry))
    }

    /// All keys with their values in the form that `set` parses, in the order of `KEYS`.
    pub fn entries(&self) -> [(&'static str, String); 15] {
        let bound = |value: Option<u64>| value.map_or_else(|| "-1".to_owned(), |v| v.to_string());
        let ratio = f64::from(self.min_cleanable_thousandths) / 1_000.0;
        [
            (CLEANUP_POLICY, self.cleanup_policy.as_str().to_owned()),
            (
                DEDUPLICATION_WINDOW_MS,
                self.deduplication_window_ms.to_string(),
            ),
            (DELETE_RETENTION_MS, self.delete_retention_ms.to_string()),
            (MAX_COMPACTION_LAG_MS, bound(self.max_compaction_lag_ms)),
            (MAX_RECORD_BYTES, self.max_record_bytes.to_string()),
            (MIN_CLEANABLE_RATIO, ratio.to_string()),
            (
                MIN_COMPACTION_LAG_MS,
                self.min_compaction_lag_ms.to_string(),
            ),
            (PROTECTED, self.is_protected.to_string()),
            (RETENTION_BYTES, bound(self.retention_bytes)),
            (RETENTION_MS, bound(self.retention_ms)),
            (
                SCHEDULED_DELAY_MIN_MS,
                self.scheduled_delay_min_ms.to_string(),
            ),
            (SCHEMA_COMPATIBILITY, self.schema_compatibility.to_string()),
            (SCHEMA_REFERENCES, self.schema_references.to_string()),
            (TIMESTAMP_TYPE, self.timestamp_type.as_str().to_owned()),
            (VISIBILITY, self.visibility.as_str().to_owned()),
        ]
    }
}

fn refused(key: &'static str, value: &str, expected: &'static str) -> TopicConfigError {
    TopicConfigError::Value {
        key,
        value: value.to_owned(),
        expected,
    }
}

/// Parses a limit, where -1 means none. `None` if the text is invalid.
fn parse_bound(value: &str, min: u64) -> Option<Option<u64>> {
    if value == "-1" {
        return Some(None);
    }
    let bound: u64 = value.parse().ok()?;
    (min..=i64::MAX as u64)
        .contains(&bound)
        .then_some(Some(bound))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configuration_reads_what_it_writes() {
        let mut config = TopicConfig::default();
        config.set("retention_bytes", "1073741824").unwrap();
        config.set("retention_ms", "-1").unwrap();
        config.set("protected", "true").unwrap();
        config.set("visibility", "public").unwrap();
        config.set("schema_compatibility", "full").unwrap();
        config.set("schema_references", "false").unwrap();
        config.set("deduplication_window_ms", "0").unwrap();
        config.set("cleanup_policy", "delete, compact").unwrap();
        config.set("min_cleanable_ratio", "0.125").unwrap();
        config.set("min_compaction_lag_ms", "60000").unwrap();
        let mut copy = TopicConfig::default();
        for (key, value) in config.entries() {
            copy.set(key, &value).unwrap();
        }
        assert_eq!(copy, config);
    }

    #[test]
    fn compaction_cannot_have_to_wait_for_longer_than_it_may() {
        let mut config = TopicConfig::default();
        config.set("max_compaction_lag_ms", "1000").unwrap();
        config.set("min_compaction_lag_ms", "1000").unwrap();
        assert_eq!(config.verify(), Ok(config));
        config.set("min_compaction_lag_ms", "1001").unwrap();
        assert!(config.verify().is_err());
    }

    #[test]
    fn a_later_key_is_kept_only_where_it_says_something() {
        let mut config = TopicConfig::default();
        let has_key = |config: &TopicConfig| {
            let mut kept = config.kept_entries();
            kept.any(|(key, _)| key == "schema_references")
        };
        assert!(!has_key(&config));
        assert_eq!(
            config.kept_entries().count(),
            TopicConfig::KEYS.len() - TopicConfig::LATER_KEYS.len()
        );
        config.set("schema_references", "false").unwrap();
        assert!(has_key(&config));
    }

    #[test]
    fn unknown_keys_and_values_out_of_range_are_refused() {
        let mut config = TopicConfig::default();
        assert!(config.set("retention", "1").is_err());
        assert!(config.set("retention_ms", "999").is_err());
        assert!(config.set("max_record_bytes", "8388609").is_err());
        assert!(config.set("deduplication_window_ms", "86400001").is_err());
        assert!(config.set("protected", "yes").is_err());
        assert!(config.set("visibility", "Public").is_err());
        assert!(config.set("schema_compatibility", "").is_err());
        assert!(config.set("schema_references", "no").is_err());
        assert!(config.set("cleanup_policy", "compact,compact").is_err());
        assert!(config.set("min_cleanable_ratio", "50%").is_err());
        assert_eq!(config, TopicConfig::default());
    }
}
