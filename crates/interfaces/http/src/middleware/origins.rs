//! Cross-origin requests from browsers (CORS, Fetch standard).
//!
//! A browser sends some requests of any page without a preflight request, and only hides the response from the page.
//! Therefore requests from pages of other origins are refused here, before anything is stored.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use crate::problem::{Problem, ProblemCode};

const ALL: &str = "*";
/// The end of an origin that stands for all ports of its host.
const ANY_PORT: &str = ":*";
const METHODS: HeaderValue = HeaderValue::from_static("GET, HEAD, POST, PUT, PATCH, DELETE");
/// The response headers that a page can read.
const EXPOSED: HeaderValue = HeaderValue::from_static(
    "Location, Retry-After, WWW-Authenticate, Accept-Encoding, Flotilla-May-Be-Behind, Flotilla-No-Majority, ETag, Warning",
);
/// Time for which a browser caches a preflight response, in seconds.
const MAX_AGE: HeaderValue = HeaderValue::from_static("7200");
/// Only browsers set this header. Pages cannot change it.
const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const X_FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");

/// Origins whose pages can call the node. None by default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedOrigins(Vec<String>);

impl AllowedOrigins {
    pub const fn none() -> Self {
        Self(Vec::new())
    }

    /// Reads origins in the format of browsers, separated by commas, or `*` for all. The port of an origin can be `*`.
    pub fn parse(text: &str) -> Option<Self> {
        if text.trim() == ALL {
            return Some(Self(vec![ALL.to_owned()]));
        }
        let origins = text.split(',').map(|origin| parse_origin(origin.trim()));
        origins.collect::<Option<_>>().map(Self)
    }

    /// The allowed origins. `*` stands for all.
    pub fn as_slice(&self) -> &[String] {
        &self.0
    }

    /// The value of `Access-Control-Allow-Origin`, if the origin is allowed.
    fn header_for(&self, origin: &HeaderValue) -> Option<HeaderValue> {
        if self.is_all() {
            return Some(HeaderValue::from_static(ALL));
        }
        let is_listed = |listed: &String| matches_origin(listed, origin.as_bytes());
        self.0.iter().any(is_listed).then(|| origin.clone())
    }

    fn is_all(&self) -> bool {
        self.0.iter().any(|origin| origin == ALL)
    }
}

fn matches_origin(listed: &str, origin: &[u8]) -> bool {
    let Some(host) = listed.strip_suffix(ANY_PORT) else {
        return listed.as_bytes() == origin;
    };
    match origin.strip_prefix(host.as_bytes()) {
        Some([]) => true,
        Some([b':', port @ ..]) => port.iter().all(u8::is_ascii_digit),
        _ => false,
    }
}

/// Reads `scheme://host` or `scheme://host:port`. The default port of the scheme is removed.
fn parse_origin(text: &str) -> Option<String> {
    let text = text.trim_end_matches('/').to_ascii_lowercase();
    let (scheme, host_and_port) = text.split_once("://")?;
    let usual_port = match scheme {
        "http" => ":80",
        "https" => ":443",
        _ => "",
    };
    let host_and_port = host_and_port
        .strip_suffix(usual_port)
        .unwrap_or(host_and_port);
    let host = host_and_port
        .strip_suffix(ANY_PORT)
        .unwrap_or(host_and_port);
    let is_host = !host.is_empty()
        && host
            .bytes()
            .all(|byte| byte.is_ascii_graphic() && !b"/?#@*,".contains(&byte));
    let is_scheme = !scheme.is_empty()
        && scheme
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte));
    (is_scheme && is_host).then(|| format!("{scheme}://{host_and_port}"))
}

/// Accepts requests from programs, from pages of the node's own address, and from pages of allowed origins.
pub(crate) async fn check_origin(
    State(allowed): State<Arc<AllowedOrigins>>,
    request: Request,
    next: Next,
) -> Response {
    let Some(origin) = request.headers().get(header::ORIGIN).cloned() else {
        return next.run(request).await;
    };
    let allow_origin = allowed.header_for(&origin);
    let headers = request.headers();
    let requested_method = headers.get(header::ACCESS_CONTROL_REQUEST_METHOD);
    let mut response = if request.method() == Method::OPTIONS && requested_method.is_some() {
        match &allow_origin {
            Some(_) => preflight(headers),
            None => refuse(&origin),
        }
    } else if allow_origin.is_some() || request.method().is_safe() || is_own(&request, &origin) {
        next.run(request).await
    } else {
        refuse(&origin)
    };
    let headers = response.headers_mut();
    if !allowed.is_all() {
        headers.append(header::VARY, HeaderValue::from_static("Origin"));
    }
    if let Some(allow_origin) = allow_origin {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, allow_origin);
        headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, EXPOSED);
    }
    response
}

/// The response to a preflight request.
fn preflight(request: &HeaderMap) -> Response {
    let mut response = StatusCode::NO_CONTENT.into_response();
    let headers = response.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, METHODS);
    headers.insert(header::ACCESS_CONTROL_MAX_AGE, MAX_AGE);
    if let Some(names) = request.get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
    }
    response
}

fn refuse(origin: &HeaderValue) -> Response {
    let origin = String::from_utf8_lossy(origin.as_bytes());
    let detail =
        format!("the request was not processed: add {origin} to http.allowed_origins of the node");
    Problem::new(ProblemCode::OriginNotAllowed, detail).into_response()
}

/// Whether the page has the same origin as the request, possibly through a proxy.
fn is_own(request: &Request, origin: &HeaderValue) -> bool {
    let headers = request.headers();
    if let Some(site) = headers.get(SEC_FETCH_SITE) {
        return site == "same-origin" || site == "none";
    }
    let origin = String::from_utf8_lossy(origin.as_bytes());
    let Some((_, host_and_port)) = origin.split_once("://") else {
        return false;
    };
    let hosts = [header::HOST, X_FORWARDED_HOST];
    let hosts = hosts
        .iter()
        .filter_map(|name| headers.get(name))
        .map(|host| String::from_utf8_lossy(host.as_bytes()));
    let authority = request.uri().authority().map(|name| name.as_str().into());
    hosts
        .chain(authority)
        .any(|host| host.eq_ignore_ascii_case(host_and_port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_port_is_only_that_of_the_same_host() {
        let allowed = AllowedOrigins::parse("http://localhost:*").unwrap();
        let allows = |origin| {
            allowed
                .header_for(&HeaderValue::from_static(origin))
                .is_some()
        };
        assert!(allows("http://localhost") && allows("http://localhost:3000"));
        for other in [
            "http://localhost.example",
            "http://localhost:1.example",
            "https://localhost",
        ] {
            assert!(!allows(other), "{other}");
        }
    }

    #[test]
    fn origins_are_normalized_and_validated() {
        let read = |text| AllowedOrigins::parse(text).map(|origins| origins.0.join(" "));
        assert_eq!(
            read("https://Shop.example.com/, http://localhost:3000,https://a:443").unwrap(),
            "https://shop.example.com http://localhost:3000 https://a"
        );
        assert_eq!(read("*").unwrap(), "*");
        for wrong in [
            "",
            "shop.example.com",
            "https://",
            "https://a/b",
            "https://*.a",
            "https://a,",
        ] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
