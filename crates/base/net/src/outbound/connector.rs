//! Opens the connections for requests: checks the address, dials it or the proxy, and starts TLS.

use std::convert::Infallible;
use std::future::ready;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use flotilla_dial::server_name;
use flotilla_types::ErrorChain;
use hyper::Uri;
use hyper_util::client::legacy::connect::dns::Name;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tower::{Service, service_fn};

use super::resolver::{GuardedResolver, literal};
use super::{OutboundError, OutboundProxy};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Firewalls forget connections that are idle for some minutes.
pub(super) const KEEPALIVE_TIME: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub(super) struct Connector {
    pub(super) resolver: GuardedResolver,
    pub(super) tls: Arc<ClientConfig>,
    pub(super) proxy: Option<Arc<OutboundProxy>>,
}

/// When a connection was ready for its first request.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpenedAt(pub(super) Instant);

pub(super) struct OutboundStream {
    stream: Box<dyn Stream>,
    /// Whether requests are addressed to a proxy.
    is_forwarded: bool,
    opened_at: OpenedAt,
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

impl Connector {
    pub(super) fn proxy_for(&self, host: &str) -> Option<&OutboundProxy> {
        let proxy = self.proxy.as_deref();
        proxy.filter(|proxy| !proxy.exceptions.contains(host))
    }

    /// The permitted addresses of a host. Empty if it is left to the proxy, because the node cannot resolve it.
    pub(super) async fn addresses(&self, host: &str) -> Result<Vec<IpAddr>, OutboundError> {
        match self.proxy_for(host) {
            Some(proxy) if proxy.resolves_names => self.resolver.all_if_permitted(host).await,
            Some(_) => match self.resolver.addresses_of_host(host).await {
                Err(OutboundError::Unresolved { host, reason }) => {
                    let reason = format!(
                        "{reason}; if only the proxy can resolve it, set outbound.proxy_resolves"
                    );
                    Err(OutboundError::Unresolved { host, reason })
                }
                found => found,
            },
            None => self.resolver.addresses_of_host(host).await,
        }
    }

    pub(super) fn timed_out(&self, target: &Uri, time_limit: Duration) -> OutboundError {
        let (host, port) = host_and_port(target);
        let proxy = self.proxy_for(host);
        let through = proxy.map(|proxy| format!(" through the proxy {}", proxy.address));
        OutboundError::NotConnected(format!(
            "no connection to {host}:{port}{} within {} ms",
            through.unwrap_or_default(),
            time_limit.as_millis()
        ))
    }

    async fn connect(&self, target: &Uri) -> Result<OutboundStream, OutboundError> {
        let (host, port) = host_and_port(target);
        let addresses = self.addresses(host).await?;
        let proxy = self.proxy_for(host);
        let is_forwarded = proxy.is_some_and(|proxy| proxy.forwards(target));
        let tcp = match proxy {
            None => dial(target, addresses).await.map_err(|reason| {
                OutboundError::NotConnected(format!("cannot connect to {host}:{port}: {reason}"))
            })?,
            Some(proxy) if is_forwarded => self.dial_proxy(proxy).await?,
            Some(proxy) if proxy.resolves_names => {
                self.tunnel(proxy, vec![format!("{host}:{port}")]).await?
            }
            Some(proxy) => {
                let sockets = addresses
                    .into_iter()
                    .map(|ip| SocketAddr::new(ip, port).to_string());
                let sockets: Vec<_> = sockets.collect();
                self.tunnel(proxy, sockets).await?
            }
        };
        let stream: Box<dyn Stream> = match target.scheme_str() {
            Some("https") => self.start_tls(host, tcp).await.map_err(|error| {
                OutboundError::NotConnected(format!("TLS with {host}:{port} failed: {error}"))
            })?,
            _ => Box::new(tcp),
        };
        Ok(OutboundStream {
            stream,
            is_forwarded,
            opened_at: OpenedAt(Instant::now()),
        })
    }

