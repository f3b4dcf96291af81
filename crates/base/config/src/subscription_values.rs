//! Parses and prints the values of subscription configuration keys. A parser returns `None` if a value is invalid.

use std::time::Duration;

use flotilla_types::GroupId;
use flotilla_types::limits::FILTER_BYTES_MAX;

use crate::key_table::Syntax;
use crate::limits::{
    DELIVERY_ATTEMPTS_MAX, DELIVERY_TIMEOUT_MS_MAX, ENDPOINT_BYTES_MAX, FIXED_HEADERS_MAX,
    PAUSE_AFTER_MS_MAX, RETRY_DELAY_MS_MAX, SECRETS_PER_SUBSCRIPTION_MAX,
    SUBSCRIPTION_IN_FLIGHT_MAX,
};
use crate::{
    Decoding, DeliveryMode, DeliveryOrder, FilterErrorPolicy, FixedHeader, MessageFormat,
    RetryPolicy, SubscriptionSecret,
};

const OFF: &str = "off";

pub(crate) const ATTEMPT_COUNT: Syntax<u32> = Syntax::new(
    "a number from 1 to 1000",
    |text| number(text, DELIVERY_ATTEMPTS_MAX),
    u32::to_string,
);

pub(crate) const ATTEMPT_TIMEOUT: Syntax<Duration> = Syntax::new(
    "milliseconds from 1 to 600000",
    |text| millis(text, DELIVERY_TIMEOUT_MS_MAX),
    print_millis,
);

pub(crate) const BACKOFF: Syntax<Duration> = Syntax::new(
    "milliseconds from 1 to 604800000",
    |text| millis(text, RETRY_DELAY_MS_MAX),
    print_millis,
);

pub(crate) const DECODING: Syntax<Decoding> =
    Syntax::new("none, filter or body", Decoding::parse, |decoding| {
        decoding.as_str().to_owned()
    });

pub(crate) const FILTER_ERROR_POLICY: Syntax<FilterErrorPolicy> =
    Syntax::new("skip or dead-letter", FilterErrorPolicy::parse, |policy| {
        policy.as_str().to_owned()
    });

pub(crate) const DELIVERY_MODE: Syntax<DeliveryMode> =
    Syntax::new("push or pull", DeliveryMode::parse, |mode| {
        mode.as_str().to_owned()
    });

pub(crate) const FILTER_OR_OFF: Syntax<Option<String>> = Syntax::new(
    "an expression with up to 2000 bytes, or off",
    |text| optional(text.trim(), expression),
    print_optional,
);

pub(crate) const FORMAT: Syntax<MessageFormat> =
    Syntax::new("plain or cloudevents", MessageFormat::parse, |format| {
        format.as_str().to_owned()
    });

pub(crate) const GROUP_OR_OFF: Syntax<Option<GroupId>> = Syntax::new(
    "the id of a group, of letters, digits, dots, underscores and hyphens, or off",
    |text| optional(text, |text| GroupId::parse(text).ok()),
    print_optional,
);

pub(crate) const HEADERS: Syntax<Vec<FixedHeader>> = Syntax::new(
    "up to 16 of NAME=SECRET with commas between, such as X-Api-Key=file:api-key, or off; a name occurs once, and is not \
     one that the node sets, such as Host, Content-Type or X-KB-*",
    headers,
    |headers| print_list(headers, FixedHeader::to_string),
)
.secret();

pub(crate) const IN_FLIGHT_COUNT: Syntax<u32> = Syntax::new(
    "a number from 1 to 1024",
    |text| number(text, SUBSCRIPTION_IN_FLIGHT_MAX),
    u32::to_string,
);

pub(crate) const LEASE_COUNT_OR_OFF: Syntax<Option<u32>> = Syntax::new(
    "a number from 1 to 16384, or off",
    |text| optional(text, |text| number(text, 16_384)),
    print_optional,
);

pub(crate) const ORDERING: Syntax<DeliveryOrder> =
    Syntax::new("none, key or partition", DeliveryOrder::parse, |order| {
        order.as_str().to_owned()
    });

pub(crate) const OUTAGE_COUNT_OR_OFF: Syntax<Option<u32>> = Syntax::new(
    "a number from 2 to 1000, or off",
    |text| optional(text, |text| number(text, 1_000).filter(|count| *count > 1)),
    print_optional,
);

pub(crate) const PAUSE_AFTER_OR_OFF: Syntax<Option<Duration>> = Syntax::new(
    "milliseconds from 1 to 2592000000, or off",
    |text| optional(text, |text| millis(text, PAUSE_AFTER_MS_MAX)),
    |time| print_optional(&time.as_ref().map(print_millis)),
);

/// Certificates or a key.
pub(crate) const PEM_OR_OFF: Syntax<Option<SubscriptionSecret>> = Syntax::new(
    "file:NAME, env:FLOTILLA_SECRET_NAME, text in PEM format, or off",
    |text| optional(text, SubscriptionSecret::parse_pem),
    print_optional,
)
.secret();

pub(crate) const PHRASE_OR_OFF: Syntax<Option<SubscriptionSecret>> = Syntax::new(
    "file:NAME, env:FLOTILLA_SECRET_NAME, a secret without commas and colons, or off",
    |text| optional(text, SubscriptionSecret::parse_phrase),
    print_optional,
)
.secret();

