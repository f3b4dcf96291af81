//! Configuration of a push subscription: keys, ranges and defaults.

use std::time::Duration;

use crate::key_table::{BOOLEAN, key_table, names};
use crate::subscription_values as values;
use crate::{DeliveryOrder, MessageFormat, RetryPolicy, SubscriptionSecret};

/// Configuration of one push subscription, apart from its topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscriptionConfig {
    /// `attempt_timeout_ms`: how long the endpoint may take to respond. Milliseconds, 1 to 600,000; default 30,000.
    pub attempt_timeout: Duration,
    /// `backoff_max_ms`: the longest pause before a retry. Milliseconds, up to 7 days; default 300,000.
    pub backoff_max: Duration,
    /// `backoff_min_ms`: the upper limit of the pause before the first retry. It doubles with each retry, and
    /// the pause is a random part of it. Milliseconds, from 1; default 1,000.
    pub backoff_min: Duration,
    /// `bearer_token`: the token for the header `Authorization`, or `off`; default `off`.
    pub bearer_token: Option<SubscriptionSecret>,
    /// `endpoint`: the URL that receives the messages. Required.
    pub endpoint: String,
    /// `filter`: expression in the Common Expression Language that selects the messages to deliver. Others are
    /// acknowledged without a request. Up to 2,000 bytes, or `off`; default `off`. Only the cluster checks the
    /// expression.
    pub filter: Option<String>,
    /// `format`: headers of the requests. `plain`, or `cloudevents` for the attributes of CloudEvents too; default `plain`.
    pub format: MessageFormat,
    /// `max_attempts`: attempts after which a message goes to the dead-letter topic. 1 to 1,000; default 10. Fixed pauses are
    /// shortened or extended to match it.
    pub max_attempts: u32,
    /// `max_in_flight`: requests to the endpoint that are open at a time. 1 to 1,024; default 64.
    pub max_in_flight: u32,
    /// `max_per_second`: attempts per second. From 1, or `off`; default `off`.
    pub max_per_second: Option<u32>,
    /// `max_redrives`: how often a message can be redriven from the dead-letter topic without force. 1 to 1,000; default
    /// 10.
    pub max_redrives: u32,
    /// `oauth_client_id`: client id for access tokens. Default `kbroker-outbox`.
    pub oauth_client_id: String,
    /// `oauth_client_secret`: the client secret for access tokens, or `off`; default `off`.
    pub oauth_client_secret: Option<SubscriptionSecret>,
    /// `oauth_scope`: scope of the access tokens, such as `billing.event-receive`, or `off`; default `off`.
    pub oauth_scope: Option<String>,
    /// `oauth_token_url`: URL at which access tokens for the header `Authorization` are requested, with the client
    /// credentials grant of OAuth 2.0, or `off`; default `off`.
    pub oauth_token_url: Option<String>,
    /// `ordering`: which messages wait for one another. `none`, `key` or `partition`; default `none`.
    pub ordering: DeliveryOrder,
    /// `pause_after_ms`: time without a successful attempt after which the subscription pauses itself. Milliseconds, up
    /// to 30 days, or `off`; default 432,000,000 (5 days).
    pub pause_after: Option<Duration>,
    /// `paused`: nothing is delivered. `true` or `false`; default `false`.
    pub is_paused: bool,
    /// `retry_delays_ms`: fixed pauses before the retries, with commas between, instead of the exponential
    /// ones. `max_attempts` becomes their number plus one. `off` or milliseconds; default `off`.
    pub retry_delays: Vec<Duration>,
    /// `retry_policy`: sets `max_attempts`, `backoff_min_ms`, `backoff_max_ms` and `retry_delays_ms`, unless they are
    /// set too. `kbroker` or `standard-webhooks`; default `kbroker`.
    pub retry_policy: RetryPolicy,
    /// `signing_secrets`: up to 4 secrets that sign deliveries as in Standard Webhooks, with commas between, or `off`;
    /// default `off`. Each signs every delivery, so that a secret can be replaced without a gap.
    pub signing_secrets: Vec<SubscriptionSecret>,
    /// `tls_ca`: certificate authorities that are trusted in addition to those of the operating system, in PEM format, or
    /// `off`; default `off`.
    pub tls_ca: Option<SubscriptionSecret>,
    /// `tls_certificate`: certificate with which the nodes authenticate to the endpoint, in PEM format, or `off`; default
    /// `off`.
    pub tls_certificate: Option<SubscriptionSecret>,
    /// `tls_key`: private key of `tls_certificate`, in PEM format, or `off`; default `off`.
    pub tls_key: Option<SubscriptionSecret>,
}

