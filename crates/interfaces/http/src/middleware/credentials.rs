//! Basic credentials (RFC 7617). Many programs for Kafka Connect and for schema registries have no other ones.

use axum::extract::Request;
use axum::http::{HeaderValue, header};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// The challenge that asks a client for Basic credentials.
pub(super) const CHALLENGE: HeaderValue = HeaderValue::from_static("Basic realm=\"flotilla\"");

/// Uses the password of Basic credentials as the token or the API key. The user name has no meaning.
pub(crate) async fn accept_basic(mut request: Request) -> Request {
    let headers = request.headers_mut();
    if let Some(bearer) = headers.get(header::AUTHORIZATION).and_then(bearer) {
        headers.insert(header::AUTHORIZATION, bearer);
    }
    request
}

fn bearer(basic: &HeaderValue) -> Option<HeaderValue> {
    let (scheme, encoded) = basic.to_str().ok()?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let decoded = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (_, password) = decoded.split_once(':')?;
    HeaderValue::try_from(format!("Bearer {password}")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn basic_password_becomes_bearer_token() {
        let read = |text| bearer(&HeaderValue::from_static(text));
        let token = HeaderValue::from_static("Bearer key:part");
        // ops:key:part
        assert_eq!(read("Basic b3BzOmtleTpwYXJ0"), Some(token));
        for other in ["Bearer x", "Basic", "Basic ?", "Basic b3Bz"] {
            assert_eq!(read(other), None, "{other}");
        }
    }
}
