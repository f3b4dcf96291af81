//! Opens connections to other nodes. The trait allows simulations to use their own network.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use flotilla_net::memory::budget;
use flotilla_net::{Keyring, Source, connect_tcp};
use flotilla_protocol::limits::{
    GRPC_CONNECTION_WINDOW_BYTES, GRPC_FRAME_BYTES, GRPC_STREAM_WINDOW_BYTES,
};
use flotilla_types::NodeId;
use hyper_util::rt::TokioIo;
use tokio::time::timeout;
use tonic::codegen::http::Uri;
use tonic::transport::{Channel, Endpoint, Error};
use tower::service_fn;

use super::wire::PeerStream;

/// Timeout of TCP's handshake, and of the response to a ping of HTTP/2. Callers may set a shorter one.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(5);
/// The same for the handshakes of TCP and TLS together.
const HANDSHAKES_MAX: Duration = ROUND_TRIP_MAX.saturating_mul(2);

type Connecting<'a, C> = Pin<Box<dyn Future<Output = Result<C, ConnectError>> + Send + 'a>>;

/// Why a connection could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error("invalid address {address:?}: expected host:port")]
    Address { address: String, source: Error },
    #[error("cannot connect to {address}")]
    Connect { address: String, source: Error },
    #[error("cannot open a connection to {address}")]
    Dial { address: String, source: io::Error },
}

/// The address to connect to, and the node that is expected there.
#[derive(Clone, Copy, Debug)]
pub struct Destination<'a> {
    /// `None` if any node of the cluster is acceptable.
    pub node: Option<NodeId>,
    /// In the form `host:port`.
    pub address: &'a str,
}

/// Opens connections to other nodes.
pub trait Connector: Send + Sync + 'static {
    /// Opens a connection for frames.
    fn dial<'a>(&'a self, to: Destination<'a>) -> Connecting<'a, Box<dyn PeerStream>>;

    /// Opens a connection for gRPC calls.
    fn connect<'a>(&'a self, to: Destination<'a>) -> Connecting<'a, Channel>;
}

/// Opens connections over TCP.
#[derive(Clone)]
pub struct TcpConnector {
    source: Source,
    /// If set, connections use TLS, and nodes authenticate each other with certificates.
    keyring: Option<Arc<Keyring>>,
}

/// The protocol of a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Protocol {
    Frames,
    Calls,
}

impl TcpConnector {
    pub fn new(source: Source, keyring: Option<Arc<Keyring>>) -> Self {
        Self { source, keyring }
    }

    async fn open(
        &self,
        node: Option<NodeId>,
        address: &str,
        protocol: Protocol,
    ) -> io::Result<Box<dyn PeerStream>> {
        let stream = connect_tcp(address, self.source, ROUND_TRIP_MAX).await?;
        match &self.keyring {
            None => Ok(Box::new(stream)),
            Some(keyring) => {
                let is_http_2 = protocol == Protocol::Calls;
                Ok(Box::new(keyring.dial(node, is_http_2, stream).await?))
            }
        }
    }
}

impl Connector for TcpConnector {
    fn dial<'a>(&'a self, to: Destination<'a>) -> Connecting<'a, Box<dyn PeerStream>> {
        Box::pin(async move {
            let opening = self.open(to.node, to.address, Protocol::Frames);
            let opened = timeout(HANDSHAKES_MAX, opening)
                .await
                .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            opened.map_err(|source| ConnectError::Dial {
                address: to.address.to_owned(),
                source,
            })
        })
    }

    fn connect<'a>(&'a self, to: Destination<'a>) -> Connecting<'a, Channel> {
        Box::pin(async move {
            let uri = format!("http://{}", to.address);
            let endpoint = Endpoint::from_shared(uri).map_err(|source| ConnectError::Address {
                address: to.address.to_owned(),
                source,
            })?;
            let (this, node) = (self.clone(), to.node);
            let connector = service_fn(move |uri: Uri| {
                let this = this.clone();
                async move {
                    let address = uri.authority().map_or("", |address| address.as_str());
                    let opened = this.open(node, address, Protocol::Calls).await;
                    opened.map(TokioIo::new)
                }
            });
            endpoint
                .connect_timeout(HANDSHAKES_MAX)
                .initial_stream_window_size(budget().window_bytes(GRPC_STREAM_WINDOW_BYTES))
                .initial_connection_window_size(GRPC_CONNECTION_WINDOW_BYTES)
                .max_frame_size(GRPC_FRAME_BYTES)
                .http2_keep_alive_interval(Duration::from_secs(2))
                .keep_alive_timeout(ROUND_TRIP_MAX)
                .keep_alive_while_idle(true)
                .connect_with_connector(connector)
                .await
                .map_err(|source| ConnectError::Connect {
                    address: to.address.to_owned(),
                    source,
                })
        })
    }
}
