//! The header `Content-Type` of a request.

use flotilla_client::ConsumerRecord;
use serde_json::value::RawValue;

pub(super) const CONTENT_TYPE: &str = "content-type";
const JSON: &[u8] = b"application/json";
const BYTES: &[u8] = b"application/octet-stream";
/// The types that `curl -d` and `fetch` send if their user has named none.
const CLIENT_DEFAULTS: [&[u8]; 2] = [
    b"application/x-www-form-urlencoded",
    b"text/plain;charset=UTF-8",
];

/// The type that the publisher has chosen. If there is none, JSON is labelled as such, so that frameworks parse it.
pub(super) fn content_type(record: &ConsumerRecord) -> &[u8] {
    let mut default = None;
    let headers = record.headers.iter().rev();
    for header in headers.filter(|header| header.key.eq_ignore_ascii_case(CONTENT_TYPE)) {
        match header.value.as_deref().unwrap_or_default().trim_ascii() {
            [] => {}
            given
                if CLIENT_DEFAULTS
                    .iter()
                    .any(|one| one.eq_ignore_ascii_case(given)) =>
            {
                default = Some(given);
            }
            given => return given,
        }
    }
    match is_json(record.value.as_deref().unwrap_or_default()) {
        true => JSON,
        false => default.unwrap_or(BYTES),
    }
}

/// Only objects and arrays count. A number or `true` is as likely to be text, and Express refuses it as JSON.
fn is_json(body: &[u8]) -> bool {
    matches!(body.trim_ascii_start().first(), Some(b'{' | b'['))
        && serde_json::from_slice::<&RawValue>(body).is_ok()
}
