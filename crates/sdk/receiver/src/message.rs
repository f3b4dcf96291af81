//! The message in a request.

use std::fmt::Display;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::body::Bytes;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use chrono::DateTime;
use percent_encoding::percent_decode;
use serde::de::DeserializeOwned;

use crate::{Refusal, signature};

/// The prefix of headers that the broker sets.
const PREFIX: &str = "x-kb-";
/// Headers that belong to the request and not to the record. The token of the sender is among them, so that it does not
/// appear in logs.
const REQUEST_HEADERS: [&str; 14] = [
    "accept",
    "accept-encoding",
    "authorization",
    "connection",
    "content-length",
    "expect",
    "forwarded",
    "host",
    "proxy-authorization",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "user-agent",
];
const PROXY_PREFIX: &str = "x-forwarded-";

/// One delivery of a message. As an extractor, it needs a [`Receiver`](crate::Receiver) around the handler.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The message id of the publisher, or else one that begins with `TOPIC/PARTITION/OFFSET`. It is the same in every attempt.
    pub id: String,
    pub topic: String,
    pub partition: u32,
    pub offset: u64,
    /// The key of the record, if it has one.
    pub key: Option<Bytes>,
    /// Number of the attempt, from 1.
    pub attempt: u32,
    /// The timestamp of the record.
    pub published_at: SystemTime,
    /// Whether this is the message of `flotilla subscription test`, which no publisher has sent.
    pub is_test: bool,
    /// The headers of the record, such as `content-type` and `traceparent`. Values with control characters are percent-encoded.
    pub headers: HeaderMap,
    /// The value of the record, byte for byte.
    pub body: Bytes,
}

impl Message {
    /// Parses the body as JSON.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        serde_json::from_slice(&self.body)
    }

    /// Reads the headers that the broker sets. The error names the first one that is missing or invalid.
    pub(crate) fn read(headers: &HeaderMap, body: Bytes) -> Result<Self, Refusal> {
        let text = |name: &'static str| {
            let value = headers.get(name).and_then(|value| value.to_str().ok());
            value.ok_or_else(|| invalid(name, "missing or not ASCII"))
        };
        let published_at = text("x-kb-publishtime")?;
        let published_at = DateTime::parse_from_rfc3339(published_at);
        let published_at = published_at.map_err(|error| invalid("x-kb-publishtime", error))?;
        let id = decoded(headers, "x-kb-messageid");
        let id = id.ok_or_else(|| invalid("x-kb-messageid", "missing"))?;
        Ok(Self {
            id: String::from_utf8_lossy(&id).into_owned(),
            topic: text("x-kb-topic")?.to_owned(),
            partition: number("x-kb-partition", text("x-kb-partition")?)?,
            offset: number("x-kb-offset", text("x-kb-offset")?)?,
            key: decoded(headers, "x-kb-key"),
            attempt: number("x-kb-attempt", text("x-kb-attempt")?)?,
            published_at: system_time(published_at.timestamp_millis()),
            is_test: headers
                .get("x-kb-test")
                .is_some_and(|value| value == "true"),
            headers: record_headers(headers),
            body,
        })
    }
}

impl<S: Sync> FromRequestParts<S> for Message {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refusal> {
        let message = parts.extensions.get::<Self>().cloned();
        message.ok_or_else(|| {
            Refusal::retry("the route has no receiver: add `.layer(receiver)` to its router")
        })
    }
}

/// The broker percent-encodes a value that HTTP cannot carry, and lists its header in `X-KB-Encoded`.
fn decoded(headers: &HeaderMap, name: &str) -> Option<Bytes> {
    let value = headers.get(name)?.as_bytes();
    Some(match is_encoded(headers, name) {
        true => percent_decode(value).collect(),
        false => Bytes::copy_from_slice(value),
    })
}

fn is_encoded(headers: &HeaderMap, name: &str) -> bool {
    let lines = headers.get_all("x-kb-encoded").into_iter();
    let mut listed = lines.flat_map(|line| line.to_str().unwrap_or_default().split(','));
    listed.any(|one| one.trim().eq_ignore_ascii_case(name))
}

fn invalid(name: &str, problem: impl Display) -> Refusal {
    Refusal::new(
        StatusCode::BAD_REQUEST,
        format!("the header {name} is invalid: {problem}"),
    )
}

fn number<T: FromStr<Err: Display>>(name: &str, text: &str) -> Result<T, Refusal> {
    text.parse().map_err(|error| invalid(name, error))
}

fn system_time(millis: i64) -> SystemTime {
    let distance = Duration::from_millis(millis.unsigned_abs());
    let time = if millis < 0 {
        UNIX_EPOCH.checked_sub(distance)
    } else {
        UNIX_EPOCH.checked_add(distance)
    };
    time.unwrap_or(UNIX_EPOCH)
}

fn record_headers(headers: &HeaderMap) -> HeaderMap {
    let prefixes = [PREFIX, signature::PREFIX, PROXY_PREFIX];
    let is_of_record = |name: &str| {
        !REQUEST_HEADERS.contains(&name) && !prefixes.iter().any(|prefix| name.starts_with(prefix))
    };
    let of_record = headers
        .iter()
        .filter(|(name, _)| is_of_record(name.as_str()));
    let mut found = HeaderMap::new();
    for (name, value) in of_record {
        let decoded = is_encoded(headers, name.as_str()).then(|| percent_decode(value.as_bytes()));
        let decoded = decoded.and_then(|bytes| HeaderValue::try_from(Vec::from_iter(bytes)).ok());
        found.append(name, decoded.unwrap_or_else(|| value.clone()));
    }
    found
}
