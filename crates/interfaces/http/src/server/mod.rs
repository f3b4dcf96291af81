//! The HTTP server: routes, limits and configuration.

use flotilla_ingress::Callers;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::http::header;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::IntoResponse;
use axum::routing::get;
use flotilla_net::Security;
use futures::future::BoxFuture;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::console::ConsoleConfig;
use crate::health::{health, livez, readyz};
use crate::metrics::metrics;
use crate::origins::{AllowedOrigins, check_origin};
use crate::problem::{method_not_allowed, route_not_found};
use crate::state::HttpState;
use crate::status::NodeStatus;
use crate::{
    access, cluster, connect, connections, connectors, console, groups, history, meters, publish,
    records, scheduled, schemas, search, service_messages, services, subscription_answers,
    subscriptions, tail, topics, trace,
};

/// Renders the metrics of the process in the text format of Prometheus.
pub type MetricsText = Arc<dyn Fn() -> String + Send + Sync>;

/// Limits of the HTTP port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpConfig {
    /// Origins of web pages that can call the node.
    pub allowed_origins: AllowedOrigins,
    pub console: ConsoleConfig,
    /// Maximum size of a request body in bytes. Larger requests are refused with 413.
    pub body_bytes_max: usize,
    /// Maximum size of the bodies of all requests in progress, in bytes. Further requests are refused with 503.
    pub bodies_bytes_max: usize,
    /// Time limit for receiving a request body. After that, the request is refused with 408.
    pub body_limit: Duration,
    /// Time limit for receiving the headers of a request.
    pub header_timeout: Duration,
    /// Time after which a connection without a request is closed.
    pub idle_limit: Duration,
    /// Time limit for a client that does not read its response. After that, the connection is closed.
    pub write_stall_limit: Duration,
    /// Maximum number of connections. Further connections are refused with 503.
    pub connections_max: usize,
    /// Maximum number of open live tails. Further ones are refused with 503.
    pub tails_max: usize,
    /// Time limit for requests in progress when the server stops.
    pub drain_limit: Duration,
}

/// The HTTP port of one node.
pub struct HttpServer {
    config: HttpConfig,
    routes: Router,
    state: HttpState,
}

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Flotilla",
        description = "Publish records over HTTP, read them, and manage topics, schemas, consumer groups, \
            subscriptions and connectors. \
            Errors are problem details (RFC 9457) with a `code` that never changes its meaning.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    tags(
        (name = "records", description = "Publish and read"),
        (name = "scheduled", description = "Publish later"),
        (name = "topics", description = "List, describe, create, change and delete topics"),
        (name = "schemas", description = "JSON Schemas of topics"),
        (name = "groups", description = "Consumer groups, their offsets and their lag"),
        (name = "subscriptions", description = "Delivery of messages to HTTP endpoints"),
        (name = "connectors", description = "Changes of PostgreSQL tables as records"),
        (name = "services", description = "The registry of services, their health, and messages and calls between them"),
        (name = "cluster", description = "Nodes, partitions, and problems with their remedies"),
        (name = "access", description = "Access rules and API keys"),
        (name = "history", description = "Lag, throughput and health of the last 24 hours"),
        (name = "node", description = "Status of the node; no authentication required"),
    ),
)]
struct Document;

impl HttpServer {
    pub fn new(
        config: HttpConfig,
        callers: Callers,
        status: Arc<dyn NodeStatus>,
        text: MetricsText,
    ) -> Self {
        let (routes, mut document) = api().split_for_parts();
        document.info.version = env!("CARGO_PKG_VERSION").to_owned();
        let document = document.to_json();
        let document = document.expect("invariant: the document can be written as JSON");
        let document: Arc<str> = document.into();
        meters::describe();
        let origins = Arc::new(config.allowed_origins.clone());
        let state = HttpState::new(&config, callers, Arc::clone(&status));
        let about_the_node = Router::new()
            .route("/readyz", get(readyz))
            .route("/health", get(health))
            .with_state(status);
        let routes = Router::new()
            .route("/livez", get(livez))
            .route("/metrics", get(metrics))
            .with_state(text)
            .merge(about_the_node)
            .merge(console::routes(&config.console))
            .route("/openapi.json", get(move || ready(openapi(&document))))
            .merge(routes.with_state(state.clone()))
            .fallback(route_not_found)
            .method_not_allowed_fallback(method_not_allowed)
            // Handlers read bodies themselves, with separate limits.
            .layer(DefaultBodyLimit::disable())
            .layer(from_fn_with_state(origins, check_origin))
            .layer(from_fn(meters::count));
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

    /// Serves until `stop` is cancelled. Then it accepts no more connections, and returns when all requests in progress
    /// have a response or after [`HttpConfig::drain_limit`].
    pub fn serve(
        self,
        listener: TcpListener,
        security: Security,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        let listener = (listener, security);
        Box::pin(connections::serve(self.config, self.routes, listener, stop))
    }
}

/// The routes that require authentication, with their documentation.
fn api() -> OpenApiRouter<HttpState> {
    OpenApiRouter::with_openapi(Document::openapi())
        .routes(routes!(publish::publish))
        .routes(routes!(scheduled::schedule))
        .routes(routes!(scheduled::list))
        .routes(routes!(scheduled::cancel))
        .routes(routes!(records::fetch, records::publish_many))
        .routes(routes!(search::search))
        .routes(routes!(tail::tail))
        .routes(routes!(trace::by_id))
        .routes(routes!(trace::by_position))
        .routes(routes!(topics::list, topics::create))
        .routes(routes!(topics::describe, topics::change, topics::delete))
        .routes(routes!(schemas::list, schemas::register))
        .routes(routes!(schemas::describe))
        .routes(routes!(groups::list))
        .routes(routes!(groups::describe, groups::delete))
        .routes(routes!(groups::set_offsets))
        .routes(routes!(subscriptions::list, subscriptions::create))
        .routes(routes!(
            subscriptions::describe,
            subscriptions::change,
            subscriptions::delete
        ))
        .routes(routes!(subscriptions::pause))
        .routes(routes!(subscriptions::resume))
        .routes(routes!(subscriptions::rewind))
        .routes(routes!(subscriptions::redrive))
        .routes(routes!(subscription_answers::test))
        .routes(routes!(connectors::list, connectors::create))
        .routes(routes!(
            connectors::describe,
            connectors::change,
            connectors::delete
        ))
        .routes(routes!(connectors::pause))
        .routes(routes!(connectors::resume))
        .routes(routes!(connectors::copy_again))
        .routes(routes!(connectors::restart))
        .routes(routes!(connectors::diagnose))
        .routes(routes!(cluster::examine))
        .routes(routes!(cluster::partitions))
        .routes(routes!(history::read))
        .routes(routes!(access::list_rules, access::change_rules))
        .routes(routes!(access::list_keys))
        .routes(routes!(access::test))
        .routes(routes!(services::list))
        .routes(routes!(services::describe, services::delete))
        .routes(routes!(services::register, services::deregister))
        .routes(routes!(services::renew))
        .routes(routes!(services::health))
        .routes(routes!(service_messages::send))
        .routes(routes!(service_messages::call))
        .routes(routes!(service_messages::graph))
}

fn openapi(document: &str) -> impl IntoResponse + use<> {
    (
        [(header::CONTENT_TYPE, "application/json")],
        document.to_string(),
    )
}
