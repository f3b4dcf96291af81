//! Connections to nodes: one channel per address, created on first use.

use std::collections::HashMap;
use std::error::Error;
use std::fmt;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flotilla_compute::Share;
use flotilla_dial::{ClientTls, Source, connect_tcp};
use flotilla_protocol::limits::{
    GRPC_CONNECTION_WINDOW_BYTES, GRPC_FRAME_BYTES, GRPC_KEEPALIVE_INTERVAL_MS,
    GRPC_KEEPALIVE_TIMEOUT_MS, GRPC_STREAM_WINDOW_BYTES,
};
use flotilla_protocol::{ApiError, ClusterOrigin, ErrorReason, ReadMode};
use flotilla_types::{ErrorCode, TopicName};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::Status;
use tonic::codegen::http::Uri;
use tonic::codegen::http::uri::Authority;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;

use crate::node_channel::Caller;
use crate::{ClientConfig, ClientError, NodeChannel};

/// The start of the error for a node that accepts no connection.
const UNCONNECTED: &str = "cannot connect to";
/// To clients without a user agent, nodes send errors in the format of the first version of this client.
const USER_AGENT: &str = concat!("flotilla-client/", env!("CARGO_PKG_VERSION"));

/// Creates the channel to a node from its address, `host:port`. It must not block; the channel may connect on
/// first use. See [`endpoint`] for the settings that nodes expect.
pub type ChannelFactory = Arc<dyn Fn(&str) -> Result<NodeChannel, ClientError> + Send + Sync>;

/// The current number of partitions of a topic.
type PartitionCounts = Box<dyn Fn(&TopicName) -> Option<u32> + Send + Sync>;

/// The connections of a client with the credentials of one caller.
pub(crate) struct Channels {
    connections: Arc<Connections>,
    cluster: Arc<ExpectedCluster>,
    /// Set if the client runs inside a node.
    pub(crate) local_counts: Arc<OnceLock<PartitionCounts>>,
    caller: Caller,
    read_mode: ReadMode,
}

struct Connections {
    factory: ChannelFactory,
    /// With the time of the last use.
    open: Mutex<HashMap<Box<str>, (NodeChannel, Instant)>>,
}

/// The bootstrap addresses define the cluster, even if it is restored or created again. Other addresses must lead to the same one.
struct ExpectedCluster {
    bootstrap: Vec<String>,
    origin: Mutex<Option<ClusterOrigin>>,
}

impl Channels {
    pub(crate) fn new(factory: ChannelFactory, config: &ClientConfig) -> Self {
        Self {
            connections: Connections::new(factory),
            cluster: Arc::new(ExpectedCluster {
                bootstrap: config.bootstrap.clone(),
                origin: Mutex::default(),
            }),
            local_counts: Arc::default(),
            caller: Caller::of(config),
            read_mode: ReadMode::Copy,
        }
    }

    /// Call it before the addresses that this cluster advertises are used.
    pub(crate) fn expect_cluster(&self, origin: ClusterOrigin) {
        *self.cluster.origin.lock() = Some(origin);
    }

    /// Returns separate connections to the same nodes. Responses that the application does not read fill the
    /// flow control window of their connection, which blocks all other responses on it.
    pub(crate) fn with_own_connections(&self) -> Self {
        Self {
            connections: Connections::new(Arc::clone(&self.connections.factory)),
            ..self.on_behalf_of(self.caller.clone())
        }
    }

    /// `None` unless the client runs inside a node, for one of its callers.
    pub(crate) fn principal_share(&self) -> Option<Share> {
        match &self.caller {
            Caller::Principal(principal) => Some(Share::of(principal)),
            Caller::Connection | Caller::Credentials(_) => None,
        }
    }

    pub(crate) fn compute_share(&self) -> Share {
        self.principal_share()
            .unwrap_or_else(|| Share::for_purpose("clients"))
    }

    /// Returns the same connections, used on behalf of another caller.
    pub(crate) fn on_behalf_of(&self, caller: Caller) -> Self {
        Self {
            connections: Arc::clone(&self.connections),
            cluster: Arc::clone(&self.cluster),
            local_counts: Arc::clone(&self.local_counts),
            caller,
            read_mode: self.read_mode,
        }
    }

    /// Returns the same connections, for reads that fail without a majority.
    pub(crate) fn with_confirmed_reads(&self) -> Self {
        Self {
            read_mode: ReadMode::Confirmed,
            ..self.on_behalf_of(self.caller.clone())
        }
    }

    /// Returns the channel to this address. It connects and reconnects automatically.
    pub(crate) fn get(&self, address: &str) -> Result<NodeChannel, ClientError> {
        let channel = self.connections.get(address)?;
        let is_given = self.cluster.bootstrap.iter().any(|given| given == address);
        let expected = self.cluster.origin.lock().filter(|_| !is_given);
        let channel = channel.expecting(expected).with_read_mode(self.read_mode);
        Ok(channel.on_behalf_of(self.caller.clone()))
    }
}

impl Connections {
    const UNUSED_MAX: Duration = Duration::from_secs(3_600);

    fn new(factory: ChannelFactory) -> Arc<Self> {
        let open = Mutex::default();
        Arc::new(Self { factory, open })
    }

