//! Accepts the connections of Kafka's clients, and waits for them when the node stops.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::NodeId;
use flotilla_ingress::{Callers, serve_connections};
use flotilla_net::{
    Connection, Listener, PortLimits, RefusalMessages, RemoteCertificate, Security,
};
use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::connection;
use crate::meters::Meters;
use crate::session::Session;
use crate::session::member_ids::MemberIds;

/// Configuration of the port for Kafka's clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaConfig {
    pub node: NodeId,
    pub listener: KafkaListener,
    /// Whether a topic is created when a client asks for it or writes to it.
    pub creates_topics: bool,
    pub connections_max: usize,
    /// Time after which a connection without a request is closed.
    pub idle_limit: Duration,
    /// Time limit for the rest of a request, and for a TLS handshake.
    pub unfinished_limit: Duration,
    /// Time limit for a client that does not read its responses.
    pub write_stall_limit: Duration,
    /// Time limit for requests in progress when the node stops.
    pub drain_limit: Duration,
}

/// One of the ports of a node. A client gets the addresses that the other nodes have for the same listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KafkaListener {
    Main,
    /// For clients in another network, for example outside of the containers.
    External,
}

impl KafkaConfig {
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            listener: KafkaListener::Main,
            creates_topics: true,
            connections_max: 10_000,
            idle_limit: Duration::from_secs(10 * 60),
            unfinished_limit: Duration::from_secs(30),
            write_stall_limit: Duration::from_secs(30),
            drain_limit: Duration::from_secs(5),
        }
    }
}

/// The port for Kafka's clients.
#[derive(Clone)]
pub struct KafkaServer {
    config: Arc<KafkaConfig>,
    callers: Callers,
    member_ids: Arc<MemberIds>,
}

impl KafkaServer {
    pub fn new(config: KafkaConfig, callers: Callers) -> Self {
        Self {
            config: Arc::new(config),
            callers,
            member_ids: Arc::new(MemberIds::new()),
        }
    }

    /// Serves until `stop` is cancelled, and returns when all requests in progress have a response, or after
    /// [`KafkaConfig::drain_limit`].
    pub fn serve(
        self,
        listener: TcpListener,
        security: Security,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        let meters = Meters::new();
        let config = Arc::clone(&self.config);
        Box::pin(async move {
            let limits = PortLimits {
                connections_max: config.connections_max,
                open: meters.connections,
                refused: meters.connections_refused,
                // Kafka's protocol has no words for a client that has not asked anything.
                refusals: RefusalMessages {
                    too_many: Arc::default(),
                    plaintext: Arc::default(),
                },
                handshake_limit: config.unfinished_limit,
            };
            let listener = Listener::new(listener, security, limits);
            let (stopping, drain_timeout) = (stop.clone(), config.drain_limit);
            let serve = move |connection: Connection| {
                let remote = (connection.address(), connection.remote().clone());
                self.serve_connection(connection, remote, stop.clone())
            };
            if !serve_connections(
                listener,
                stopping,
                drain_timeout,
                on_failed_handshake,
                serve,
            )
            .await
            {
                tracing::warn!("closed connections of Kafka's clients with requests in progress");
            }
        })
    }

    /// Serves one client, given its address and its certificate.
    pub fn serve_connection<S: AsyncRead + AsyncWrite>(
        &self,
        stream: S,
        remote: (SocketAddr, RemoteCertificate),
        stop: CancellationToken,
    ) -> impl Future<Output = ()> + use<S> {
        let (config, member_ids) = (Arc::clone(&self.config), Arc::clone(&self.member_ids));
        let session = Session::new(config, self.callers.clone(), member_ids, remote);
        async move { connection::serve(stream, Arc::new(session), &stop).await }
    }
}

/// The client only sees that its connection is closed.
fn on_failed_handshake(client: SocketAddr, error: &io::Error) {
    // Health checks connect without sending anything.
    if error.kind() == io::ErrorKind::InvalidData {
        tracing::warn!(%client, %error, "the TLS handshake of a Kafka client failed: it needs security.protocol=SSL or SASL_SSL, and must trust the certificate of this node");
    }
}
