//! Accepts HTTP connections, and waits for them when the server stops.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use flotilla_client::ErrorCode;
use flotilla_net::{Connection, Listener, Port, PortLimits, RefusalMessages, Security};
use metrics::{counter, describe_counter, describe_gauge, gauge};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::connection::ConnectionServer;
use crate::config::HttpConfig;
use crate::problem::{Problem, ProblemCode};

const OPEN: &str = "flotilla_http_connections";
const REFUSED: &str = "flotilla_http_connections_refused_total";

pub(crate) async fn serve(
    config: HttpConfig,
    routes: Router,
    listener: Port,
    security: Security,
    stop: CancellationToken,
) {
    describe_gauge!(OPEN, "Open connections to the HTTP port");
    describe_counter!(
        REFUSED,
        "Connections to the HTTP port that were refused because of the connection limit"
    );
    let limits = PortLimits {
        connections_max: config.connections_max,
        open: gauge!(OPEN),
        refused: counter!(REFUSED),
        refusals: refusals(config.connections_max),
        handshake_limit: config.header_timeout,
    };
    let mut listener = Listener::new(listener, security, limits);
    let mut connections = Connections::new(config, routes);
    while let Some(connection) = stop.run_until_cancelled(listener.accept()).await {
        connections.start(connection);
    }
    drop(listener);
    connections.drain().await;
}

/// The open connections. Dropping this value closes them immediately.
struct Connections {
    server: ConnectionServer,
    drain_timeout: Duration,
    /// Closes the connections gracefully.
    stop: CancellationToken,
    tasks: JoinSet<()>,
}

impl Connections {
    fn new(config: HttpConfig, routes: Router) -> Self {
        let stop = CancellationToken::new();
        Self {
            drain_timeout: config.drain_limit,
            server: ConnectionServer::new(config, routes, stop.clone()),
            stop,
            tasks: JoinSet::new(),
        }
    }

    fn start(&mut self, connection: Connection) {
        while self.tasks.try_join_next().is_some() {}
        self.tasks.spawn(self.server.clone().serve(connection));
    }

    async fn drain(mut self) {
        self.stop.cancel();
        let finished = async { while self.tasks.join_next().await.is_some() {} };
        if timeout(self.drain_timeout, finished).await.is_err() {
            tracing::warn!(
                "closed HTTP connections with requests in progress after node.drain_limit_ms"
            );
        }
    }
}

fn refusals(connections_max: usize) -> RefusalMessages {
    let detail = format!(
        "this node has {connections_max} HTTP connections, which is the limit: try another node, or try again \
         later"
    );
    let too_many = Problem::of_code(ErrorCode::Overloaded, detail).into_json();
    let plaintext = Problem::new(
        ProblemCode::TlsRequired,
        "this port speaks TLS: write https instead of http",
    );
    RefusalMessages {
        too_many: raw_response("503 Service Unavailable\r\nretry-after: 1", &too_many),
        plaintext: raw_response("400 Bad Request", &plaintext.into_json()),
    }
}

/// A complete response, after which the connection is closed.
fn raw_response(status: &str, body: &str) -> Arc<[u8]> {
    let length = body.len();
    format!(
        "HTTP/1.1 {status}\r\ncontent-type: application/problem+json\r\n\
         content-length: {length}\r\nconnection: close\r\n\r\n{body}"
    )
    .into_bytes()
    .into()
}
