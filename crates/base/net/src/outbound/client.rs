//! Sends requests and reads responses, with limits for time and size.

use std::error::Error;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use flotilla_dial::{TlsError, pem};
use flotilla_types::ErrorChain;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use reqwest::{Client, RequestBuilder, Url, redirect};
use rustls::{ClientConfig, RootCertStore};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::time;

use super::resolver::{GuardedResolver, check_port};
use super::{AllowedNetworks, HostLookup, OutboundCertificates, SystemLookup};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Load balancers close idle connections after 60 seconds or later.
const IDLE_TIMEOUT: Duration = Duration::from_secs(50);
/// Firewalls forget connections that are idle for some minutes.
const KEEPALIVE_TIME: Duration = Duration::from_secs(30);
/// Response bodies are read up to this size, so that the connection can be reused.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// Sends requests to HTTP endpoints. Cheap to clone; clones share connections.
#[derive(Clone)]
pub struct OutboundClient {
    client: Client,
    resolver: GuardedResolver,
}

/// A `POST` request.
#[derive(Clone, Debug)]
pub struct OutboundRequest {
    pub url: String,
    /// Names and values. Headers that are invalid in HTTP are omitted.
    pub headers: Vec<(String, Vec<u8>)>,
    pub body: bytes::Bytes,
    /// Timeout for the whole request, from resolving the host to the end of the response.
    pub time_limit: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutboundResponse {
    pub status: u16,
    headers: HeaderMap,
    /// The beginning of the body.
    pub body: Vec<u8>,
}

/// Why a request has no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OutboundError {
    #[error("{url:?} is not the URL of an HTTP endpoint")]
    Url { url: String },
    #[error("port {port} belongs to another protocol than HTTP")]
    Port { port: u16 },
    #[error(
        "{host} is {address}, which is not a public address: add its network to outbound.allowed_networks of the nodes \
         if it may be called"
    )]
    Refused { host: String, address: IpAddr },
    #[error("cannot resolve the host {host}: {reason}")]
    Unresolved { host: String, reason: String },
    #[error("no answer within {} ms", .0.as_millis())]
    TimedOut(Duration),
    #[error("{0}")]
    Failed(String),
}

impl OutboundClient {
    pub fn new(allowed: AllowedNetworks) -> Result<Self, TlsError> {
        Self::with_lookup(allowed, Arc::new(SystemLookup))
    }

    /// Creates a client that resolves host names with `lookup`.
    pub fn with_lookup(
        allowed: AllowedNetworks,
        lookup: Arc<dyn HostLookup>,
    ) -> Result<Self, TlsError> {
        let resolver = GuardedResolver {
            allowed: Arc::new(allowed),
            lookup,
        };
        let tls = ClientConfig::builder_with_provider(pem::provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(authorities())
            .with_no_client_auth();
        Ok(Self::build(resolver, tls))
    }

    /// Creates a client with its own connections, which calls the same addresses.
    pub fn with_certificates(&self, certificates: &OutboundCertificates) -> Result<Self, TlsError> {
        Ok(Self::build(self.resolver.clone(), certificates.to_tls()?))
    }

    fn build(resolver: GuardedResolver, tls: ClientConfig) -> Self {
        let client = Client::builder()
            .tls_backend_preconfigured(tls)
            .dns_resolver(Arc::new(resolver.clone()))
            // A redirect could lead to an address that was not checked.
            .redirect(redirect::Policy::none())
            .no_proxy()
            .tcp_nodelay(true)
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_idle_timeout(IDLE_TIMEOUT)
            .user_agent(concat!("flotilla/", env!("CARGO_PKG_VERSION")))
            .build()
            .expect("invariant: nothing in these settings can fail");
        Self { client, resolver }
    }

    /// Returns the permitted addresses that the URL currently resolves to, without sending a request.
    pub async fn permitted_addresses(&self, url: &str) -> Result<Vec<IpAddr>, OutboundError> {
        let url = self.checked(url)?;
        self.resolver.addresses_of(&url).await
    }

    /// The permitted addresses of a host name or an IP address.
    pub async fn addresses_of_host(&self, host: &str) -> Result<Vec<IpAddr>, OutboundError> {
        self.resolver.addresses_of_host(host).await
    }

    /// Connects to a server of another protocol, such as a database, if its address is permitted.
    pub async fn connect(
        &self,
        host: &str,
        port: u16,
        timeout: Duration,
    ) -> Result<TcpStream, OutboundError> {
        let addresses = self.resolver.addresses_of_host(host).await?;
        let share = timeout / u32::try_from(addresses.len()).unwrap_or(u32::MAX);
        let mut failure = OutboundError::TimedOut(timeout);
        for address in addresses {
            match time::timeout(share, TcpStream::connect((address, port))).await {
                Ok(Ok(stream)) => {
                    // Without it, small messages are only slower.
                    let _ = stream.set_nodelay(true);
                    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_TIME);
                    let _ = SockRef::from(&stream).set_tcp_keepalive(&keepalive);
                    return Ok(stream);
                }
                Ok(Err(error)) => {
                    failure =
                        OutboundError::Failed(format!("cannot connect to {host}:{port}: {error}"));
                }
                Err(_) => {}
            }
        }
        Err(failure)
    }