pub(crate) const POLICY: Syntax<RetryPolicy> = Syntax::new(
    "kbroker or standard-webhooks",
    RetryPolicy::parse,
    |policy| policy.as_str().to_owned(),
);

pub(crate) const RATE_OR_OFF: Syntax<Option<u32>> = Syntax::new(
    "a number from 1, or off",
    |text| optional(text, |text| number(text, u32::MAX)),
    print_optional,
);

pub(crate) const RETRY_DELAYS: Syntax<Vec<Duration>> = Syntax::new(
    "up to 999 numbers of milliseconds up to 604800000 with commas between, or off",
    |text| list(text, DELIVERY_ATTEMPTS_MAX as usize - 1, delay),
    |delays| print_list(delays, print_millis),
);

pub(crate) const SECRET_OR_OFF: Syntax<Option<SubscriptionSecret>> = Syntax::new(
    "file:NAME, env:FLOTILLA_SECRET_NAME, a secret without spaces, commas and colons, or off",
    |text| optional(text, SubscriptionSecret::parse),
    print_optional,
)
.secret();

pub(crate) const SECRETS: Syntax<Vec<SubscriptionSecret>> = Syntax::new("up to 4 of file:NAME, env:FLOTILLA_SECRET_NAME or secrets such as whsec_..., with commas between, or off", |text| list(text, SECRETS_PER_SUBSCRIPTION_MAX, SubscriptionSecret::parse), |secrets| print_list(secrets, SubscriptionSecret::to_string)).secret();

pub(crate) const URL: Syntax<String> = Syntax::new(
    "a URL that begins with http:// or https://, without a user name, of up to 2048 bytes; basic_user and \
     basic_password set a login",
    url,
    String::clone,
);

pub(crate) const URL_OR_OFF: Syntax<Option<String>> = Syntax::new(
    "a URL that begins with http:// or https://, without a user name, of up to 2048 bytes, or off",
    |text| optional(text, url),
    print_optional,
);

pub(crate) const USER_OR_OFF: Syntax<Option<String>> = Syntax::new(
    "up to 255 printable characters without a colon, or off",
    |text| optional(text, |text| words(text).filter(|user| !user.contains(':'))),
    print_optional,
);

pub(crate) const WORDS: Syntax<String> =
    Syntax::new("up to 255 printable characters", words, String::clone);

pub(crate) const WORDS_OR_OFF: Syntax<Option<String>> = Syntax::new(
    "up to 255 printable characters, or off",
    |text| optional(text, words),
    print_optional,
);

fn number(text: &str, max: u32) -> Option<u32> {
    let number = text.parse().ok()?;
    (1..=max).contains(&number).then_some(number)
}

fn millis(text: &str, max: u32) -> Option<Duration> {
    number(text, max).map(|millis| Duration::from_millis(millis.into()))
}

/// A fixed delay, which may be 0.
fn delay(text: &str) -> Option<Duration> {
    if text == "0" {
        Some(Duration::ZERO)
    } else {
        millis(text, RETRY_DELAY_MS_MAX)
    }
}

fn optional<T>(text: &str, parse: impl FnOnce(&str) -> Option<T>) -> Option<Option<T>> {
    if text == OFF {
        Some(None)
    } else {
        parse(text).map(Some)
    }
}

/// Up to `max` items with commas between. `off` is the empty list.
fn list<T>(text: &str, max: usize, parse: impl Fn(&str) -> Option<T>) -> Option<Vec<T>> {
    if text == OFF {
        return Some(Vec::new());
    }
    let items = text.split(',').map(|item| parse(item.trim()));
    let items: Option<Vec<_>> = items.collect();
    items.filter(|items| items.len() <= max)
}

/// Sorted, so that each `********` keeps its stored secret in whatever order the headers are written.
fn headers(text: &str) -> Option<Vec<FixedHeader>> {
    let mut headers = list(text, FIXED_HEADERS_MAX, FixedHeader::parse)?;
    headers.sort_by_key(|header| header.name.to_ascii_lowercase());
    let is_repeated = |pair: &[FixedHeader]| pair[0].name.eq_ignore_ascii_case(&pair[1].name);
    (!headers.windows(2).any(is_repeated)).then_some(headers)
}

fn expression(text: &str) -> Option<String> {
    let is_fit = (1..=FILTER_BYTES_MAX).contains(&text.len());
    is_fit.then(|| text.to_owned())
}

fn words(text: &str) -> Option<String> {
    let text = text.trim();
    let is_fit = (1..=255).contains(&text.len()) && text.chars().all(|c| !c.is_control());
    is_fit.then(|| text.to_owned())
}

/// The host is checked only when it is resolved.
fn url(text: &str) -> Option<String> {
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

fn print_millis(duration: &Duration) -> String {
    duration.as_millis().to_string()
}

fn print_optional<T: ToString>(value: &Option<T>) -> String {
    value.as_ref().map_or_else(|| OFF.to_owned(), T::to_string)
}

fn print_list<T>(items: &[T], print: fn(&T) -> String) -> String {
    if items.is_empty() {
        return OFF.to_owned();
    }
    items.iter().map(print).collect::<Vec<_>>().join(",")
}
