//! Accepts the connections of Kafka's clients, and waits for them when the node stops.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use flotilla_ingress::{Callers, serve_connections};
use flotilla_local::LocalBroker;
use flotilla_net::{
    Conditions, Connection, Listener, Port, PortLimits, RefusalMessages, RemoteCertificate,
    Security, is_refused_certificate,
};
use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use crate::config::KafkaConfig;
use crate::connection;
use crate::meters::Meters;
use crate::session::Session;
use crate::session::departures::Departures;
use crate::session::member_ids::MemberIds;
use crate::session::share_drain::ShareDrain;
use crate::session::topic_ids::TopicNames;
use crate::socket::Stream;

/// The port for Kafka's clients.
#[derive(Clone)]
pub struct KafkaServer {
    config: Arc<KafkaConfig>,
    callers: Callers,
    local: Arc<dyn LocalBroker>,
    member_ids: Arc<MemberIds>,
    departures: Arc<Departures>,
    all_topic_names: Arc<TopicNames>,
    share_drain: ShareDrain,
    conditions: Conditions,
}

impl KafkaServer {
    pub fn new(config: KafkaConfig, callers: Callers, local: Arc<dyn LocalBroker>) -> Self {
        Self {
            config: Arc::new(config),
            callers,
            local,
            member_ids: Arc::new(MemberIds::new()),
            departures: Arc::default(),
            all_topic_names: Arc::default(),
            share_drain: ShareDrain::default(),
            conditions: Conditions::default(),
        }
    }

    /// Lets `share_drain` wait for the share consumers of this port.
    #[must_use]
    pub fn with_share_drain(self, share_drain: ShareDrain) -> Self {
        Self {
            share_drain,
            ..self
        }
    }

    /// Reports clients that need an operator in `conditions`.
    #[must_use]
    pub fn with_conditions(self, conditions: Conditions) -> Self {
        Self { conditions, ..self }
    }

    /// Serves until `stop` is cancelled, and returns when all requests in progress have a response, or after
    /// [`KafkaConfig::drain_limit`].
    pub fn serve(
        self,
        listener: Port,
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
                // Kafka's protocol cannot send an error before the first request.
                refusals: RefusalMessages {
                    too_many: Arc::default(),
                    plaintext: Arc::default(),
                },
                handshake_limit: config.unfinished_timeout,
            };
            let listener = Listener::new(listener, security, limits);
            let (stopping, drain_timeout) = (stop.clone(), config.drain_limit);
            let serve = move |connection: Connection| {
                let (address, certificate) = (connection.address(), connection.remote().clone());
                self.serve_connection(connection, address, certificate, stop.clone())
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
    pub fn serve_connection<S: Stream>(
        &self,
        mut stream: S,
        address: SocketAddr,
        certificate: RemoteCertificate,
        stop: CancellationToken,
    ) -> impl Future<Output = ()> + use<S> {
        let (config, member_ids) = (Arc::clone(&self.config), Arc::clone(&self.member_ids));
        let mut session = Session::new(
            config,
            self.callers.clone(),
            Arc::clone(&self.local),
            member_ids,
            address,
            certificate,
        );
        session.shares.drain = self.share_drain.clone();
        session.departures = Arc::clone(&self.departures);
        session.all_topic_names = Arc::clone(&self.all_topic_names);
        session.conditions = self.conditions.clone();
        session.is_plain = stream.plain().is_some();
        async move { connection::serve(stream, Arc::new(session), &stop).await }
    }
}

/// The client only sees that its connection is closed.
fn on_failed_handshake(client: SocketAddr, error: &io::Error) {
    // Health checks connect without sending anything, which is not logged.
    if is_refused_certificate(error) {
        tracing::warn!(%client, %error, "refused the certificate of a Kafka client: it needs one for client authentication that an authority of tls.ca_file has signed, and that has not expired");
    } else if error.kind() == io::ErrorKind::InvalidData {
        tracing::warn!(%client, %error, "the TLS handshake of a Kafka client failed: it needs security.protocol=SSL or SASL_SSL, and must trust the certificate of this node");
    }
}