    async fn start_tls(&self, host: &str, tcp: TcpStream) -> io::Result<Box<dyn Stream>> {
        let name = server_name(host.trim_matches(['[', ']']))?;
        let tls = TlsConnector::from(Arc::clone(&self.tls));
        Ok(Box::new(tls.connect(name, tcp).await?))
    }

    /// The operator of the node has chosen this address, so it need not be permitted.
    async fn dial_proxy(&self, proxy: &OutboundProxy) -> Result<TcpStream, OutboundError> {
        let failed = |reason: String| {
            let address = &proxy.address;
            OutboundError::NotConnected(format!(
                "cannot connect to the proxy {address} (outbound.proxy): {reason}"
            ))
        };
        let (host, _) = host_and_port(&proxy.address.0);
        let addresses = match literal(host) {
            Some(address) => vec![address],
            None => {
                let found = self.resolver.lookup.look_up(host).await;
                found.map_err(|error| failed(error.to_string()))?
            }
        };
        dial(&proxy.address.0, addresses).await.map_err(failed)
    }

    /// A tunnel to the first target that the proxy reaches.
    async fn tunnel(
        &self,
        proxy: &OutboundProxy,
        targets: Vec<String>,
    ) -> Result<TcpStream, OutboundError> {
        let share = CONNECT_TIMEOUT / u32::try_from(targets.len().max(1)).unwrap_or(u32::MAX);
        let mut failure = String::new();
        for target in targets {
            let mut stream = self.dial_proxy(proxy).await?;
            match timeout(share, proxy.open_tunnel(&mut stream, &target)).await {
                Ok(Ok(())) => return Ok(stream),
                Ok(Err(error)) => failure = format!("{target}: {error}"),
                Err(_) => failure = format!("{target}: it did not answer"),
            }
        }
        let address = &proxy.address;
        Err(OutboundError::NotConnected(format!(
            "the proxy {address} opened no tunnel to {failure}"
        )))
    }
}

fn host_and_port(uri: &Uri) -> (&str, u16) {
    let usual = if uri.scheme_str() == Some("https") {
        443
    } else {
        80
    };
    (
        uri.host().unwrap_or_default(),
        uri.port_u16().unwrap_or(usual),
    )
}

/// Dials only these addresses, those of IPv4 and IPv6 side by side (RFC 8305).
async fn dial(target: &Uri, addresses: Vec<IpAddr>) -> Result<TcpStream, String> {
    let (_, port) = host_and_port(target);
    let sockets = addresses.into_iter().map(|ip| SocketAddr::new(ip, port));
    let sockets: Vec<_> = sockets.collect();
    let resolved =
        service_fn(move |_: Name| ready(Ok::<_, Infallible>(sockets.clone().into_iter())));
    let mut connector = HttpConnector::new_with_resolver(resolved);
    connector.enforce_http(false);
    connector.set_nodelay(true);
    connector.set_keepalive(Some(KEEPALIVE_TIME));
    connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
    match connector.call(target.clone()).await {
        Ok(stream) => Ok(stream.into_inner()),
        Err(error) => {
            Err(ErrorChain(std::error::Error::source(&error).unwrap_or(&error)).to_string())
        }
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<OutboundStream>;
    type Error = OutboundError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, OutboundError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), OutboundError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, target: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move {
            // The lookup and the handshake have time too.
            let time_limit = 2 * CONNECT_TIMEOUT;
            match timeout(time_limit, connector.connect(&target)).await {
                Ok(connected) => connected.map(TokioIo::new),
                Err(_) => Err(connector.timed_out(&target, time_limit)),
            }
        })
    }
}

impl Connection for OutboundStream {
    fn connected(&self) -> Connected {
        Connected::new()
            .proxy(self.is_forwarded)
            .extra(self.opened_at)
    }
}

impl AsyncRead for OutboundStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for OutboundStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
