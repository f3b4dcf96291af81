//! All keys of a subscription.
//!
//! [`SubscriptionConfig`] has those of the first release, whose nodes and clients refuse any other. The later keys are
//! therefore stored only if they differ from their defaults, and are sent in a field of their own.

use crate::key_table::Key;
use crate::{
    ClientAuthentication, DeliveryMode, DeliveryOptions, EndpointOptions, SubscriptionConfig,
    SubscriptionConfigError, SubscriptionSecret,
};

const ENDPOINT: &str = "endpoint";
const IN_FLIGHT: &str = "max_in_flight";
const OFF: &str = "off";
/// The endpoint in the [`SubscriptionConfig`] of a queue. Clients of earlier releases cannot list a subscription without one.
const QUEUE_ENDPOINT: &str = "http://queue.invalid/";
/// The keys that have an effect in a queue.
const QUEUE_KEYS: [&str; 17] = [
    "attempt_timeout_ms",
    "backoff_max_ms",
    "backoff_min_ms",
    DeliveryOptions::DECODE_KEY,
    DeliveryOptions::MODE_KEY,
    "filter",
    "max_attempts",
    IN_FLIGHT,
    "max_per_second",
    "max_redrives",
    DeliveryOptions::ON_FILTER_ERROR_KEY,
    "ordering",
    "paused",
    "retry_delays_ms",
    "retry_policy",
    DeliveryOptions::SAVE_EXPIRING_UNUSED_KEY,
    DeliveryOptions::SHARE_GROUP_KEY,
];

/// The whole configuration of one subscription, apart from its topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SubscriptionSettings {
    pub config: SubscriptionConfig,
    pub endpoint: EndpointOptions,
    pub delivery: DeliveryOptions,
}

/// Why the configuration of a subscription is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubscriptionSettingsError {
    #[error(transparent)]
    Config(#[from] SubscriptionConfigError),
    #[error(
        "{key:?} is not a subscription configuration key: use one of {}",
        SubscriptionSettings::keys().join(", ")
    )]
    UnknownKey { key: String },
    #[error("{key} has no effect without {needed}: set {needed}, or reset {key}")]
    Incomplete {
        key: &'static str,
        needed: &'static str,
    },
    #[error("{key} has no effect in a queue (delivery=pull): leave it out, or reset it")]
    NotForQueue { key: &'static str },
    #[error("both {first} and {second} set the header Authorization: remove one of them")]
    TwoLogins {
        first: &'static str,
        second: &'static str,
    },
}

impl SubscriptionConfig {
    /// False for a queue.
    pub fn has_endpoint(&self) -> bool {
        self.endpoint != QUEUE_ENDPOINT
    }
}