    pub async fn post(&self, request: OutboundRequest) -> Result<OutboundResponse, OutboundError> {
        let url = self.checked(&request.url)?;
        let sending = self.client.post(url).headers(header_map(request.headers));
        Self::exchange(sending.body(request.body), request.time_limit).await
    }

    pub async fn get(
        &self,
        url: &str,
        time_limit: Duration,
    ) -> Result<OutboundResponse, OutboundError> {
        Self::exchange(self.client.get(self.checked(url)?), time_limit).await
    }

    async fn exchange(
        request: RequestBuilder,
        time_limit: Duration,
    ) -> Result<OutboundResponse, OutboundError> {
        let exchange = async {
            let mut response = request.send().await?;
            let mut body = Vec::new();
            while let Some(chunk) = response.chunk().await? {
                let room = RESPONSE_BYTES_MAX - body.len();
                body.extend_from_slice(&chunk[..chunk.len().min(room)]);
                if body.len() == RESPONSE_BYTES_MAX {
                    break;
                }
            }
            Ok::<_, reqwest::Error>(OutboundResponse {
                status: response.status().as_u16(),
                headers: std::mem::take(response.headers_mut()),
                body,
            })
        };
        match time::timeout(time_limit, exchange).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) => Err(failure(error)),
            Err(_) => Err(OutboundError::TimedOut(time_limit)),
        }
    }

    /// Parses the URL, and performs all checks that need no DNS lookup.
    fn checked(&self, text: &str) -> Result<Url, OutboundError> {
        let url = parse(text)?;
        self.resolver.check(&url)?;
        Ok(url)
    }
}

/// Performs the checks of a URL that need neither a lookup nor the settings of a node.
pub fn check_url(text: &str) -> Result<(), OutboundError> {
    parse(text).and_then(|url| check_port(&url))
}

fn parse(text: &str) -> Result<Url, OutboundError> {
    let url = Url::parse(text).ok().filter(is_http);
    url.ok_or_else(|| OutboundError::Url {
        url: flotilla_encoding::without_credentials(text),
    })
}

/// The authorities that the operating system trusts. If there are none, only `http` endpoints can be used.
pub(super) fn authorities() -> Arc<RootCertStore> {
    pem::system_authorities().unwrap_or_else(|error| {
        tracing::warn!(%error, "endpoints with https cannot be called");
        Arc::new(RootCertStore::empty())
    })
}

impl std::fmt::Debug for OutboundClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OutboundClient")
            .field("allowed", &self.resolver.allowed)
            .finish_non_exhaustive()
    }
}

impl OutboundResponse {
    /// The value of a header, if it is text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

fn is_http(url: &Url) -> bool {
    matches!(url.scheme(), "http" | "https")
        && url.username().is_empty()
        && url.password().is_none()
}

/// Omits headers that are invalid in HTTP, such as those with a line break.
fn header_map(headers: Vec<(String, Vec<u8>)>) -> HeaderMap {
    let headers = headers.into_iter().filter_map(|(name, value)| {
        let name = HeaderName::from_bytes(name.as_bytes()).ok()?;
        Some((name, HeaderValue::from_bytes(&value).ok()?))
    });
    let mut map = HeaderMap::new();
    for (name, value) in headers {
        map.append(name, value);
    }
    map
}

/// Returns the resolver's error if it caused the failure, and otherwise the error message without the URL.
fn failure(error: reqwest::Error) -> OutboundError {
    let mut source = error.source();
    while let Some(cause) = source {
        if let Some(refused) = cause.downcast_ref::<OutboundError>() {
            return refused.clone();
        }
        source = cause.source();
    }
    OutboundError::Failed(ErrorChain(&error.without_url()).to_string())
}
