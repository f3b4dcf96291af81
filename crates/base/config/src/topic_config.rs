//! Topic configuration: keys, value ranges and defaults.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::str::FromStr;

use flotilla_batch::TimestampType;
use flotilla_types::SchemaCompatibility;
use flotilla_types::limits::{RECORD_BYTES_DEFAULT, RECORD_BYTES_MAX};

use crate::key_table::{BOOLEAN, Syntax, key_table, later_names, names};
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

    fn parse(text: &str) -> Option<Self> {
        let mut all = [Self::Private, Self::Public].into_iter();
        all.find(|visibility| visibility.as_str() == text)
    }
}

/// Why a topic configuration is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopicConfigError {
    #[error(
        "{key:?} is not a topic configuration key: {}",
        advice_for_unknown(key)
    )]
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

fn advice_for_unknown(key: &str) -> String {
    if let Some(advice) = advice_for_confluent_setting(key) {
        return advice.to_owned();
    }
    let keys = TopicConfig::KEYS.join(", ");
    format!(
        "use one of {keys}, local_retention_bytes, local_retention_ms, key_validation, value_validation, key_subjects, value_subjects"
    )
}

/// Flotilla's way to write a setting of Confluent's broker for the validation of schemas.
pub fn advice_for_confluent_setting(name: &str) -> Option<&'static str> {
    Some(match name {
        "confluent.key.schema.validation" => "write key_validation=id instead of true",
        "confluent.value.schema.validation" => "write value_validation=id instead of true",
        "confluent.key.subject.name.strategy" => {
            "name the subjects in key_subjects, with TOPIC-* for TopicRecordNameStrategy"
        }
        "confluent.value.subject.name.strategy" => {
            "name the subjects in value_subjects, with TOPIC-* for TopicRecordNameStrategy"
        }
        _ => return None,
    })
}

const CLEANUP_POLICY: &str = "cleanup_policy";
pub(crate) const RETENTION_MS_MIN: u64 = 1_000;
pub(crate) const RETENTION_BYTES_MIN: u64 = 1 << 20;
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

key_table! {
    TopicConfig:
    CLEANUP_POLICY => cleanup_policy = CleanupPolicy::default(), POLICY, is_later: true;
    "deduplication_window_ms" => deduplication_window_ms = DEDUPLICATION_WINDOW_MS_DEFAULT, DEDUPLICATION_WINDOW;
    "delete_retention_ms" => delete_retention_ms = DAY_MS, MILLISECONDS, is_later: true;
    "max_compaction_lag_ms" => max_compaction_lag_ms = None, COMPACTION_LAG, is_later: true;
    "max_record_bytes" => max_record_bytes = RECORD_BYTES_DEFAULT as u32, RECORD_SIZE;
    "min_cleanable_ratio" => min_cleanable_thousandths = 500, RATIO, is_later: true;
    "min_compaction_lag_ms" => min_compaction_lag_ms = 0, MILLISECONDS, is_later: true;
    "protected" => is_protected = false, BOOLEAN;
    "retention_bytes" => retention_bytes = None, RETENTION_SIZE;
    "retention_ms" => retention_ms = Some(7 * DAY_MS), RETENTION_TIME;
    "scheduled_delay_min_ms" => scheduled_delay_min_ms = SCHEDULED_DELAY_MIN_MS_DEFAULT, SCHEDULED_DELAY, is_later: true;
    "schema_compatibility" => schema_compatibility = SchemaCompatibility::default(), COMPATIBILITY;
    "schema_references" => schema_references = true, BOOLEAN, is_later: true;
    "timestamp_type" => timestamp_type = TimestampType::Create, TIMESTAMP_TYPE, is_later: true;
    "visibility" => visibility = Visibility::default(), VISIBILITY;
}