    fn get(&self, address: &str) -> Result<NodeChannel, ClientError> {
        let mut open = self.open.lock();
        let now = Instant::now();
        if let Some((channel, used_at)) = open.get_mut(address) {
            *used_at = now;
            return Ok(channel.clone());
        }
        let channel = (self.factory)(address)?;
        // The new node may replace another one. Calls in progress keep their channels.
        open.retain(|_, (_, used_at)| now < *used_at + Self::UNUSED_MAX);
        open.insert(address.into(), (channel.clone(), now));
        Ok(channel)
    }
}

impl fmt::Debug for Channels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let open = self.connections.open.lock();
        f.debug_list().entries(open.keys()).finish()
    }
}

/// An endpoint for this address with the settings that nodes expect: large frames and windows, no delay, and
/// keepalive to detect broken connections.
pub fn endpoint(address: &str, connect_timeout: Duration) -> Result<Endpoint, ClientError> {
    let is_address = |endpoint: &Endpoint| {
        let uri = endpoint.uri();
        let has_host = uri.host().is_some_and(|host| !host.is_empty());
        let has_port = uri.port_u16().is_some_and(|port| port != 0);
        let is_all = uri.authority().is_some_and(|all| all.as_str() == address);
        has_host && has_port && is_all && !address.contains('@')
    };
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .and_then(|endpoint| endpoint.user_agent(USER_AGENT))
        .ok()
        .filter(is_address)
        .ok_or_else(|| {
            ClientError::invalid(format!(
                "{address:?} is not a node address: use host:port, for example localhost:7400"
            ))
        })?;
    Ok(endpoint
        .connect_timeout(connect_timeout)
        .tcp_nodelay(true)
        .max_frame_size(GRPC_FRAME_BYTES)
        .initial_stream_window_size(GRPC_STREAM_WINDOW_BYTES)
        .initial_connection_window_size(GRPC_CONNECTION_WINDOW_BYTES)
        .http2_keep_alive_interval(Duration::from_millis(GRPC_KEEPALIVE_INTERVAL_MS))
        .keep_alive_timeout(Duration::from_millis(GRPC_KEEPALIVE_TIMEOUT_MS))
        .keep_alive_while_idle(true))
}

/// Connects over TCP, with TLS if it is configured.
pub(crate) fn over_tcp(config: &ClientConfig) -> ChannelFactory {
    let (connect_timeout, tls) = (config.connect_timeout, config.tls.clone());
    Arc::new(move |address| {
        let endpoint = endpoint(address, connect_timeout)?;
        Ok(match tls.clone() {
            None => endpoint.connect_lazy().into(),
            Some(tls) => over_tls(&endpoint, tls, connect_timeout).into(),
        })
    })
}

fn over_tls(endpoint: &Endpoint, tls: ClientTls, timeout: Duration) -> Channel {
    endpoint.connect_with_connector_lazy(service_fn(move |uri: Uri| {
        let tls = tls.clone();
        async move {
            let address = uri.authority().map_or("", Authority::as_str);
            let stream = connect_tcp(address, Source::Any, timeout).await?;
            let encrypted = tls.connect(uri.host().unwrap_or_default(), stream).await?;
            io::Result::Ok(TokioIo::new(encrypted))
        }
    }))
}

/// Converts the status of a failed call to the node at this address. If the connection could not be
/// established, no request was sent, so the error is definite. Other transport errors are not.
pub(crate) fn read_status(address: &str, status: &Status) -> ApiError {
    let mut error = ApiError::from_status(status);
    if has_missed_node(status, &error) {
        let cause = causes(status)
            .last()
            .map(ToString::to_string)
            .unwrap_or_else(|| status.message().to_owned());
        let message = format!("{UNCONNECTED} {address}: {cause}");
        return ApiError::new(ErrorCode::LeaderNotAvailable, message);
    }
    // The client's own timeout has ended the call. The connection is still usable.
    if causes(status).any(|error| error.is::<tonic::TimeoutExpired>()) {
        let message = format!("node {address} does not answer in time");
        return ApiError::new(ErrorCode::Timeout, message);
    }
    // Describes a broken connection. Errors that the node itself has returned are unchanged.
    if let Some(cause) = causes(status).last() {
        error.message = format!("the connection to {address} broke: {cause}");
    }
    error
}

/// Keeps the better explanation of why several nodes have failed. A node that responds knows more than one that is down.
pub(crate) fn more_telling(earlier: ApiError, later: ApiError) -> ApiError {
    let is_down = |error: &ApiError| error.message.starts_with(UNCONNECTED);
    match is_down(&later) && !is_down(&earlier) {
        true => earlier,
        false => later,
    }
}

/// Whether the node closed the connection before the request was sent. The error of an earlier attempt may contain
/// the reason: a node that refuses a connection says why, but a client that is slow to send its request misses it.
pub(crate) fn is_closed_early(error: &ApiError) -> bool {
    // The text of the HTTP library for requests that were never sent.
    error.message.ends_with(": connection closed")
}

/// Whether a call ended because there was no connection to the node, or because its address leads to another cluster.
pub(crate) fn is_unconnected(status: &Status) -> bool {
    has_missed_node(status, &ApiError::from_status(status))
}

fn has_missed_node(status: &Status, decoded: &ApiError) -> bool {
    causes(status).any(|error| error.is::<tonic::ConnectError>())
        || decoded.reason() == Some(ErrorReason::WrongAdvertisedAddress)
}

fn causes(status: &Status) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(status.source(), |&error| error.source())
}
