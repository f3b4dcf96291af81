//! Sends requests and reads responses, with limits for time and size.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_dial::{TlsError, pem};
use flotilla_types::ErrorChain;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::header::{self, HeaderMap, HeaderName, HeaderValue};
use hyper::{Method, Request, StatusCode, Uri};
use rustls::{ClientConfig, RootCertStore};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::time::{self, Instant};
use url::Url;

use super::connector::{Connector, KEEPALIVE_TIME};
use super::pool::Pool;
use super::proxy::LOGIN_ADVICE;
use super::resolver::{GuardedResolver, check_port};
use super::{
    AllowedNetworks, HostLookup, OutboundCertificates, OutboundError, OutboundProxy, SystemLookup,
};
use crate::limits::OUTBOUND_HEADERS_MAX;

/// Response bodies are read up to this size, so that the connection can be reused.
const RESPONSE_BYTES_MAX: usize = 64 << 10;
/// How long a body is awaited that the caller can do without.
const OPTIONAL_BODY_TIMEOUT: Duration = Duration::from_millis(250);
const USER_AGENT: &str = concat!("flotilla/", env!("CARGO_PKG_VERSION"));

/// Sends requests to HTTP endpoints. Cheap to clone; clones share connections.
#[derive(Clone)]
pub struct OutboundClient {
    pool: Arc<Pool>,
}

/// A request. It is a `POST`, except in [`OutboundClient::get_up_to`].
#[derive(Clone, Debug)]
pub struct OutboundRequest {
    pub url: String,
    /// Names and values. Headers that are invalid in HTTP are omitted.
    pub headers: Vec<(String, Vec<u8>)>,
    pub body: Bytes,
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
        Ok(Self::build(Connector {
            resolver,
            tls: Arc::new(tls),
            proxy: None,
        }))
    }

    /// Creates a client with its own connections, which calls the same addresses in the same way.
    pub fn with_certificates(&self, certificates: &OutboundCertificates) -> Result<Self, TlsError> {
        Ok(Self::build(Connector {
            tls: Arc::new(certificates.to_tls()?),
            ..self.pool.connector.clone()
        }))
    }

    /// Creates a client whose HTTP requests go through a proxy. [`connect`](Self::connect) does not use it.
    #[must_use]
    pub fn with_proxy(&self, proxy: OutboundProxy) -> Self {
        Self::build(Connector {
            proxy: Some(Arc::new(proxy)),
            ..self.pool.connector.clone()
        })
    }

    fn build(connector: Connector) -> Self {
        let pool = Arc::new(Pool::new(connector));
        Self { pool }
    }

    fn resolver(&self) -> &GuardedResolver {
        &self.pool.connector.resolver
    }

    /// Returns the permitted addresses that the URL currently resolves to, without sending a request. There are none if only
    /// the proxy can resolve it.
    pub async fn permitted_addresses(&self, url: &str) -> Result<Vec<IpAddr>, OutboundError> {
        let target = self.checked(url)?;
        let host = target.host().unwrap_or_default();
        self.pool.connector.addresses(host).await
    }

    /// The permitted addresses of a host name or an IP address.
    pub async fn addresses_of_host(&self, host: &str) -> Result<Vec<IpAddr>, OutboundError> {
        self.resolver().addresses_of_host(host).await
    }

    /// Connects to a server of another protocol, such as a database, if its address is permitted.
    pub async fn connect(
        &self,
        host: &str,
        port: u16,
        timeout: Duration,
    ) -> Result<TcpStream, OutboundError> {
        let addresses = self.addresses_of_host(host).await?;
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

    /// Fails if the body of the response is late or cut off.
    pub async fn post(&self, request: OutboundRequest) -> Result<OutboundResponse, OutboundError> {
        self.exchange(Method::POST, request, RESPONSE_BYTES_MAX)
            .await
    }

    /// Like [`post`](Self::post), for a caller that needs only the status and the headers. The response has as much of its body
    /// as arrives at once.
    pub async fn post_for_status(
        &self,
        request: OutboundRequest,
    ) -> Result<OutboundResponse, OutboundError> {
        let (mut response, body) = self.send(Method::POST, request).await?;
        let _ = time::timeout(
            OPTIONAL_BODY_TIMEOUT,
            read(body, &mut response.body, RESPONSE_BYTES_MAX),
        )
        .await;
        Ok(response)
    }

    pub async fn get(
        &self,
        url: &str,
        time_limit: Duration,
    ) -> Result<OutboundResponse, OutboundError> {
        let request = OutboundRequest {
            url: url.to_owned(),
            headers: Vec::new(),
            body: Bytes::new(),
            time_limit,
        };
        self.get_up_to(request, RESPONSE_BYTES_MAX).await
    }

    /// Sends the request as a `GET`, and reads the first `bytes_max` bytes of the body.
    pub async fn get_up_to(
        &self,
        request: OutboundRequest,
        bytes_max: usize,
    ) -> Result<OutboundResponse, OutboundError> {
        self.exchange(Method::GET, request, bytes_max).await
    }

    async fn exchange(
        &self,
        method: Method,
        request: OutboundRequest,
        bytes_max: usize,
    ) -> Result<OutboundResponse, OutboundError> {
        let time_limit = request.time_limit;
        let deadline = Instant::now() + time_limit;
        let (mut response, body) = self.send(method, request).await?;
        match time::timeout_at(deadline, read(body, &mut response.body, bytes_max)).await {
            Ok(Ok(())) => Ok(response),
            Ok(Err(error)) => Err(OutboundError::Failed(ErrorChain(&error).to_string())),
            Err(_) => Err(OutboundError::TimedOut(time_limit)),
        }
    }

    /// Returns the response without its body, and the body.
    async fn send(
        &self,
        method: Method,
        request: OutboundRequest,
    ) -> Result<(OutboundResponse, Incoming), OutboundError> {
        let target = self.checked(&request.url)?;
        let proxy = self
            .pool
            .connector
            .proxy_for(target.host().unwrap_or_default());
        let proxy = proxy.filter(|proxy| proxy.forwards(&target));
        let mut headers = header_map(request.headers)?;
        if method == Method::POST {
            // Even if it is 0 (RFC 9110, section 8.6).
            headers.insert(header::CONTENT_LENGTH, request.body.len().into());
        }
        if let Some(login) = proxy.and_then(|proxy| proxy.login.as_ref()) {
            headers.insert(header::PROXY_AUTHORIZATION, login.0.clone());
        }
        let mut sent = Request::new(Full::new(request.body));
        (*sent.method_mut(), *sent.uri_mut(), *sent.headers_mut()) = (method, target, headers);
        let (head, body) = self.pool.send(sent, request.time_limit).await?.into_parts();
        if let Some(proxy) = proxy
            && head.status == StatusCode::PROXY_AUTHENTICATION_REQUIRED
        {
            let message = format!("the proxy {} answered 407: {LOGIN_ADVICE}", proxy.address);
            return Err(OutboundError::NotConnected(message));
        }
        let response = OutboundResponse {
            status: head.status.as_u16(),
            headers: head.headers,
            body: Vec::new(),
        };
        Ok((response, body))
    }

    /// Parses the URL, and performs all checks that need no DNS lookup.
    fn checked(&self, text: &str) -> Result<Uri, OutboundError> {
        let url = parse(text)?;
        self.resolver().check(&url)?;
        url.as_str().parse().map_err(|_| invalid_url(text))
    }
}

