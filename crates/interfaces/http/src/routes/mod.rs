//! The routes of the HTTP port, with one module for each resource.
//!
//! The doc comments of handlers, queries and bodies become the descriptions in `/openapi.json`, and the names of the bodies
//! become the names of its schemas. Bodies that the command line also prints are in `flotilla_api_json`.
//!
//! OpenAPI Generator writes a Go function `NewX` for each schema `X`. So if there is a body `NewX`, the body `X` needs another
//! name. Its `title` keeps the name of the class that openapi-python-client generates.

mod access;
mod archive;
mod cluster;
mod connectors;
mod document;
mod groups;
mod health;
mod history;
mod metrics;
mod owners;
mod quotas;
pub(crate) mod records;
mod replicas;
mod scheduled;
mod schemas;
mod services;
mod subjects;
mod subscriptions;
mod topics;
mod trace;
mod transactions;
mod verifications;

use std::sync::Arc;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::routing::get;
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use self::document::ServedDocument;
use self::health::{health, livez, primary, readyz};
use self::metrics::metrics;
use self::records::{fetch, publish, publish_many, search, tail};
use crate::console;
use crate::middleware::hosts::check_host;
use crate::middleware::origins::check_origin;
use crate::middleware::{majority, meters};
use crate::problem::{ProblemBody, method_not_allowed, route_not_found};
use crate::state::HttpState;
use crate::status::NodeStatus;

pub use self::metrics::MetricsText;

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Flotilla",
        description = "Publish records over HTTP, read them, and manage topics, schemas, consumer groups, \
            subscriptions and connectors. \
            Errors are problem details (RFC 9457) with a `code` that never changes its meaning.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    components(schemas(ProblemBody)),
    tags(
        (name = "records", description = "Publish and read"),
        (name = "scheduled", description = "Publish later"),
        (name = "topics", description = "List, describe, create, change and delete topics"),
        (name = "schemas", description = "JSON Schemas of topics"),
        (name = "subjects", description = "Read the schema registry"),
        (name = "groups", description = "Consumer groups, their offsets and their lag"),
        (name = "transactions", description = "Write to several topics and commit offsets, all or nothing"),
        (name = "subscriptions", description = "Delivery of messages to HTTP endpoints and to queues"),
        (name = "queues", description = "Receive messages from a queue, and settle them"),
        (name = "connectors", description = "Changes of PostgreSQL tables as records"),
        (name = "services", description = "The registry of services, their health, and messages and calls between them"),
        (name = "cluster", description = "Nodes, partitions, and problems with their remedies"),
        (name = "access", description = "Access rules and API keys"),
        (name = "quotas", description = "Limits on what one principal can use"),
        (name = "history", description = "Lag, throughput and health of the last 24 hours"),
        (name = "node", description = "Status of the node; no authentication required"),
    ),
)]
struct Document;

/// All routes, with their middleware.
pub(crate) fn router(state: &HttpState, status: Arc<dyn NodeStatus>, text: MetricsText) -> Router {
    let (routes, description) = api().split_for_parts();
    let document = Arc::new(ServedDocument::new(description, state.config.has_tls));
    let origins = Arc::new(state.config.allowed_origins.clone());
    let hosts = Arc::new(state.config.allowed_hosts.clone());
    let node_routes = Router::new()
        .route("/readyz", get(readyz))
        .route("/primary", get(primary))
        .route("/health", get(health))
        .with_state(Arc::clone(&status));
    Router::new()
        .route("/livez", get(livez))
        .route("/metrics", get(metrics))
        .with_state((text, state.config.metrics_key))
        .merge(node_routes)
        .merge(console::routes(&state.config.console))
        .route("/openapi.json", get(document::serve).with_state(document))
        .merge(routes.with_state(state.clone()))
        .fallback(route_not_found)
        .method_not_allowed_fallback(method_not_allowed)
        // Handlers read bodies themselves, with separate limits.
        .layer(DefaultBodyLimit::disable())
        .layer(from_fn_with_state(status, majority::report))
        .layer(from_fn_with_state(origins, check_origin))
        .layer(from_fn_with_state(hosts, check_host))
        .layer(from_fn(meters::count))
}