/// Why the configuration of a subscription is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubscriptionConfigError {
    #[error(
        "{key:?} is not a subscription configuration key: use one of {}",
        SubscriptionConfig::KEYS.join(", ")
    )]
    UnknownKey { key: String },
    #[error("{value:?} is not a value of {key}: use {expected}")]
    Value {
        key: &'static str,
        value: String,
        expected: &'static str,
    },
    /// The message does not contain the value, which can be a secret.
    #[error("the value of {key} is neither a reference nor a secret: use {expected}")]
    Secret {
        key: &'static str,
        expected: &'static str,
    },
    #[error(
        "the subscription has no endpoint: set endpoint to the URL that receives the messages, or delivery=pull for a queue"
    )]
    NoEndpoint,
    #[error("oauth_token_url requires a client secret: set oauth_client_secret")]
    NoClientSecret,
    #[error("the subscription has both bearer_token and oauth_token_url: set one of them to off")]
    TwoTokens,
    #[error("tls_certificate and tls_key belong together: set both or none")]
    HalfCertificate,
    #[error("backoff_min_ms is {min_ms}, which is more than backoff_max_ms with {max_ms}")]
    Backoff { min_ms: u128, max_ms: u128 },
}

const MAX_ATTEMPTS: &str = "max_attempts";
const RETRY_DELAYS: &str = "retry_delays_ms";
const RETRY_POLICY: &str = "retry_policy";

key_table! {
    SubscriptionConfig:
    "attempt_timeout_ms" => attempt_timeout = Duration::from_secs(30), values::ATTEMPT_TIMEOUT;
    "backoff_max_ms" => backoff_max = Duration::from_secs(300), values::BACKOFF;
    "backoff_min_ms" => backoff_min = Duration::from_secs(1), values::BACKOFF;
    "bearer_token" => bearer_token = None, values::SECRET_OR_OFF;
    "endpoint" => endpoint = String::new(), values::URL;
    "filter" => filter = None, values::FILTER_OR_OFF;
    "format" => format = MessageFormat::default(), values::FORMAT;
    MAX_ATTEMPTS => max_attempts = 10, values::ATTEMPT_COUNT;
    "max_in_flight" => max_in_flight = 64, values::IN_FLIGHT_COUNT;
    "max_per_second" => max_per_second = None, values::RATE_OR_OFF;
    "max_redrives" => max_redrives = 10, values::ATTEMPT_COUNT;
    "oauth_client_id" => oauth_client_id = "kbroker-outbox".to_owned(), values::WORDS;
    "oauth_client_secret" => oauth_client_secret = None, values::SECRET_OR_OFF;
    "oauth_scope" => oauth_scope = None, values::WORDS_OR_OFF;
    "oauth_token_url" => oauth_token_url = None, values::URL_OR_OFF;
    "ordering" => ordering = DeliveryOrder::None, values::ORDERING;
    "pause_after_ms" => pause_after = Some(Duration::from_secs(5 * 24 * 60 * 60)), values::PAUSE_AFTER_OR_OFF;
    "paused" => is_paused = false, BOOLEAN;
    RETRY_DELAYS => retry_delays = Vec::new(), values::RETRY_DELAYS;
    RETRY_POLICY => retry_policy = RetryPolicy::default(), values::POLICY;
    "signing_secrets" => signing_secrets = Vec::new(), values::SECRETS;
    "tls_ca" => tls_ca = None, values::PEM_OR_OFF;
    "tls_certificate" => tls_certificate = None, values::PEM_OR_OFF;
    "tls_key" => tls_key = None, values::PEM_OR_OFF;
}