impl SubscriptionSettings {
    /// All keys, sorted.
    pub fn keys() -> Vec<&'static str> {
        let mut keys: Vec<_> = later_keys().chain(SubscriptionConfig::KEYS).collect();
        keys.retain(|key| *key != DeliveryOptions::STORED_IN_FLIGHT_KEY);
        keys.sort_unstable();
        keys
    }

    /// Whether the first release lacks this key.
    pub fn is_later(key: &str) -> bool {
        later_keys().any(|later| later == key)
    }

    /// Whether the value of this key can be a secret.
    pub fn is_secret(key: &str) -> bool {
        let mut later = EndpointOptions::TABLE.iter();
        SubscriptionConfig::is_secret(key) || later.any(|row| row.is_secret && row.name == key)
    }

    /// Reads a whole configuration. Keys that are missing have their defaults.
    pub fn parse<'a>(
        entries: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, SubscriptionSettingsError> {
        Self::default().changed(entries, [])
    }

    /// Reads what a cluster stores: the entries of [`config`](Self::config), and the
    /// [changed later ones](Self::changed_later_entries).
    pub fn parse_stored<'a>(
        entries: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, SubscriptionSettingsError> {
        let mut entries: Vec<_> = entries.into_iter().collect();
        if entries.contains(&(DeliveryOptions::MODE_KEY, DeliveryMode::Pull.as_str())) {
            entries.retain(|(key, _)| *key != IN_FLIGHT);
        }
        Self::parse(entries)
    }

    /// Resets some keys to their defaults and sets others. The result is a valid configuration.
    pub fn changed<'a>(
        &self,
        set: impl IntoIterator<Item = (&'a str, &'a str)>,
        reset: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, SubscriptionSettingsError> {
        let is_first = |key: &str| SubscriptionConfig::KEYS.contains(&key);
        let (mut set, later_set): (Vec<_>, Vec<_>) =
            set.into_iter().partition(|(key, _)| is_first(key));
        let (mut reset, later_reset): (Vec<_>, Vec<_>) =
            reset.into_iter().partition(|key| is_first(key));
        let mut settings = self.clone();
        for key in later_reset {
            let mut defaults = Self::default().later_entries().into_iter();
            let default = defaults.find(|(name, _)| *name == key);
            settings.set(key, &default.unwrap_or_default().1)?;
        }
        for (key, value) in later_set {
            settings.set(key, value)?;
        }
        // The limit is kept when the delivery changes.
        let mut in_flight = settings.take_in_flight();
        if reset.contains(&IN_FLIGHT) {
            in_flight = None;
        }
        if let Some((_, value)) = set.iter().rfind(|(key, _)| *key == IN_FLIGHT) {
            in_flight = Some((*value).to_owned());
        }
        set.retain(|(key, _)| *key != IN_FLIGHT);
        if settings.delivery.is_queue() {
            QUEUE_ENDPOINT.clone_into(&mut settings.config.endpoint);
            set.retain(|entry| *entry != (ENDPOINT, OFF));
            reset.retain(|key| *key != ENDPOINT);
        } else if self.delivery.is_queue() {
            settings.config.endpoint.clear();
            settings.delivery.saves_expiring_unused = true;
        }
        settings.config = settings.config.changed(set, reset)?;
        if let Some(value) = in_flight {
            settings.set(IN_FLIGHT, &value)?;
        }
        settings.check_queue_keys()?;
        settings.check_needed_keys()?;
        settings.check_logins()?;
        Ok(settings)
    }

    /// Sets one key from its text.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), SubscriptionSettingsError> {
        if key == IN_FLIGHT && self.delivery.is_queue() {
            return self.set(DeliveryOptions::STORED_IN_FLIGHT_KEY, value);
        }
        if let Some(row) = EndpointOptions::TABLE.iter().find(|row| row.name == key) {
            return Ok(set_row(row, &mut self.endpoint, value)?);
        }
        if let Some(row) = DeliveryOptions::TABLE.iter().find(|row| row.name == key) {
            return Ok(set_row(row, &mut self.delivery, value)?);
        }
        if !SubscriptionConfig::KEYS.contains(&key) {
            let key = key.to_owned();
            return Err(SubscriptionSettingsError::UnknownKey { key });
        }
        Ok(self.config.set(key, value)?)
    }

    /// Every key with its value as `set` reads it, sorted.
    pub fn entries(&self) -> Vec<(&'static str, String)> {
        let mut entries = self.merged(self.config.entries(), self.later_entries());
        for entry in entries
            .iter_mut()
            .filter(|entry| self.is_queue_endpoint(entry))
        {
            OFF.clone_into(&mut entry.1);
        }
        entries
    }

    /// Like [`entries`](Self::entries). A queue has only the keys that have an effect in it.
    pub fn effective_entries(&self) -> Vec<(&'static str, String)> {
        let mut entries = self.entries();
        if self.delivery.is_queue() {
            entries.retain(|(key, _)| QUEUE_KEYS.contains(key));
        }
        entries
    }

    /// The keys whose values are not the default, with their values. [`parse`](Self::parse) returns the same
    /// configuration for them.
    pub fn changed_entries(&self) -> Vec<(&'static str, String)> {
        let mut entries = self.merged(self.config.changed_entries(), self.changed_later_entries());
        entries.retain(|entry| !self.is_queue_endpoint(entry));
        entries
    }

    /// The keys that the first release lacks and whose values are not the default, with their values.
    pub fn changed_later_entries(&self) -> Vec<(&'static str, String)> {
        let defaults = Self::default().later_entries();
        let mut entries = self.later_entries();
        entries.retain(|entry| !defaults.contains(entry));
        entries
    }

    /// The secrets and references, with their keys.
    pub fn secrets_mut(&mut self) -> Vec<(&'static str, &mut SubscriptionSecret)> {
        let mut secrets = self.config.secrets_mut();
        let password = self.endpoint.basic_password.as_mut();
        secrets.extend(password.map(|password| ("basic_password", password)));
        let headers = self.endpoint.headers.iter_mut();
        secrets.extend(headers.map(|header| ("headers", &mut header.value)));
        secrets
    }

    fn later_entries(&self) -> Vec<(&'static str, String)> {
        let endpoint = EndpointOptions::TABLE.iter();
        let endpoint = endpoint.map(|row| (row.name, (row.print)(&self.endpoint)));
        let delivery = DeliveryOptions::TABLE.iter();
        let delivery = delivery.map(|row| (row.name, (row.print)(&self.delivery)));
        endpoint.chain(delivery).collect()
    }

    /// Sorted, and with the one `max_in_flight` that applies.
    fn merged(
        &self,
        first: impl IntoIterator<Item = (&'static str, String)>,
        later: Vec<(&'static str, String)>,
    ) -> Vec<(&'static str, String)> {
        let unused = if self.delivery.is_queue() {
            IN_FLIGHT
        } else {
            DeliveryOptions::STORED_IN_FLIGHT_KEY
        };
        let used = first
            .into_iter()
            .chain(later)
            .filter(|(key, _)| *key != unused);
        let mut entries: Vec<_> = used.map(|(key, value)| (public_key(key), value)).collect();
        entries.sort_unstable();
        entries
    }

    /// Resets `max_in_flight`, and returns its value unless that was the default.
    fn take_in_flight(&mut self) -> Option<String> {
        let default = SubscriptionConfig::default().max_in_flight;
        let of_endpoint = std::mem::replace(&mut self.config.max_in_flight, default);
        match self.delivery.max_in_flight.take() {
            Some(of_queue) => Some(of_queue.to_string()),
            None => (of_endpoint != default).then(|| of_endpoint.to_string()),
        }
    }

    fn is_queue_endpoint(&self, (key, value): &(&str, String)) -> bool {
        self.delivery.is_queue() && *key == ENDPOINT && value == QUEUE_ENDPOINT
    }

    fn check_queue_keys(&self) -> Result<(), SubscriptionSettingsError> {
        if self.delivery.is_queue() {
            let mut keys = self.changed_entries().into_iter().map(|(key, _)| key);
            return match keys.find(|key| !QUEUE_KEYS.contains(key)) {
                Some(key) => Err(SubscriptionSettingsError::NotForQueue { key }),
                None => Ok(()),
            };
        }
        let of_queues = [
            (
                DeliveryOptions::SHARE_GROUP_KEY,
                self.delivery.share_group.is_some(),
            ),
            (
                DeliveryOptions::SAVE_EXPIRING_UNUSED_KEY,
                !self.delivery.saves_expiring_unused,
            ),
        ];
        if let Some((key, _)) = of_queues.into_iter().find(|(_, is_set)| *is_set) {
            return Err(SubscriptionSettingsError::Incomplete {
                key,
                needed: "delivery=pull",
            });
        }
        Ok(())
    }

    fn check_needed_keys(&self) -> Result<(), SubscriptionSettingsError> {
        let options = &self.endpoint;
        let user = ("basic_user", options.basic_user.is_some());
        let password = ("basic_password", options.basic_password.is_some());
        let issuer = ("oauth_token_url", self.config.oauth_token_url.is_some());
        let is_posted = options.oauth_client_auth != ClientAuthentication::Basic;
        for ((key, is_set), (needed, is_present)) in [
            (user, password),
            (password, user),
            (("oauth_audience", options.oauth_audience.is_some()), issuer),
            (("oauth_resource", options.oauth_resource.is_some()), issuer),
            (("oauth_client_auth", is_posted), issuer),
        ] {
            if is_set && !is_present {
                return Err(SubscriptionSettingsError::Incomplete { key, needed });
            }
        }
        Ok(())
    }

    fn check_logins(&self) -> Result<(), SubscriptionSettingsError> {
        let mut headers = self.endpoint.headers.iter();
        let is_fixed = headers.any(|header| header.name.eq_ignore_ascii_case("authorization"));
        let logins = [
            ("basic_user", self.endpoint.basic_user.is_some()),
            ("bearer_token", self.config.bearer_token.is_some()),
            ("headers", is_fixed),
            ("oauth_token_url", self.config.oauth_token_url.is_some()),
        ];
        let mut logins = logins.into_iter().filter(|(_, is_set)| *is_set);
        match (logins.next(), logins.next()) {
            (Some((first, _)), Some((second, _))) => {
                Err(SubscriptionSettingsError::TwoLogins { first, second })
            }
            _ => Ok(()),
        }
    }
}

fn later_keys() -> impl Iterator<Item = &'static str> {
    let endpoint = EndpointOptions::TABLE.iter().map(|row| row.name);
    endpoint.chain(DeliveryOptions::TABLE.iter().map(|row| row.name))
}