/// Appends the beginning of the body. What has arrived stays if this is cancelled.
async fn read(
    mut body: Incoming,
    bytes: &mut Vec<u8>,
    bytes_max: usize,
) -> Result<(), hyper::Error> {
    while bytes.len() < bytes_max
        && let Some(frame) = body.frame().await
    {
        let chunk = frame?.into_data().unwrap_or_default();
        let room = bytes_max - bytes.len();
        bytes.extend_from_slice(&chunk[..chunk.len().min(room)]);
    }
    Ok(())
}

/// Performs the checks of a URL that need neither a lookup nor the settings of a node.
pub fn check_url(text: &str) -> Result<(), OutboundError> {
    parse(text).and_then(|url| check_port(&url))
}

fn parse(text: &str) -> Result<Url, OutboundError> {
    let url = Url::parse(text).ok().filter(is_http);
    url.ok_or_else(|| invalid_url(text))
}

fn invalid_url(text: &str) -> OutboundError {
    OutboundError::Url {
        url: flotilla_encoding::without_credentials(text),
    }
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
            .field("allowed", &self.resolver().allowed)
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
fn header_map(headers: Vec<(String, Vec<u8>)>) -> Result<HeaderMap, OutboundError> {
    // A larger map can panic when it grows.
    if headers.len() > OUTBOUND_HEADERS_MAX {
        let message = format!("the request has more than {OUTBOUND_HEADERS_MAX} headers");
        return Err(OutboundError::Failed(message));
    }
    let mut map = HeaderMap::with_capacity(headers.len() + 4);
    for (name, value) in headers {
        let name = HeaderName::from_bytes(name.as_bytes());
        if let (Ok(name), Ok(value)) = (name, HeaderValue::try_from(value)) {
            map.append(name, value);
        }
    }
    for (name, value) in [(header::ACCEPT, "*/*"), (header::USER_AGENT, USER_AGENT)] {
        map.entry(name)
            .or_insert_with(|| HeaderValue::from_static(value));
    }
    Ok(map)
}
