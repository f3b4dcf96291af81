//! The settings of topics in Kafka 4.4: their values, and what each one does here.
//!
//! A setting with a counterpart in [`TopicConfig`] is stored there. Any other one is stored under its name with the prefix
//! `kafka.`. So is a value that the counterpart cannot represent exactly, so that tools read back what they have written.

use flotilla_batch::TimestampType;
use flotilla_types::limits::RECORD_BYTES_MAX;

use self::KafkaEffect::{ChecksBatches, Key, Nothing, Tiers};
use self::KafkaValues::{Boolean, Int, Long, Ratio, Replicas, Word, Words};
use crate::topic_config::{RETENTION_BYTES_MIN, RETENTION_MS_MIN};
use crate::{TopicConfig, TopicConfigError};

/// A setting of a topic, by Kafka's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KafkaSetting {
    pub name: &'static str,
    pub values: KafkaValues,
    pub default: Option<&'static str>,
    /// The setting of a broker that has the default in Kafka.
    pub synonym: Option<&'static str>,
    pub effect: KafkaEffect,
}

/// The valid values of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KafkaValues {
    Boolean,
    /// From the first to the second.
    Int(i32, i32),
    /// From this one on.
    Long(i64),
    Ratio,
    Word(&'static [&'static str]),
    /// A list of these.
    Words(&'static [&'static str]),
    /// A list of `PARTITION:BROKER`, or `*`.
    Replicas,
}

/// What a setting does here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KafkaEffect {
    /// It is this key of [`TopicConfig`].
    Key(&'static str),
    /// It limits the batches of Kafka's producers.
    ChecksBatches,
    /// It determines the [`LocalRetention`](crate::LocalRetention).
    Tiers,
    Nothing,
}

const LONG_MAX: &str = "9223372036854775807";
const COUNT: KafkaValues = Int(0, i32::MAX);
const POSITIVE: KafkaValues = Int(1, i32::MAX);
const CODECS: &[&str] = &["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"];
const TIMESTAMP_TYPES: [(&str, &str); 2] = [
    ("CreateTime", TimestampType::Create.as_str()),
    ("LogAppendTime", TimestampType::LogAppend.as_str()),
];

/// An empty synonym means none.
const fn row(
    name: &'static str,
    values: KafkaValues,
    default: &'static str,
    synonym: &'static str,
    effect: KafkaEffect,
) -> KafkaSetting {
    KafkaSetting {
        name,
        values,
        default: Some(default),
        synonym: if synonym.is_empty() {
            None
        } else {
            Some(synonym)
        },
        effect,
    }
}

#[rustfmt::skip]
const TABLE: &[KafkaSetting] = &[
    row("cleanup.policy", Words(&["compact", "delete"]), "delete", "log.cleanup.policy", Key("cleanup_policy")),
    row("compression.gzip.level", Int(-1, 9), "-1", "compression.gzip.level", Nothing),
    row("compression.lz4.level", Int(1, 17), "9", "compression.lz4.level", Nothing),
    row("compression.type", Word(CODECS), "producer", "compression.type", Nothing),
    row("compression.zstd.level", Int(-131_072, 22), "3", "compression.zstd.level", Nothing),
    row("delete.retention.ms", Long(0), "86400000", "log.cleaner.delete.retention.ms", Key("delete_retention_ms")),
    row("errors.deadletterqueue.group.enable", Boolean, "false", "", Nothing),
    row("file.delete.delay.ms", Long(0), "60000", "log.segment.delete.delay.ms", Nothing),
    row("flush.messages", Long(1), LONG_MAX, "log.flush.interval.messages", Nothing),
    row("flush.ms", Long(0), LONG_MAX, "log.flush.interval.ms", Nothing),
    row("follower.replication.throttled.replicas", Replicas, "", "", Nothing),
    row("index.interval.bytes", COUNT, "4096", "log.index.interval.bytes", Nothing),
    KafkaSetting { default: None, ..row("internal.segment.bytes", POSITIVE, "", "", Nothing) },
    row("leader.replication.throttled.replicas", Replicas, "", "", Nothing),
    row("local.retention.bytes", Long(-2), "-2", "log.local.retention.bytes", Tiers),
    row("local.retention.ms", Long(-2), "-2", "log.local.retention.ms", Tiers),
    row("max.compaction.lag.ms", Long(-1), LONG_MAX, "log.cleaner.max.compaction.lag.ms", Key("max_compaction_lag_ms")),
    row("max.decompressed.message.bytes", POSITIVE, "8388608", "max.decompressed.message.bytes", ChecksBatches),
    row("max.message.bytes", COUNT, "1048576", "message.max.bytes", Key("max_record_bytes")),
    row("message.timestamp.after.max.ms", Long(0), LONG_MAX, "log.message.timestamp.after.max.ms", ChecksBatches),
    row("message.timestamp.before.max.ms", Long(0), LONG_MAX, "log.message.timestamp.before.max.ms", ChecksBatches),
    row("message.timestamp.type", Word(&["CreateTime", "LogAppendTime"]), "CreateTime", "log.message.timestamp.type", Key("timestamp_type")),
    row("min.cleanable.dirty.ratio", Ratio, "0.5", "log.cleaner.min.cleanable.ratio", Key("min_cleanable_ratio")),
    row("min.compaction.lag.ms", Long(0), "0", "log.cleaner.min.compaction.lag.ms", Key("min_compaction_lag_ms")),
    row("min.insync.replicas", POSITIVE, "1", "min.insync.replicas", Nothing),
    row("preallocate", Boolean, "false", "log.preallocate", Nothing),
    row("remote.copy.lag.bytes", Long(-1), "-1", "log.remote.copy.lag.bytes", Nothing),
    row("remote.copy.lag.ms", Long(-1), "0", "log.remote.copy.lag.ms", Nothing),
    row("remote.log.copy.disable", Boolean, "false", "", Nothing),
    row("remote.log.delete.on.disable", Boolean, "false", "", Nothing),
    row("remote.storage.enable", Boolean, "false", "", Tiers),
    row("retention.bytes", Long(i64::MIN), "-1", "log.retention.bytes", Key("retention_bytes")),
    row("retention.ms", Long(-1), "604800000", "log.retention.ms", Key("retention_ms")),
    row("segment.bytes", POSITIVE, "1073741824", "log.segment.bytes", Nothing),
    row("segment.index.bytes", POSITIVE, "10485760", "log.index.size.max.bytes", Nothing),
    row("segment.jitter.ms", Long(0), "0", "log.roll.jitter.ms", Nothing),
    row("segment.ms", Long(1), "604800000", "log.roll.ms", Nothing),
    row("unclean.leader.election.enable", Boolean, "false", "unclean.leader.election.enable", Nothing),
];

