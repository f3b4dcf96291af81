//! The media types of requests and responses. All of them are JSON.

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use super::errors::{Number, RegistryError};
use crate::extract::media_type;
use crate::middleware::error_numbers;

/// The types of responses, the preferred one first.
const TYPES: [&str; 3] = [
    "application/vnd.schemaregistry.v1+json",
    "application/vnd.schemaregistry+json",
    "application/json",
];
/// Confluent's registry reads such a request as JSON.
const GENERIC_TYPE: &str = "application/octet-stream";

pub(super) async fn negotiate(mut request: Request, next: Next) -> Response {
    let Some(chosen) = response_type(request.headers()) else {
        let message = format!("HTTP 406 Not Acceptable: accept {}", TYPES.join(" or "));
        let refusal = RegistryError::new(Number::NotAcceptable, message);
        return error_numbers::translate(refusal.into_response()).await;
    };
    if media_type(request.headers()).as_deref() == Some(GENERIC_TYPE) {
        request.headers_mut().remove(header::CONTENT_TYPE);
    }
    let mut response = next.run(request).await;
    if let Some(content_type) = response.headers_mut().get_mut(header::CONTENT_TYPE) {
        *content_type = HeaderValue::from_static(chosen);
    }
    response
}

/// `None` if the request accepts none of the types.
fn response_type(headers: &HeaderMap) -> Option<&'static str> {
    let lines = headers.get_all(header::ACCEPT).iter();
    let lines = lines.filter_map(|value| value.to_str().ok());
    let entries = lines.flat_map(|line| line.split(','));
    let ranges: Vec<_> = entries.filter_map(weighted_range).collect();
    if ranges.is_empty() {
        return Some(TYPES[0]);
    }
    let mut chosen = None;
    let mut best = (0.0, false);
    for kind in TYPES {
        let (weight, is_named) = preference_for(kind, &ranges);
        if weight > 0.0 && (weight, is_named) > best {
            chosen = Some(kind);
            best = (weight, is_named);
        }
    }
    chosen
}

/// The media range of an entry of `Accept`, and its value of `q`.
fn weighted_range(entry: &str) -> Option<(&str, f32)> {
    let mut parts = entry.split(';').map(str::trim);
    let range = parts.next().filter(|range| !range.is_empty())?;
    let weight = parts.find_map(|part| part.strip_prefix("q="));
    Some((
        range,
        weight.and_then(|weight| weight.parse().ok()).unwrap_or(1.0),
    ))
}

/// The weight of a type, and whether a range names it without a wildcard.
fn preference_for(kind: &str, ranges: &[(&str, f32)]) -> (f32, bool) {
    let mut wildcard_weight = 0.0_f32;
    for &(range, weight) in ranges {
        if range.eq_ignore_ascii_case(kind) {
            return (weight, true);
        }
        if range.starts_with('*') || range.eq_ignore_ascii_case("application/*") {
            wildcard_weight = wildcard_weight.max(weight);
        }
    }
    (wildcard_weight, false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_has_the_accepted_type_with_the_highest_weight() {
        for (accept, index) in [
            ("", 0),
            ("*/*", 0),
            ("application/*", 0),
            ("text/html, *; q=.2", 0),
            ("application/json, text/plain, */*", 2),
            (
                "application/json, application/vnd.schemaregistry.v1+json",
                0,
            ),
            (
                "application/json; q=0.5, application/vnd.schemaregistry+json; q=0.9",
                1,
            ),
        ] {
            let headers =
                HeaderMap::from_iter([(header::ACCEPT, HeaderValue::from_static(accept))]);
            assert_eq!(response_type(&headers), Some(TYPES[index]), "{accept}");
        }
    }

    #[test]
    fn other_types_are_not_acceptable() {
        for accept in ["text/*", "application/xml", "application/json; q=0"] {
            let headers =
                HeaderMap::from_iter([(header::ACCEPT, HeaderValue::from_static(accept))]);
            assert_eq!(response_type(&headers), None, "{accept}");
        }
    }
}