const COMPACTION_LAG: Syntax<Option<u64>> = Syntax::new(
    "milliseconds from 1000, or -1 for no limit",
    |text| parse_bound(text, RETENTION_MS_MIN),
    print_bound,
);
const COMPATIBILITY: Syntax<SchemaCompatibility> = Syntax::new(
    "none, backward, forward or full",
    |text| SchemaCompatibility::parse(text).ok(),
    SchemaCompatibility::to_string,
);
const DEDUPLICATION_WINDOW: Syntax<u32> = Syntax::new(
    "milliseconds from 0 to 86400000",
    |text| parse_within(text, 0..=DEDUPLICATION_WINDOW_MS_MAX),
    u32::to_string,
);
const MILLISECONDS: Syntax<u64> = Syntax::new(
    "milliseconds from 0",
    |text| parse_within(text, 0..=i64::MAX as u64),
    u64::to_string,
);
const POLICY: Syntax<CleanupPolicy> = Syntax::new(
    "delete, compact or compact,delete",
    CleanupPolicy::parse,
    |policy| policy.as_str().to_owned(),
);
/// The value is in thousandths.
const RATIO: Syntax<u16> = Syntax::new(
    "a ratio from 0 to 1",
    |text| parse_within(text, 0.0..=1.0_f64).map(|ratio| (ratio * 1_000.0).round() as u16),
    |thousandths| (f64::from(*thousandths) / 1_000.0).to_string(),
);
const RECORD_SIZE: Syntax<u32> = Syntax::new(
    "bytes from 1 to 8388608",
    |text| parse_within(text, 1..=RECORD_BYTES_MAX as u32),
    u32::to_string,
);
const RETENTION_SIZE: Syntax<Option<u64>> = Syntax::new(
    "bytes from 1048576, or -1 for no limit",
    |text| parse_bound(text, RETENTION_BYTES_MIN),
    print_bound,
);
const RETENTION_TIME: Syntax<Option<u64>> = Syntax::new(
    "milliseconds from 1000, or -1 to keep records forever",
    |text| parse_bound(text, RETENTION_MS_MIN),
    print_bound,
);
const SCHEDULED_DELAY: Syntax<u64> = Syntax::new(
    "milliseconds from 0 to 31622400000",
    |text| parse_within(text, 0..=SCHEDULED_DELAY_MS_MAX),
    u64::to_string,
);
const TIMESTAMP_TYPE: Syntax<TimestampType> = Syntax::new(
    "create_time or log_append_time",
    TimestampType::parse,
    |timestamp_type| timestamp_type.as_str().to_owned(),
);
const VISIBILITY: Syntax<Visibility> =
    Syntax::new("private or public", Visibility::parse, |visibility| {
        visibility.as_str().to_owned()
    });

impl TopicConfig {
    pub const KEYS: [&'static str; 15] = names(TABLE);

    /// Keys that the first release does not support.
    pub const LATER_KEYS: [&'static str; 8] = later_names(TABLE);

    /// Sets one key from its text form.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), TopicConfigError> {
        let Some(row) = TABLE.iter().find(|row| row.name == key) else {
            let key = key.to_owned();
            return Err(TopicConfigError::UnknownKey { key });
        };
        (row.set)(self, value).ok_or_else(|| TopicConfigError::Value {
            key: row.name,
            value: value.to_owned(),
            expected: row.expected,
        })
    }

    /// Checks that the values are consistent.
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
        std::array::from_fn(|index| (TABLE[index].name, (TABLE[index].print)(self)))
    }
}

fn parse_within<T: FromStr + PartialOrd>(text: &str, range: RangeInclusive<T>) -> Option<T> {
    text.parse().ok().filter(|number| range.contains(number))
}

/// Parses a limit, where -1 means none. Returns `None` if the string is invalid.
pub(crate) fn parse_bound(text: &str, min: u64) -> Option<Option<u64>> {
    if text == "-1" {
        return Some(None);
    }
    parse_within(text, min..=i64::MAX as u64).map(Some)
}

pub(crate) fn print_bound(bound: &Option<u64>) -> String {
    bound.map_or_else(|| "-1".to_owned(), |bound| bound.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_round_trip() {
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
    fn min_compaction_lag_cannot_exceed_the_max() {
        let mut config = TopicConfig::default();
        config.set("max_compaction_lag_ms", "1000").unwrap();
        config.set("min_compaction_lag_ms", "1000").unwrap();
        assert_eq!(config.verify(), Ok(config));
        config.set("min_compaction_lag_ms", "1001").unwrap();
        assert!(config.verify().is_err());
    }

    #[test]
    fn later_keys_are_stored_only_if_they_differ_from_the_default() {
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
