//! Which headers of a record reach the endpoint.
//!
//! An endpoint trusts the node, and the proxies in front of it. A publisher must not speak for either of them.

use flotilla_client::MESSAGE_ID_HEADER;

/// Headers that decide how a request is transferred or routed.
const OF_THE_REQUEST: [&str; 18] = [
    "connection",
    "content-length",
    "expect",
    "host",
    "http2-settings",
    "keep-alive",
    "proxy",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "via",
    "x-host",
    "x-http-method",
    "x-http-method-override",
    "x-method-override",
    "x-original-url",
    "x-rewrite-url",
];
/// Headers that say who the sender is.
const OF_THE_SENDER: [&str; 18] = [
    "authorization",
    "cf-connecting-ip",
    "client-ip",
    "cookie",
    "cookie2",
    "fastly-client-ip",
    "forwarded",
    "remote-email",
    "remote-groups",
    "remote-name",
    "remote-user",
    "true-client-ip",
    "x-client-ip",
    "x-cluster-client-ip",
    "x-forwarded",
    "x-original-forwarded-for",
    "x-original-uri",
    "x-real-ip",
];
/// Headers of the node, and of proxies that authenticate.
const PREFIXES: [&str; 16] = [
    "cf-access-",
    "proxy-",
    "ssl-client-",
    "webhook-",
    "x-amzn-oidc-",
    "x-auth-request-",
    "x-client-cert",
    "x-envoy-",
    "x-forwarded-",
    "x-goog-authenticated-",
    "x-goog-iap-",
    "x-kb-",
    "x-ms-client-principal",
    "x-remote-",
    "x-ssl-",
    "x-webauth-",
];

/// `fixed` has the names of the headers that the subscription sets.
pub(super) fn is_forwarded<'a>(name: &str, mut fixed: impl Iterator<Item = &'a str>) -> bool {
    let seen = as_seen(name);
    let is_reserved = name.eq_ignore_ascii_case(MESSAGE_ID_HEADER)
        || OF_THE_REQUEST.contains(&seen.as_str())
        || OF_THE_SENDER.contains(&seen.as_str())
        || PREFIXES.iter().any(|prefix| seen.starts_with(prefix));
    !is_reserved && !fixed.any(|fixed| as_seen(fixed) == seen)
}

/// CGI, WSGI and PHP give `X_Forwarded.For` to the application as if it were `X-Forwarded-For`.
fn as_seen(name: &str) -> String {
    let fold = |c: char| match c {
        '_' | '.' => '-',
        _ => c.to_ascii_lowercase(),
    };
    name.chars().map(fold).collect()
}