/// The routes that require authentication, with their documentation.
fn api() -> OpenApiRouter<HttpState> {
    OpenApiRouter::with_openapi(Document::openapi())
        .routes(routes!(publish::publish))
        .routes(routes!(scheduled::schedule))
        .routes(routes!(scheduled::list, scheduled::cancel_matching))
        .routes(routes!(scheduled::list_failed, scheduled::discard))
        .routes(routes!(scheduled::redrive))
        .routes(routes!(scheduled::cancel))
        .routes(routes!(fetch::fetch, publish_many::publish_many))
        .routes(routes!(search::search))
        .routes(routes!(tail::tail))
        .routes(routes!(trace::by_id))
        .routes(routes!(trace::by_position))
        .routes(routes!(trace::by_assigned_id))
        .routes(routes!(topics::list, topics::create))
        .routes(routes!(topics::describe, topics::change, topics::delete))
        .routes(routes!(replicas::set_factor))
        .routes(routes!(replicas::set_factor_of_all))
        .routes(routes!(replicas::moves, replicas::reassign))
        .routes(routes!(schemas::list, schemas::register))
        .routes(routes!(schemas::describe))
        .routes(routes!(subjects::list))
        .routes(routes!(subjects::describe))
        .routes(routes!(subjects::describe_version))
        .routes(routes!(subjects::describe_id))
        .routes(routes!(groups::list))
        .routes(routes!(groups::describe, groups::delete))
        .routes(routes!(groups::set_offsets))
        .routes(routes!(transactions::list))
        .routes(routes!(transactions::describe))
        .routes(routes!(transactions::commit))
        .routes(routes!(transactions::abort))
        .routes(routes!(subscriptions::list, subscriptions::create))
        .routes(routes!(
            subscriptions::describe,
            subscriptions::change,
            subscriptions::delete
        ))
        .routes(routes!(subscriptions::pause))
        .routes(routes!(subscriptions::resume))
        .routes(routes!(subscriptions::rewind::rewind))
        .routes(routes!(
            subscriptions::redrive,
            subscriptions::cancel_redrives
        ))
        .routes(routes!(subscriptions::test))
        .routes(routes!(subscriptions::queues::receive))
        .routes(routes!(subscriptions::queues::settle))
        .routes(routes!(subscriptions::queues::leases))
        .routes(routes!(subscriptions::retries::list))
        .routes(routes!(subscriptions::retries::start))
        .routes(routes!(owners::set_for_subscription))
        .routes(routes!(owners::set_for_connector))
        .routes(routes!(connectors::list, connectors::create))
        .routes(routes!(
            connectors::describe,
            connectors::change,
            connectors::delete
        ))
        .routes(routes!(connectors::pause))
        .routes(routes!(connectors::resume))
        .routes(routes!(connectors::copy_again))
        .routes(routes!(connectors::accept_gaps))
        .routes(routes!(connectors::restart))
        .routes(routes!(connectors::diagnose))
        .routes(routes!(
            verifications::start,
            verifications::describe,
            verifications::cancel
        ))
        .routes(routes!(cluster::examine))
        .routes(routes!(cluster::partitions))
        .routes(routes!(cluster::stop_check::can_stop))
        .routes(routes!(archive::describe))
        .routes(routes!(quotas::list))
        .routes(routes!(quotas::change, quotas::delete))
        .routes(routes!(quotas::usage))
        .routes(routes!(history::read))
        .routes(routes!(access::list_rules, access::change_rules))
        .routes(routes!(access::list_keys))
        .routes(routes!(access::preview))
        .routes(routes!(access::test))
        .routes(routes!(services::list))
        .routes(routes!(services::describe, services::delete))
        .routes(routes!(services::register, services::deregister))
        .routes(routes!(services::renew))
        .routes(routes!(services::health))
        .routes(routes!(services::messages::send))
        .routes(routes!(services::messages::call))
        .routes(routes!(services::messages::graph))
}
