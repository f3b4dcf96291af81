//! The HTTP proxy through which requests reach their endpoints.
//!
//! A proxy that resolves a name can get another address than the one that the node has checked. By default it is therefore
//! given only checked addresses.

use std::fmt;
use std::io;
use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::Uri;
use hyper::header::HeaderValue;
use ipnet::IpNet;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::resolver::literal;

/// Maximum size of the response to `CONNECT`.
const TUNNEL_RESPONSE_BYTES_MAX: usize = 16 << 10;
pub(super) const LOGIN_ADVICE: &str = "put USER:PASSWORD into outbound.proxy_login_file";

/// An HTTP proxy, and how it is used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutboundProxy {
    pub address: ProxyAddress,
    pub login: Option<ProxyLogin>,
    pub exceptions: ProxyExceptions,
    /// Whether the proxy gets host names. It must then protect private networks from those that the node cannot resolve.
    pub resolves_names: bool,
}

/// `http://HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxyAddress(pub(super) Uri);

/// The value of `Proxy-Authorization`. Debug output does not show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxyLogin(pub(super) HeaderValue);

/// The hosts that are called directly.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxyExceptions {
    /// In lower case. Each includes its subdomains.
    domains: Vec<String>,
    /// For URLs with an address in place of a name.
    networks: Vec<IpNet>,
}

impl OutboundProxy {
    /// Whether the proxy gets the request itself. Otherwise it opens a tunnel: it must not see into TLS, and it would replace
    /// `Host` if the URL had the checked address in place of the name.
    pub(super) fn forwards(&self, target: &Uri) -> bool {
        let is_address = literal(target.host().unwrap_or_default()).is_some();
        target.scheme_str() == Some("http") && (self.resolves_names || is_address)
    }

    /// Asks the proxy at the other end of `stream` for a tunnel to `HOST:PORT`.
    pub(super) async fn open_tunnel(&self, stream: &mut TcpStream, to: &str) -> io::Result<()> {
        let mut request = format!("CONNECT {to} HTTP/1.1\r\nHost: {to}\r\n").into_bytes();
        if let Some(ProxyLogin(login)) = &self.login {
            request.extend_from_slice(b"Proxy-Authorization: ");
            request.extend_from_slice(login.as_bytes());
            request.extend_from_slice(b"\r\n");
        }
        request.extend_from_slice(b"\r\n");
        stream.write_all(&request).await?;
        let advice = match read_status(stream).await? {
            Some(200..300) => return Ok(()),
            // Tinyproxy answers a wrong login with 401.
            Some(status @ (401 | 407)) => format!("{status}: {LOGIN_ADVICE}"),
            Some(403) if !self.resolves_names => {
                "403: allow tunnels to this address and port, or see outbound.proxy_resolves"
                    .to_owned()
            }
            Some(status) => status.to_string(),
            None => "something other than HTTP".to_owned(),
        };
        Err(io::Error::other(format!("it answered {advice}")))
    }
}

/// Reads no further than the head of the response, because the rest belongs to the tunnel.
async fn read_status(stream: &mut TcpStream) -> io::Result<Option<u16>> {
    let mut head = Vec::new();
    while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") {
        if head.len() == TUNNEL_RESPONSE_BYTES_MAX {
            return Ok(None);
        }
        head.push(stream.read_u8().await?);
    }
    let head = String::from_utf8_lossy(&head);
    let mut words = head.split_ascii_whitespace();
    let is_http = words.next().is_some_and(|word| word.starts_with("HTTP/1."));
    let status = words.next().filter(|_| is_http);
    Ok(status.and_then(|status| status.parse().ok()))
}

impl ProxyAddress {
    /// `None` if the text has another scheme, a login or a path.
    pub fn parse(text: &str) -> Option<Self> {
        let url = url::Url::parse(text).ok()?;
        let is_plain =
            url.scheme() == "http" && !text.contains(['@', '?', '#']) && url.path() == "/";
        url.as_str().parse().ok().filter(|_| is_plain).map(Self)
    }
}

impl fmt::Display for ProxyAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let port = self.0.port_u16().unwrap_or(80);
        write!(f, "{}:{port}", self.0.host().unwrap_or_default())
    }
}

impl ProxyLogin {
    /// Reads one line with `USER:PASSWORD`.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        if !text.contains(':') || text.contains(char::is_control) {
            return None;
        }
        let mut value = HeaderValue::try_from(format!("Basic {}", STANDARD.encode(text))).ok()?;
        value.set_sensitive(true);
        Some(Self(value))
    }
}

impl ProxyExceptions {
    /// Reads domains, addresses and ranges with commas between, as in the variable `NO_PROXY`.
    pub fn parse(text: &str) -> Option<Self> {
        let mut exceptions = Self::default();
        for item in text
            .split(',')
            .map(str::trim)
            .filter(|item| !item.is_empty())
        {
            if let Some(network) = item.parse().ok().or_else(|| literal(item).map(IpNet::from)) {
                exceptions.networks.push(network);
                continue;
            }
            let domain = item.trim_start_matches("*.").trim_matches('.');
            let is_fit = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
            if domain.is_empty() || !domain.chars().all(is_fit) {
                return None;
            }
            exceptions.domains.push(domain.to_ascii_lowercase());
        }
        Some(exceptions)
    }

    /// The host is in lower case.
    pub(super) fn contains(&self, host: &str) -> bool {
        if let Some(address) = literal(host) {
            let address: IpAddr = address.to_canonical();
            return self
                .networks
                .iter()
                .any(|network| network.contains(&address));
        }
        let host = host.trim_end_matches('.');
        self.domains.iter().any(|domain| {
            let rest = host.strip_suffix(domain.as_str());
            rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceptions_match_domains_and_networks() {
        let exceptions = ProxyExceptions::parse("Shop.example, .internal,10.0.0.0/8, ::1").unwrap();
        for host in [
            "shop.example",
            "a.shop.example.",
            "db.internal",
            "10.1.2.3",
            "[::1]",
        ] {
            assert!(exceptions.contains(host), "{host}");
        }
        for host in ["workshop.example", "shop.example.com", "11.0.0.1"] {
            assert!(!exceptions.contains(host), "{host}");
        }
        for wrong in ["shop.example:80", "10.0.0.0/33", "*"] {
            assert_eq!(ProxyExceptions::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn address_of_a_proxy_has_no_login() {
        let address = ProxyAddress::parse("http://proxy.example:3128").unwrap();
        assert_eq!(address.to_string(), "proxy.example:3128");
        for wrong in [
            "proxy:3128",
            "https://proxy",
            "http://a:b@proxy",
            "http://proxy/a",
        ] {
            assert_eq!(ProxyAddress::parse(wrong), None, "{wrong}");
        }
        let login = format!("{:?}", ProxyLogin::parse("a:b\n").unwrap());
        assert!(!login.contains("Basic"), "{login}");
    }
}
