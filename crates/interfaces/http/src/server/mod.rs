//! The HTTP server: accepts connections, and enforces their limits and timeouts.

mod activity;
mod connection;
mod connections;
mod response_body;
mod stall;
mod streams;

use std::sync::Arc;

use axum::Router;
use flotilla_ingress::Callers;
use flotilla_net::{Port, Security};
use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use crate::config::HttpConfig;
use crate::middleware::meters;
use crate::routes::{self, MetricsText};
use crate::state::HttpState;
use crate::status::NodeStatus;
use crate::{connect, subjects};

/// The HTTP port of one node.
pub struct HttpServer {
    config: HttpConfig,
    routes: Router,
    state: HttpState,
}

impl HttpServer {
    pub fn new(
        config: HttpConfig,
        callers: Callers,
        status: Arc<dyn NodeStatus>,
        text: MetricsText,
    ) -> Self {
        meters::describe();
        let state = HttpState::new(&config, callers, Arc::clone(&status));
        let routes = routes::router(&state, status, text);
        Self {
            config,
            routes,
            state,
        }
    }

    /// The server of Kafka Connect's REST interface, for another port. It has the same callers and the same limits, and
    /// the bodies of its requests share the memory of this server.
    pub fn kafka_connect(&self, status: Arc<dyn NodeStatus>) -> Self {
        Self {
            config: self.config.clone(),
            routes: connect::routes(&self.state, status),
            state: self.state.clone(),
        }
    }

    /// The server of the schema registry's REST interface, for another port. It shares as much as [`Self::kafka_connect`].
    pub fn schema_registry(&self) -> Self {
        Self {
            config: self.config.clone(),
            routes: subjects::routes(&self.state),
            state: self.state.clone(),
        }
    }

    /// Serves until `stop` is cancelled. Then it accepts no more connections, and returns when all requests in progress
    /// have a response or after [`HttpConfig::drain_limit`].
    pub fn serve(
        self,
        listener: Port,
        security: Security,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(connections::serve(
            self.config,
            self.routes,
            listener,
            security,
            stop,
        ))
    }
}