fn set_row<C>(row: &Key<C>, options: &mut C, value: &str) -> Result<(), SubscriptionConfigError> {
    let key = public_key(row.name);
    let expected = row.expected;
    (row.set)(options, value).ok_or_else(|| match row.is_secret {
        true => SubscriptionConfigError::Secret { key, expected },
        false => SubscriptionConfigError::Value {
            key,
            value: flotilla_encoding::without_credentials(value),
            expected,
        },
    })
}

/// The name by which users know a stored key.
fn public_key(stored: &'static str) -> &'static str {
    if stored == DeliveryOptions::STORED_IN_FLIGHT_KEY {
        IN_FLIGHT
    } else {
        stored
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_needs_no_endpoint_and_stays_readable_for_earlier_clients() {
        let queue = SubscriptionSettings::parse([("delivery", "pull")]).unwrap();
        assert_eq!(queue.changed_entries(), [("delivery", "pull".to_owned())]);
        let entries = queue.entries();
        let entries = entries.iter().map(|(key, value)| (*key, value.as_str()));
        assert_eq!(SubscriptionSettings::parse(entries).unwrap(), queue);
        let earlier = queue.config.entries();
        let earlier = earlier.iter().map(|(key, value)| (*key, value.as_str()));
        assert!(SubscriptionConfig::parse(earlier).is_ok());
    }

    #[test]
    fn change_of_delivery_drops_the_endpoint_and_refuses_keys_without_effect() {
        let push =
            SubscriptionSettings::parse([("endpoint", "http://a/"), ("format", "cloudevents")])
                .unwrap();
        assert_eq!(
            push.changed([("delivery", "pull")], []),
            Err(SubscriptionSettingsError::NotForQueue { key: "format" })
        );
        let queue = push.changed([("delivery", "pull")], ["format"]).unwrap();
        assert_eq!(
            queue.changed([("endpoint", "http://a/")], []),
            Err(SubscriptionSettingsError::NotForQueue { key: "endpoint" })
        );
        assert_eq!(
            queue.changed([], ["delivery"]),
            Err(SubscriptionConfigError::NoEndpoint.into())
        );
        assert!(push.changed([("share_group", "workers")], []).is_err());
    }

    #[test]
    fn only_an_explicit_max_in_flight_limits_a_queue() {
        let unlimited = SubscriptionSettings::parse([("delivery", "pull")]).unwrap();
        for (value, limit) in [("off", None), ("64", Some(64)), ("16384", Some(16_384))] {
            let queue = unlimited.changed([(IN_FLIGHT, value)], []).unwrap();
            assert_eq!(queue.delivery.max_in_flight, limit);
            assert!(
                queue
                    .effective_entries()
                    .contains(&(IN_FLIGHT, value.to_owned()))
            );
            assert_eq!(queue.changed([], [IN_FLIGHT]).unwrap(), unlimited);

            let mut stored = queue.changed_later_entries();
            stored.extend(queue.config.entries());
            assert!(stored.contains(&(IN_FLIGHT, "64".to_owned())));
            let stored = stored.iter().map(|(key, value)| (*key, value.as_str()));
            assert_eq!(SubscriptionSettings::parse_stored(stored).unwrap(), queue);
        }
        let refused = unlimited.changed([(IN_FLIGHT, "0")], []).unwrap_err();
        assert!(
            refused.to_string().contains("of max_in_flight"),
            "{refused}"
        );
    }

    #[test]
    fn max_in_flight_is_kept_when_the_delivery_changes() {
        let push = parse(&[(IN_FLIGHT, "5")]).unwrap();
        let queue = push.changed([("delivery", "pull")], []).unwrap();
        assert_eq!(queue.delivery.max_in_flight, Some(5));
        let endpoint = [(ENDPOINT, push.config.endpoint.as_str())];
        assert_eq!(queue.changed(endpoint, ["delivery"]).unwrap(), push);
    }

    fn parse(given: &[(&str, &str)]) -> Result<SubscriptionSettings, SubscriptionSettingsError> {
        let endpoint = [("endpoint", "https://example.com/hook")];
        SubscriptionSettings::parse(endpoint.into_iter().chain(given.iter().copied()))
    }

    #[test]
    fn later_keys_round_trip_and_are_stored_only_if_changed() {
        assert_eq!(parse(&[]).unwrap().changed_later_entries(), []);
        let mut settings = parse(&[
            ("basic_user", "shop"),
            ("basic_password", "two words"),
            ("headers", "X-Tenant: acme, X-Api-Key=file:key"),
            ("outage_after", "off"),
        ])
        .unwrap();
        let entries = settings.entries();
        assert!(entries.contains(&("headers", "X-Api-Key=file:key,X-Tenant=acme".to_owned())));
        let again = entries.iter().map(|(key, value)| (*key, value.as_str()));
        assert_eq!(SubscriptionSettings::parse(again), Ok(settings.clone()));
        assert_eq!(settings.secrets_mut().len(), 3);
        let later = settings.changed_later_entries();
        let reset = settings.changed([], later.iter().map(|(key, _)| *key));
        assert_eq!(reset, parse(&[]));
    }

    #[test]
    fn contradictions_and_reserved_headers_are_refused() {
        let cases: [(&[(&str, &str)], &str); 9] = [
            (&[("basic_user", "shop")], "set basic_password"),
            (&[("basic_password", "hidden")], "set basic_user"),
            (&[("oauth_resource", "https://a/")], "set oauth_token_url"),
            (
                &[("headers", "authorization=hidden"), ("bearer_token", "a")],
                "both bearer_token and headers",
            ),
            (&[("headers", "Host=hidden")], "NAME=SECRET"),
            (&[("headers", "X-KB-Key=hidden")], "NAME=SECRET"),
            (&[("headers", "A=hidden,a=hidden")], "NAME=SECRET"),
            (&[("headers", "file:hidden")], "NAME=SECRET"),
            (&[("header", "hidden")], "header_encoding, headers"),
        ];
        for (given, expected) in cases {
            let message = parse(given).unwrap_err().to_string();
            assert!(message.contains(expected), "{message}");
            assert!(!message.contains("hidden"), "{message}");
        }
    }
}
