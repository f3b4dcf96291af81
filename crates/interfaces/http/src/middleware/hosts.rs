//! The check of the `Host` header, against DNS rebinding.
//!
//! The owner of a web page can make its name resolve to 127.0.0.1. The browser then treats the node as the origin of the
//! page, and the check of origins passes. Only the name in `Host` shows the difference.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::header;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use crate::problem::{Problem, ProblemCode};

/// The names under which a port can be called.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AllowedHosts {
    All,
    /// These names, and those that no foreign DNS server controls: IP addresses and `localhost`.
    Listed(Vec<String>),
}

impl AllowedHosts {
    fn allows(&self, name: &str) -> bool {
        let Self::Listed(listed) = self else {
            return true;
        };
        let name = name.to_ascii_lowercase();
        // A request without a name does not come from a browser.
        name.is_empty()
            || name.parse::<IpAddr>().is_ok()
            || name.rsplit('.').next() == Some("localhost")
            || listed
                .iter()
                .any(|host| host.trim_end_matches('.').eq_ignore_ascii_case(&name))
    }
}

/// Refuses requests for other names than the allowed ones.
pub(crate) async fn check_host(
    State(allowed): State<Arc<AllowedHosts>>,
    request: Request,
    next: Next,
) -> Response {
    let Some(name) = foreign_name(&allowed, &request) else {
        return next.run(request).await;
    };
    let detail = format!(
        "the request was not processed: call the node as localhost or by its IP address, or add {name} to \
         http.allowed_hosts of the node"
    );
    Problem::new(ProblemCode::HostNotAllowed, detail).into_response()
}

fn foreign_name(allowed: &AllowedHosts, request: &Request) -> Option<String> {
    let headers = request.headers().get_all(header::HOST).iter();
    let headers = headers.map(|host| String::from_utf8_lossy(host.as_bytes()));
    // HTTP/2 has the name in the URI.
    let mut hosts = headers.chain(request.uri().host().map(Into::into));
    let foreign = hosts.find(|host| !allowed.allows(name_of(host)))?;
    Some(name_of(&foreign).to_owned())
}

/// The host without its port, its brackets and a final dot.
fn name_of(host: &str) -> &str {
    let name = match host.strip_prefix('[') {
        Some(address) => address.split(']').next(),
        None => host.split(':').next(),
    };
    name.unwrap_or(host).trim_end_matches('.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_localhost_and_listed_names_are_allowed() {
        let allowed = AllowedHosts::Listed(vec!["Proxy.example".to_owned()]);
        for host in [
            "127.0.0.1:7402",
            "[::1]:7402",
            "LOCALHOST.",
            "a.localhost:1",
            "proxy.example:443",
        ] {
            assert!(allowed.allows(name_of(host)), "{host}");
        }
        for host in [
            "a.example",
            "localhost.example",
            "127.0.0.1.example:1",
            "a.proxy.example",
            "alocalhost",
        ] {
            assert!(!allowed.allows(name_of(host)), "{host}");
        }
    }
}
