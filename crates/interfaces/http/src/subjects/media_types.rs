//! The media types of requests and responses. All of them are JSON.

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::middleware::Next;
use axum::response::Response;

use crate::extract::media_type;

/// The types of responses, the preferred one first.
const TYPES: [&str; 3] = [
    "application/vnd.schemaregistry.v1+json",
    "application/vnd.schemaregistry+json",
    "application/json",
];
/// Confluent's registry reads such a request as JSON.
const GENERIC_TYPE: &str = "application/octet-stream";

pub(super) async fn negotiate(mut request: Request, next: Next) -> Response {
    let chosen = HeaderValue::from_static(response_type(request.headers()));
    if media_type(request.headers()).as_deref() == Some(GENERIC_TYPE) {
        request.headers_mut().remove(header::CONTENT_TYPE);
    }
    let mut response = next.run(request).await;
    if let Some(content_type) = response.headers_mut().get_mut(header::CONTENT_TYPE) {
        *content_type = chosen;
    }
    response
}

/// A request that accepts none of the types gets the preferred one, which RFC 9110 allows.
fn response_type(headers: &HeaderMap) -> &'static str {
    let accept = headers
        .get(header::ACCEPT)
        .and_then(|value| value.to_str().ok());
    let mut best = (TYPES[0], 0.0);
    for kind in TYPES {
        let weight = weight_of(kind, accept.unwrap_or_default());
        if weight > best.1 {
            best = (kind, weight);
        }
    }
    best.0
}

/// The value of `q` with which `Accept` names the type, or 0.
fn weight_of(kind: &str, accept: &str) -> f32 {
    for entry in accept.split(',') {
        let mut parts = entry.split(';').map(str::trim);
        if parts
            .next()
            .is_some_and(|name| name.eq_ignore_ascii_case(kind))
        {
            let weight = parts.find_map(|part| part.strip_prefix("q="));
            return weight.and_then(|weight| weight.parse().ok()).unwrap_or(1.0);
        }
    }
    0.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_has_the_accepted_type_with_the_highest_weight() {
        for (accept, index) in [
            ("*/*", 0),
            ("text/html", 0),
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
            assert_eq!(response_type(&headers), TYPES[index], "{accept}");
        }
    }
}