impl KafkaSetting {
    /// Sorted by name.
    pub const ALL: &'static [Self] = TABLE;

    /// The start of the keys under which these settings are stored.
    pub const PREFIX: &'static str = "kafka.";

    pub fn named(name: &str) -> Option<&'static Self> {
        TABLE.iter().find(|setting| setting.name == name)
    }

    /// The setting that is stored under this key.
    pub fn stored_as(key: &str) -> Option<&'static Self> {
        Self::named(key.strip_prefix(Self::PREFIX)?)
    }

    /// The setting whose counterpart is this key of [`TopicConfig`].
    pub fn with_counterpart(key: &str) -> Option<&'static Self> {
        TABLE
            .iter()
            .find(|setting| setting.counterpart() == Some(key))
    }

    pub fn stored_key(&self) -> String {
        format!("{}{}", Self::PREFIX, self.name)
    }

    /// The key that is present whenever the setting is set.
    pub fn key(&self) -> String {
        self.counterpart()
            .map_or_else(|| self.stored_key(), str::to_owned)
    }

    pub const fn counterpart(&self) -> Option<&'static str> {
        match self.effect {
            Key(key) => Some(key),
            ChecksBatches | Tiers | Nothing => None,
        }
    }

    /// Returns the value as Kafka would show it. A value that would mislead its user is refused.
    pub fn parse(&self, text: &str) -> Result<String, TopicConfigError> {
        let expected = match (self.name, self.values.parse(text.trim())) {
            ("cleanup.policy", Some(value)) if value.is_empty() => {
                "compact, delete or both; retention.ms=-1 keeps all records"
            }
            (_, Some(value)) => return Ok(value),
            (_, None) => self.values.expected(),
        };
        Err(TopicConfigError::Value {
            key: self.name,
            value: text[..text.floor_char_boundary(100)].to_owned(),
            expected,
        })
    }

    /// The nearest value of the counterpart for the result of [`Self::parse`], as [`TopicConfig::entries`] has it. Retention is
    /// only ever rounded up.
    pub fn counterpart_value(&self, value: &str) -> Option<String> {
        let key = self.counterpart()?;
        let nearest = match (key, value.parse::<i64>()) {
            ("retention_ms" | "retention_bytes", Ok(..0))
            | ("max_compaction_lag_ms", Ok(..0 | i64::MAX)) => "-1".to_owned(),
            ("retention_ms" | "max_compaction_lag_ms", Ok(ms)) => {
                ms.max(RETENTION_MS_MIN as i64).to_string()
            }
            ("retention_bytes", Ok(bytes)) => bytes.max(RETENTION_BYTES_MIN as i64).to_string(),
            ("max_record_bytes", Ok(bytes)) => bytes.clamp(1, RECORD_BYTES_MAX as i64).to_string(),
            _ => {
                let known = TIMESTAMP_TYPES.iter().find(|(theirs, _)| *theirs == value);
                known.map_or(value, |(_, ours)| *ours).to_owned()
            }
        };
        let mut config = TopicConfig::default();
        config.set(key, &nearest).ok()?;
        let mut entries = config.entries().into_iter();
        entries
            .find(|(name, _)| *name == key)
            .map(|(_, value)| value)
    }

    /// The limit that applies instead of the result of [`Self::parse`], if that is a number outside of Flotilla's range.
    pub fn replacement(&self, value: &str) -> Option<u64> {
        let written: u64 = value.parse().ok()?;
        let applied = match self.name {
            "max.decompressed.message.bytes" => written.min(RECORD_BYTES_MAX as u64),
            _ => self.counterpart_value(value)?.parse().ok()?,
        };
        (applied != written).then_some(applied)
    }

    /// Kafka's form of a value of the counterpart.
    pub fn shown<'a>(&self, ours: &'a str) -> &'a str {
        if (self.name, ours) == ("max.compaction.lag.ms", "-1") {
            return LONG_MAX;
        }
        let known = TIMESTAMP_TYPES.iter().find(|(_, one)| *one == ours);
        known.map_or(ours, |(theirs, _)| *theirs)
    }
}

