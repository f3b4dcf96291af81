//! Refuses keys of a subscription that would have no effect.
//!
//! Only values that a request changes are checked, so that stored configurations and their exports stay valid.

use std::collections::BTreeMap;

use flotilla_config::SubscriptionConfig;
use flotilla_protocol::ApiError;
use flotilla_types::ErrorCode;

/// `set` has changed the configuration from `before` to `after`.
pub(super) fn refuse_ineffective(
    before: &SubscriptionConfig,
    set: &BTreeMap<String, String>,
    after: &SubscriptionConfig,
) -> Result<(), ApiError> {
    let known = [before.entries(), SubscriptionConfig::default().entries()];
    let is_known = |key: &str, value: &str| {
        let mut entries = known.iter().flatten();
        entries.any(|entry| entry.0 == key && entry.1 == value)
    };
    let (has_delays, attempts) = (!after.retry_delays.is_empty(), after.attempts_max());
    for (key, value) in set.iter().filter(|(key, value)| !is_known(key, value)) {
        let message = match key.as_str() {
            "backoff_min_ms" | "backoff_max_ms" if has_delays => format!(
                "{key} has no effect with fixed pauses: leave it out, or set retry_delays_ms=off"
            ),
            "max_attempts" if value.parse::<u32>() != Ok(attempts) => format!(
                "max_attempts is {value}, but retry_delays_ms has the pauses for {attempts} attempts: leave one of them out"
            ),
            "oauth_client_id" | "oauth_scope" if after.oauth_token_url.is_none() => {
                format!("{key} has no effect without oauth_token_url: set that too")
            }
            _ => continue,
        };
        return Err(ApiError::new(ErrorCode::ConfigInvalid, message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_refused(given: &[(&str, &str)]) -> bool {
        let before = SubscriptionConfig::parse([("endpoint", "https://example.com/")]).unwrap();
        let after = before.changed(given.iter().copied(), []).unwrap();
        let set = given.iter();
        let set = set.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        refuse_ineffective(&before, &set.collect(), &after).is_err()
    }

    #[test]
    fn keys_without_an_effect_are_refused() {
        let (policy, delays) = (
            ("retry_policy", "standard-webhooks"),
            ("retry_delays_ms", "5,5"),
        );
        assert!(is_refused(&[policy, ("backoff_min_ms", "5")]));
        assert!(is_refused(&[delays, ("max_attempts", "5")]));
        assert!(is_refused(&[("oauth_scope", "events")]));
        assert!(!is_refused(&[policy, ("max_attempts", "5")]));
        assert!(!is_refused(&[delays, ("max_attempts", "3")]));
        assert!(!is_refused(&[delays, ("backoff_min_ms", "1000")]));
    }
}
