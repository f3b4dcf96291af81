//! Reads the values of subscription configuration keys. `None` means that a value is invalid.

use std::time::Duration;

use crate::limits::{ENDPOINT_BYTES_MAX, RETRY_DELAY_MS_MAX};
use crate::{SubscriptionConfigError, SubscriptionSecret};

pub(crate) const OFF: &str = "off";

pub(crate) fn number(text: &str, max: u32) -> Option<u32> {
    let number = text.parse().ok()?;
    (1..=max).contains(&number).then_some(number)
}

pub(crate) fn millis(text: &str, max: u32) -> Option<Duration> {
    number(text, max).map(|millis| Duration::from_millis(millis.into()))
}

/// A fixed delay, which may be 0.
pub(crate) fn delay(text: &str) -> Option<Duration> {
    if text == "0" {
        Some(Duration::ZERO)
    } else {
        millis(text, RETRY_DELAY_MS_MAX)
    }
}

pub(crate) fn or_off<T: Default>(text: &str, read: impl FnOnce(&str) -> Option<T>) -> Option<T> {
    if text == OFF {
        Some(T::default())
    } else {
        read(text)
    }
}

pub(crate) fn list<T>(text: &str, max: usize, read: impl Fn(&str) -> Option<T>) -> Option<Vec<T>> {
    let items = text.split(',').map(|item| read(item.trim()));
    let items: Option<Vec<_>> = items.collect();
    items.filter(|items| items.len() <= max)
}

pub(crate) fn secret(
    key: &'static str,
    text: &str,
) -> Result<Option<SubscriptionSecret>, SubscriptionConfigError> {
    let secret = or_off(text, |text| SubscriptionSecret::parse(text).map(Some));
    let expected =
        "file:NAME, env:FLOTILLA_SECRET_NAME, a secret without spaces, commas and colons, or off";
    secret.ok_or(SubscriptionConfigError::Secret { key, expected })
}

/// Certificates or a key.
pub(crate) fn pem(
    key: &'static str,
    text: &str,
) -> Result<Option<SubscriptionSecret>, SubscriptionConfigError> {
    let secret = or_off(text, |text| SubscriptionSecret::parse_pem(text).map(Some));
    let expected = "file:NAME, env:FLOTILLA_SECRET_NAME, text in PEM format, or off";
    secret.ok_or(SubscriptionConfigError::Secret { key, expected })
}

pub(crate) fn words(text: &str) -> Option<String> {
    let text = text.trim();
    let is_fit = (1..=255).contains(&text.len()) && text.chars().all(|c| !c.is_control());
    is_fit.then(|| text.to_owned())
}

/// What is wrong with the host shows when it is resolved.
pub(crate) fn endpoint(text: &str) -> Option<String> {
    let text = text.trim();
    let (scheme, rest) = text.split_once("://")?;
    let is_http = scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https");
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let is_plain = text.chars().all(|c| !c.is_whitespace() && !c.is_control());
    let is_fit = is_http
        && is_plain
        && !authority.is_empty()
        && !authority.contains('@')
        && text.len() <= ENDPOINT_BYTES_MAX;
    is_fit.then(|| text.to_owned())
}