impl KafkaValues {
    /// The items of a list, without blanks.
    pub fn items(text: &str) -> impl Iterator<Item = &str> {
        text.split(',')
            .map(str::trim)
            .filter(|item| !item.is_empty())
    }

    fn parse(self, text: &str) -> Option<String> {
        let number = |min: i64, max: i64| {
            let number = text.parse::<i64>().ok()?;
            (min..=max).contains(&number).then(|| number.to_string())
        };
        match self {
            Boolean => Some(text.to_ascii_lowercase()).filter(|text| text.parse::<bool>().is_ok()),
            Int(min, max) => number(min.into(), max.into()),
            Long(min) => number(min, i64::MAX),
            Ratio => (0.0..=1.0)
                .contains(&text.parse::<f64>().ok()?)
                .then(|| text.to_owned()),
            Word(words) => words.contains(&text).then(|| text.to_owned()),
            Words(words) => parse_list(text, |item| words.contains(&item)),
            Replicas => parse_list(text, |item| text == "*" || is_replica(item)),
        }
    }

    const fn expected(self) -> &'static str {
        match self {
            Boolean => "true or false",
            Int(0, _) => "a number from 0 to 2147483647",
            Int(1, i32::MAX) => "a number from 1 to 2147483647",
            Int(..) => "a level of this codec",
            Long(-2) => "a number from -2",
            Long(-1) => "a number from -1",
            Long(0) => "a number from 0",
            Long(1) => "a number from 1",
            Long(_) => "a number",
            Ratio => "a ratio from 0 to 1",
            Word([_, _]) => "CreateTime or LogAppendTime",
            Word(_) => "producer, uncompressed, gzip, snappy, lz4 or zstd",
            Words(_) => "compact, delete or both",
            Replicas => "a list of PARTITION:BROKER, or *",
        }
    }
}

/// Keeps the first of equal items.
fn parse_list(text: &str, is_valid: impl Fn(&str) -> bool) -> Option<String> {
    let mut seen = std::collections::BTreeSet::new();
    let items: Vec<_> = KafkaValues::items(text)
        .filter(|item| seen.insert(*item))
        .collect();
    items.iter().copied().all(is_valid).then(|| items.join(","))
}

fn is_replica(text: &str) -> bool {
    let parts = text.split_once(':');
    parts.is_some_and(|(partition, broker)| {
        partition.parse::<u32>().is_ok() && broker.parse::<u32>().is_ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_valid_and_equal_those_of_the_counterparts() {
        let ours = TopicConfig::default().entries();
        for setting in KafkaSetting::ALL {
            let Some(default) = setting.default else {
                continue;
            };
            assert_eq!(setting.parse(default).as_deref(), Ok(default));
            if let Some(key) = setting.counterpart() {
                let value = setting.counterpart_value(default).unwrap();
                assert_eq!(setting.shown(&value), default);
                assert!(ours.contains(&(key, value)), "{key}");
            }
        }
    }

    #[test]
    fn values_beyond_our_ranges_become_the_nearest_ones() {
        for (name, theirs, ours) in [
            ("retention.ms", "0", "1000"),
            ("retention.bytes", "-7", "-1"),
            ("retention.bytes", "100", "1048576"),
            ("max.message.bytes", "2147483647", "8388608"),
            (
                "cleanup.policy",
                " delete, compact,delete",
                "compact,delete",
            ),
            ("min.cleanable.dirty.ratio", "1.0E-4", "0"),
        ] {
            let setting = KafkaSetting::named(name).unwrap();
            let value = setting.parse(theirs).unwrap();
            assert_eq!(setting.counterpart_value(&value).unwrap(), ours);
        }
    }
}
