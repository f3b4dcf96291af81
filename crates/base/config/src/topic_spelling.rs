//! The spellings of topic settings. `retention_ms=604800000` can be written as `retention_ms=7d`, as `retention=7d`, and with
//! Kafka's name, `retention.ms=7d`.

use std::collections::BTreeMap;

use crate::spelling::{self, MILLIS, SpellingError, has_unit};
use crate::units::{UnitError, parse_bytes, parse_duration, whole_number};
use crate::{KafkaSetting, TopicConfig, optional_settings};

const FOREVER: &str = "forever";
const UNLIMITED: &str = "-1";

/// The keys of Flotilla's own settings.
pub fn own_keys() -> impl Iterator<Item = &'static str> + Clone {
    TopicConfig::KEYS
        .into_iter()
        .chain(optional_settings::keys())
}

/// The exact form of all settings.
pub fn exact_settings(
    written: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, SpellingError> {
    spelling::exact(written, exact_key, exact_value)
}

/// The key under which the setting with this name is stored.
pub fn exact_key(name: &str) -> String {
    if let Some(setting) = KafkaSetting::named(name) {
        return setting.key();
    }
    long_key(name).unwrap_or(name).to_owned()
}

/// The value of the setting with this name, without units and in Flotilla's own words.
pub fn exact_value(name: &str, written: &str) -> Result<String, UnitError> {
    // Kafka's tools must read back what they have written.
    if name.starts_with(KafkaSetting::PREFIX) {
        return Ok(written.to_owned());
    }
    let value = without_unit(name, written)?;
    let Some(setting) = KafkaSetting::named(name) else {
        return Ok(value);
    };
    // A number that is out of range must be refused, and not be replaced by the nearest valid one.
    let valid = setting.parse(&value).ok();
    Ok(
        match valid.and_then(|valid| setting.counterpart_value(&valid)) {
            Some(own) if own == UNLIMITED || whole_number(&value).is_none() => own,
            _ => value,
        },
    )
}

/// The key of a duration whose name lacks `_ms`.
fn long_key(name: &str) -> Option<&'static str> {
    own_keys().find(|key| key.strip_suffix(MILLIS) == Some(name))
}

fn without_unit(name: &str, written: &str) -> Result<String, UnitError> {
    let needs_unit = long_key(name).is_some();
    let is_duration = needs_unit || name.ends_with(MILLIS) || name.ends_with(".ms");
    let has_unit = has_unit(written);
    if is_duration && written == FOREVER {
        Ok(UNLIMITED.to_owned())
    } else if needs_unit || (is_duration && has_unit) {
        match parse_duration(written) {
            Ok(time) => Ok(time.as_millis().to_string()),
            Err(_) if matches!(name, "retention" | "local_retention") => {
                Err(UnitError::DurationOrForever)
            }
            Err(error) => Err(error),
        }
    } else if name.ends_with("bytes") && has_unit {
        parse_bytes(written).map(|bytes| bytes.to_string())
    } else {
        Ok(whole_number(written).map_or_else(|| written.to_owned(), |number| number.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exact(written: &str) -> Result<String, String> {
        let pairs = written.split(' ').map(|pair| pair.split_once('=').unwrap());
        let pairs = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let settings = exact_settings(&pairs.collect()).map_err(|error| error.to_string())?;
        let pairs = settings.iter().map(|(key, value)| format!("{key}={value}"));
        Ok(pairs.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn all_spellings_have_one_exact_form() {
        for (written, expected) in [
            ("retention_ms=7d", "retention_ms=604800000"),
            ("retention=7d", "retention_ms=604800000"),
            ("retention.ms=7d", "retention_ms=604800000"),
            ("retention.ms=6.048e+08", "retention_ms=604800000"),
            ("retention_ms=forever", "retention_ms=-1"),
            ("retention.bytes=-5", "retention_bytes=-1"),
            ("max.message.bytes=64KiB", "max_record_bytes=65536"),
            (
                "cleanup.policy=delete,compact",
                "cleanup_policy=compact,delete",
            ),
            (
                "message.timestamp.type=LogAppendTime",
                "timestamp_type=log_append_time",
            ),
            (
                "max.compaction.lag.ms=9223372036854775807",
                "max_compaction_lag_ms=-1",
            ),
            ("local_retention=1h", "local_retention_ms=3600000"),
            ("segment.ms=1h", "kafka.segment.ms=3600000"),
        ] {
            assert_eq!(exact(written).as_deref(), Ok(expected), "{written}");
            assert_eq!(exact(expected).as_deref(), Ok(expected), "{expected}");
        }
    }

    #[test]
    fn unknown_keys_and_values_out_of_range_are_left_to_the_check() {
        assert_eq!(
            exact("colour=red retention_ms=long").unwrap(),
            "colour=red retention_ms=long"
        );
        assert_eq!(exact("retention.ms=5").unwrap(), "retention_ms=5");
        assert_eq!(exact("retention.ms=-5").unwrap(), "retention_ms=-5");
        assert_eq!(
            exact("max.message.bytes=1GiB").unwrap(),
            "max_record_bytes=1073741824"
        );
    }

    #[test]
    fn errors_name_the_setting_as_it_was_written() {
        for (written, expected) in [
            ("retention=7", "retention cannot be \"7\": expected a time"),
            (
                "retention.bytes=1GB",
                "retention.bytes cannot be \"1GB\": expected bytes",
            ),
            (
                "retention.ms=1d retention_ms=2d",
                "retention.ms and retention_ms are the same setting",
            ),
        ] {
            let error = exact(written).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
