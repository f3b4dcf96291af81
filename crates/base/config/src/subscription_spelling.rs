//! The spellings of subscription settings. `backoff_max_ms=300000` can be written as `backoff_max_ms=5m` and `backoff_max=5m`.

use std::collections::BTreeMap;

use crate::SubscriptionSettings;
use crate::spelling::{self, MILLIS, SpellingError, has_unit};
use crate::units::{UnitError, parse_duration, whole_number};

/// The exact form of all settings.
pub fn exact_settings(
    written: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, SpellingError> {
    spelling::exact(written, exact_key, exact_value)
}

/// The key under which the setting with this name is stored.
pub fn exact_key(name: &str) -> String {
    let mut keys = SubscriptionSettings::keys().into_iter();
    keys.find(|key| key.strip_suffix(MILLIS) == Some(name))
        .unwrap_or(name)
        .to_owned()
}

/// The value of the setting with this name. Only durations change, because other values can be secrets or expressions.
pub fn exact_value(name: &str, written: &str) -> Result<String, UnitError> {
    let key = exact_key(name);
    if !key.ends_with(MILLIS) || written == "off" {
        return Ok(written.to_owned());
    }
    let times = written.split(',').map(str::trim).map(|time| {
        if key != name || has_unit(time) {
            Ok(parse_duration(time)?.as_millis().to_string())
        } else {
            Ok(whole_number(time).map_or_else(|| time.to_owned(), |number| number.to_string()))
        }
    });
    Ok(times.collect::<Result<Vec<_>, _>>()?.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_durations_change() {
        for (name, written, expected) in [
            ("backoff_max", "5m", Ok("300000")),
            ("backoff_max", "5", Err(UnitError::Duration)),
            ("retry_delays_ms", "0, 1e3,1m", Ok("0,1000,60000")),
            ("pause_after", "off", Ok("off")),
            ("bearer_token", "1e3", Ok("1e3")),
        ] {
            assert_eq!(
                exact_value(name, written),
                expected.map(str::to_owned),
                "{name}"
            );
        }
        assert_eq!(exact_key("retry_delays"), "retry_delays_ms");
    }
}