impl SubscriptionConfig {
    pub const KEYS: [&'static str; 24] = names(TABLE);

    /// Reads a whole configuration. Keys that are missing have their defaults.
    pub fn parse<'a>(
        entries: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, SubscriptionConfigError> {
        Self::default().changed(entries, [])
    }

    /// Resets some keys to their defaults and sets others. The result is a valid configuration.
    pub fn changed<'a>(
        &self,
        set: impl IntoIterator<Item = (&'a str, &'a str)>,
        reset: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, SubscriptionConfigError> {
        let (policies, set): (Vec<_>, Vec<_>) =
            set.into_iter().partition(|(key, _)| *key == RETRY_POLICY);
        let (resets_policy, reset): (Vec<_>, Vec<_>) =
            reset.into_iter().partition(|key| *key == RETRY_POLICY);
        let is_named =
            |name: &'a str| reset.contains(&name) || set.iter().any(|(key, _)| *key == name);
        let (names_attempts, names_delays) = (is_named(MAX_ATTEMPTS), is_named(RETRY_DELAYS));
        let mut config = self.clone();
        if !resets_policy.is_empty() {
            config.set_retry_policy(RetryPolicy::default());
        }
        // The policy comes first, because the other keys take precedence.
        for (key, value) in policies {
            config.set(key, value)?;
        }
        let defaults = config.defaults().entries();
        for key in reset {
            let default = defaults.iter().find(|(name, _)| *name == key);
            config.set(key, default.map_or("", |(_, value)| value))?;
        }
        for (key, value) in set {
            config.set(key, value)?;
        }
        if names_attempts && !names_delays {
            config.fit_retry_delays(self.max_attempts);
        }
        if !config.retry_delays.is_empty() {
            config.max_attempts = config.attempts_max();
        } else if !self.retry_delays.is_empty() && !names_attempts {
            config.max_attempts = Self::default().max_attempts;
        }
        config.checked()
    }

    /// Gives fixed pauses the number that `max_attempts` needs. Missing ones are those of the policy, or repeat the last one.
    fn fit_retry_delays(&mut self, attempts_before: u32) {
        let of_policy = self.retry_policy.retry_delays();
        // A single attempt has left no pause of the policy.
        let is_fixed = !self.retry_delays.is_empty() || attempts_before == 1;
        if is_fixed && of_policy.starts_with(&self.retry_delays) {
            self.retry_delays = of_policy;
        }
        if let Some(&last) = self.retry_delays.last() {
            let count = self.max_attempts.saturating_sub(1);
            self.retry_delays.resize(count as usize, last);
        }
    }

    fn checked(self) -> Result<Self, SubscriptionConfigError> {
        let config = self;
        if config.endpoint.is_empty() {
            return Err(SubscriptionConfigError::NoEndpoint);
        }
        if config.oauth_token_url.is_some() {
            if config.oauth_client_secret.is_none() {
                return Err(SubscriptionConfigError::NoClientSecret);
            }
            if config.bearer_token.is_some() {
                return Err(SubscriptionConfigError::TwoTokens);
            }
        }
        if config.tls_certificate.is_some() != config.tls_key.is_some() {
            return Err(SubscriptionConfigError::HalfCertificate);
        }
        if config.backoff_min > config.backoff_max {
            return Err(SubscriptionConfigError::Backoff {
                min_ms: config.backoff_min.as_millis(),
                max_ms: config.backoff_max.as_millis(),
            });
        }
        Ok(config)
    }

    /// The defaults of all keys with the retry policy of this configuration.
    fn defaults(&self) -> Self {
        let mut defaults = Self::default();
        defaults.set_retry_policy(self.retry_policy);
        defaults
    }

    fn set_retry_policy(&mut self, policy: RetryPolicy) {
        let defaults = Self::default();
        self.max_attempts = defaults.max_attempts;
        self.backoff_min = defaults.backoff_min;
        self.backoff_max = defaults.backoff_max;
        self.retry_delays = policy.retry_delays();
        self.retry_policy = policy;
    }

    /// The keys whose values are not the default, with their values. [`parse`](Self::parse) returns the same
    /// configuration for them.
    pub fn changed_entries(&self) -> Vec<(&'static str, String)> {
        let mut defaults = self.defaults();
        defaults.retry_policy = RetryPolicy::default();
        if !self.retry_delays.is_empty() {
            // It follows from the pauses.
            defaults.max_attempts = self.max_attempts;
        }
        let pairs = self.entries().into_iter().zip(defaults.entries());
        let changed = pairs.filter(|(entry, default)| entry != default);
        changed.map(|(entry, _)| entry).collect()
    }

    /// Sets one key from its text. [`RetryPolicy`] also sets the keys for retries.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), SubscriptionConfigError> {
        let Some(row) = TABLE.iter().find(|row| row.name == key) else {
            let key = key.to_owned();
            return Err(SubscriptionConfigError::UnknownKey { key });
        };
        let (key, expected) = (row.name, row.expected);
        (row.set)(self, value).ok_or_else(|| {
            if row.is_secret {
                return SubscriptionConfigError::Secret { key, expected };
            }
            SubscriptionConfigError::Value {
                key,
                value: flotilla_encoding::without_credentials(value),
                expected,
            }
        })?;
        if key == RETRY_POLICY {
            self.set_retry_policy(self.retry_policy);
        }
        Ok(())
    }

