//! Accepts connections of the text protocol, and waits for them when the server stops.

use std::sync::Arc;

use bytes::BytesMut;
use flotilla_ingress::serve_connections;
use flotilla_net::{
    Connection, Listener, Port, PortLimits, RefusalMessages, RemoteCertificate, Security,
};
use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;

use crate::backend::TextBackend;
use crate::config::TextConfig;
use crate::error::{TextCode, TextError};
use crate::meters::Meters;
use crate::response::Response;
use crate::session::Session;

/// The port of the text protocol of one node.
pub struct TextServer<B> {
    config: Arc<TextConfig>,
    backend: Arc<B>,
    meters: Arc<Meters>,
}

impl<B> Clone for TextServer<B> {
    fn clone(&self) -> Self {
        Self {
            config: Arc::clone(&self.config),
            backend: Arc::clone(&self.backend),
            meters: Arc::clone(&self.meters),
        }
    }
}

impl<B: TextBackend> TextServer<B> {
    pub fn new(config: TextConfig, backend: Arc<B>) -> Self {
        Self {
            config: Arc::new(config),
            backend,
            meters: Arc::new(Meters::new()),
        }
    }

    /// Serves until `stop` is cancelled. Then it accepts no more connections and commands, and returns when all
    /// commands in flight have a response or after [`TextConfig::drain_limit`].
    pub fn serve(
        self,
        listener: impl Into<Port>,
        security: Security,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        let listener = listener.into();
        Box::pin(async move {
            let limits = PortLimits {
                connections_max: self.config.connections_max,
                open: self.meters.connections.clone(),
                refused: self.meters.connections_refused.clone(),
                refusals: refusals(self.config.connections_max),
                handshake_limit: self.config.unfinished_timeout,
            };
            let listener = Listener::new(listener, security, limits);
            let (stopping, drain_timeout) = (stop.clone(), self.config.drain_limit);
            let serve = move |connection: Connection| {
                let (server, stop) = (self.clone(), stop.clone());
                async move {
                    let certificate = connection.remote().clone();
                    server
                        .serve_connection(connection, &certificate, &stop)
                        .await;
                }
            };
            // A client without TLS gets an error on its connection.
            if !serve_connections(listener, stopping, drain_timeout, |_, _| {}, serve).await {
                tracing::warn!(
                    "closed text protocol connections with commands in progress after node.drain_limit_ms"
                );
            }
        })
    }

    /// Serves one connection over any stream, until its end or until `stop` is cancelled.
    pub async fn serve_connection<S>(
        &self,
        stream: S,
        certificate: &RemoteCertificate,
        stop: &CancellationToken,
    ) where
        S: AsyncRead + AsyncWrite,
    {
        let stream = Box::pin(stream);
        let (reader, writer) = tokio::io::split(stream);
        Session::new(
            &self.config,
            self.backend.as_ref(),
            certificate,
            reader,
            writer,
        )
        .run(stop)
        .await;
    }
}

fn refusals(connections_max: usize) -> RefusalMessages {
    let too_many = format!(
        "this node has {connections_max} connections, which is the limit: try another node, or try again later"
    );
    RefusalMessages {
        too_many: error_line(TextCode::TooManyConnections, too_many),
        plaintext: error_line(TextCode::TlsRequired, "this port speaks TLS".to_owned()),
    }
}

fn error_line(code: TextCode, text: String) -> Arc<[u8]> {
    let mut out = BytesMut::new();
    Response::Error(TextError::new(code, text)).write(&mut out);
    out.as_ref().into()
}