    /// Every key with its value as `set` reads it, in the order of `KEYS`.
    pub fn entries(&self) -> [(&'static str, String); 24] {
        std::array::from_fn(|index| (TABLE[index].name, (TABLE[index].print)(self)))
    }

    /// The secrets and references, with their keys.
    pub fn secrets_mut(&mut self) -> Vec<(&'static str, &mut SubscriptionSecret)> {
        let signing = self.signing_secrets.iter_mut();
        let single = [
            ("bearer_token", &mut self.bearer_token),
            ("oauth_client_secret", &mut self.oauth_client_secret),
            ("tls_ca", &mut self.tls_ca),
            ("tls_certificate", &mut self.tls_certificate),
            ("tls_key", &mut self.tls_key),
        ];
        let single = single.into_iter();
        single
            .filter_map(|(key, secret)| Some((key, secret.as_mut()?)))
            .chain(signing.map(|secret| ("signing_secrets", secret)))
            .collect()
    }

    /// Whether the value of this key can be a secret.
    pub fn is_secret(key: &str) -> bool {
        TABLE.iter().any(|row| row.is_secret && row.name == key)
    }

    /// Attempts after which a message goes to the dead-letter topic.
    pub fn attempts_max(&self) -> u32 {
        if self.retry_delays.is_empty() {
            self.max_attempts
        } else {
            u32::try_from(self.retry_delays.len() + 1).unwrap_or(u32::MAX)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENDPOINT_ONLY: (&str, &str) = ("endpoint", "http://127.0.0.1:9900/hook");

    #[test]
    fn entries_round_trip() {
        let changed = [
            ENDPOINT_ONLY,
            ("attempt_timeout_ms", "5000"),
            ("backoff_min_ms", "50"),
            ("backoff_max_ms", "200"),
            ("bearer_token", "env:FLOTILLA_SECRET_HOOK"),
            ("filter", "headers.region == 'eu'"),
            ("format", "cloudevents"),
            ("max_attempts", "4"),
            ("max_per_second", "100"),
            ("max_redrives", "3"),
            ("ordering", "key"),
            ("pause_after_ms", "off"),
            ("paused", "true"),
            ("retry_delays_ms", "0,5000,300000"),
            (
                "signing_secrets",
                "file:/etc/flotilla/new,env:FLOTILLA_SECRET_OLD,whsec_c2VjcmV0",
            ),
            ("tls_certificate", "file:client.pem"),
            ("tls_key", "file:client.pem"),
        ];
        let config = SubscriptionConfig::parse(changed).unwrap();
        assert_eq!(config.attempts_max(), 4, "three delays");
        let entries = config.entries();
        let again = entries.iter().map(|(key, value)| (*key, value.as_str()));
        assert_eq!(SubscriptionConfig::parse(again), Ok(config));
        assert_eq!(entries.map(|(key, _)| key), SubscriptionConfig::KEYS);
    }

    #[test]
    fn a_retry_policy_sets_the_keys_that_are_not_given() {
        let given = [
            ENDPOINT_ONLY,
            ("backoff_max_ms", "60000"),
            ("retry_policy", "standard-webhooks"),
        ];
        let config = SubscriptionConfig::parse(given).unwrap();
        assert_eq!(config.attempts_max(), 10);
        let total: Duration = config.retry_delays.iter().sum();
        assert_eq!(total.as_secs(), 75 * 3_600 + 35 * 60 + 5);
        assert_eq!(config.backoff_max, Duration::from_secs(60));
        let changed = config.changed_entries();
        let keys: Vec<_> = changed.iter().map(|(key, _)| *key).collect();
        assert_eq!(keys, ["backoff_max_ms", "endpoint", "retry_policy"]);
        let again = changed.iter().map(|(key, value)| (*key, value.as_str()));
        assert_eq!(SubscriptionConfig::parse(again), Ok(config.clone()));

        let fewer = config.changed([("retry_delays_ms", "5000")], []).unwrap();
        assert_eq!(fewer.attempts_max(), 2);
        let reset = fewer.changed([], ["retry_delays_ms"]).unwrap();
        assert_eq!(reset, config, "the default of the policy");
        let random = config.changed([("retry_delays_ms", "off")], []).unwrap();
        assert_eq!(random.changed_entries().len(), 4);
        let default = random.changed([], ["retry_policy"]).unwrap();
        assert_eq!(SubscriptionConfig::parse([ENDPOINT_ONLY]), Ok(default));
    }

    #[test]
    fn max_attempts_and_fixed_delays_agree() {
        let policy = [ENDPOINT_ONLY, ("retry_policy", "standard-webhooks")];
        let mut config = SubscriptionConfig::parse(policy).unwrap();
        for (attempts, last_s) in [(1, None), (3, Some(300)), (12, Some(86_400)), (2, Some(5))] {
            let text = attempts.to_string();
            config = config.changed([("max_attempts", &*text)], []).unwrap();
            let last = config.retry_delays.last().map(Duration::as_secs);
            assert_eq!((config.attempts_max(), last), (attempts, last_s));
            for entries in [config.entries().to_vec(), config.changed_entries()] {
                let again = entries.iter().map(|(key, value)| (*key, value.as_str()));
                assert_eq!(SubscriptionConfig::parse(again).as_ref(), Ok(&config));
            }
        }
        let stored = [("max_attempts", "1"), ("retry_delays_ms", "5,5")];
        assert_eq!(config.changed(stored, []).unwrap().max_attempts, 3);
        let random = config.changed([("retry_delays_ms", "off")], []).unwrap();
        assert_eq!(random.attempts_max(), 10);
    }

    #[test]
    fn secrets_mut_returns_every_secret_key() {
        let keys = SubscriptionConfig::KEYS.into_iter();
        let keys: Vec<_> = keys
            .filter(|key| SubscriptionConfig::is_secret(key))
            .collect();
        let mut config = SubscriptionConfig::default();
        for key in &keys {
            config.set(key, "file:secret").unwrap();
        }
        let secrets = config.secrets_mut().into_iter();
        let mut found: Vec<_> = secrets.map(|(key, _)| key).collect();
        found.sort_unstable();
        assert_eq!(found, keys);
    }

    #[test]
    fn invalid_values_are_refused() {
        for (key, value) in [
            ("endpoint", "127.0.0.1:9900/hook"),
            ("endpoint", "ftp://example.com/"),
            ("endpoint", "https://user:c2VjcmV0@example.com/"),
            ("endpoint", "https:///path"),
            ("endpoint", "https://example.com/\r\nX: y"),
            ("max_attempts", "0"),
            ("max_attempts", "1001"),
            ("backoff_min_ms", "5s"),
            ("ordering", "strict"),
            ("retry_policy", "linear"),
            ("signing_secrets", "vault:c2VjcmV0"),
            ("tls_key", "client-key.pem"),
            ("tls_key", "file:client-key.pem"),
            ("retries", "3"),
        ] {
            let refused = SubscriptionConfig::parse([ENDPOINT_ONLY, (key, value)]);
            let message = refused.unwrap_err().to_string();
            assert!(!message.contains("c2VjcmV0"), "{message}");
        }
        let missing = SubscriptionConfig::parse([("max_attempts", "3")]);
        assert_eq!(missing, Err(SubscriptionConfigError::NoEndpoint));
        let reversed = [ENDPOINT_ONLY, ("backoff_max_ms", "999")];
        let refused = SubscriptionConfig::parse(reversed).unwrap_err();
        assert!(refused.to_string().contains("backoff_min_ms is 1000"));
    }
}
