//! Kafka Connect's REST interface, for programs and scripts that manage connectors with it.
//!
//! ```text
//!   request ───► credentials ──► /connectors, /connector-plugins ──► the same client as /v1/connectors
//!   response ◄── errors ◄────────┘
//! ```
//!
//! Paths, bodies and statuses are those of Kafka Connect, and errors have its format. A connector always has one task,
//! with the number 0. The interface has no access to the workers themselves, so it refuses to change their log levels.

mod bodies;
mod connectors;
mod control;
mod errors;
mod file;
mod offsets;
mod plugins;
mod topics;
mod warnings;
mod worker;

use std::sync::Arc;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::middleware::{from_fn, from_fn_with_state, map_request, map_response};
use axum::routing::{MethodRouter, any, get, post, put};
use flotilla_client::{ErrorCode, WorkName};

use crate::middleware::hosts::check_host;
use crate::middleware::origins::check_origin;
use crate::middleware::{credentials, error_numbers, meters};
use crate::problem::{Problem, method_not_allowed};
use crate::state::HttpState;
use crate::status::NodeStatus;

/// The number of the only task.
const TASK: u32 = 0;

pub(super) fn routes(state: &HttpState, status: Arc<dyn NodeStatus>) -> Router {
    let origins = Arc::new(state.config.allowed_origins.clone());
    let hosts = Arc::new(state.config.connect_allowed_hosts.clone());
    let node_routes = Router::new()
        .route("/", get(worker::describe))
        .route("/health", get(worker::health))
        .with_state(status);
    let paths = connector_paths().into_iter().chain(other_paths());
    let routes = paths.fold(Router::new(), |routes, (path, methods)| {
        // Clients also send paths with a slash at the end.
        let with_slash = format!("{path}/");
        routes
            .route(path, methods.clone())
            .route(&with_slash, methods)
    });
    routes
        .with_state(state.clone())
        .merge(node_routes)
        .fallback(errors::route_not_found)
        .method_not_allowed_fallback(method_not_allowed)
        // Handlers read bodies themselves, with separate limits.
        .layer(DefaultBodyLimit::disable())
        .layer(map_request(credentials::accept_basic))
        .layer(from_fn_with_state(origins, check_origin))
        .layer(from_fn_with_state(hosts, check_host))
        .layer(map_response(error_numbers::translate))
        .layer(from_fn(meters::count))
}

type Path = (&'static str, MethodRouter<HttpState>);

fn connector_paths() -> Vec<Path> {
    vec![
        (
            "/connectors",
            get(connectors::list).post(connectors::create),
        ),
        (
            "/connectors/{name}",
            get(connectors::describe).delete(connectors::delete),
        ),
        (
            "/connectors/{name}/config",
            get(connectors::config)
                .put(connectors::replace)
                .patch(connectors::change),
        ),
        ("/connectors/{name}/status", get(control::status)),
        ("/connectors/{name}/pause", put(control::pause)),
        ("/connectors/{name}/stop", put(control::stop)),
        ("/connectors/{name}/resume", put(control::resume)),
        ("/connectors/{name}/restart", post(control::restart)),
        ("/connectors/{name}/tasks", get(control::tasks)),
        (
            "/connectors/{name}/tasks/{task}/status",
            get(control::task_status),
        ),
        (
            "/connectors/{name}/tasks/{task}/restart",
            post(control::restart_task),
        ),
        ("/connectors/{name}/topics", get(topics::list)),
        ("/connectors/{name}/topics/reset", put(topics::reset)),
        (
            "/connectors/{name}/offsets",
            get(offsets::describe)
                .patch(offsets::alter)
                .delete(offsets::reset),
        ),
    ]
}

fn other_paths() -> Vec<Path> {
    vec![
        ("/connector-plugins", get(plugins::list)),
        (
            "/connector-plugins/{plugin}/config",
            get(plugins::definitions),
        ),
        (
            "/connector-plugins/{plugin}/config/validate",
            put(plugins::validate),
        ),
        ("/admin/loggers", any(worker::refuse_loggers)),
        ("/admin/loggers/{logger}", any(worker::refuse_loggers)),
    ]
}

/// The name of a connector that should exist. There is no connector with an invalid name.
fn known_name(text: &str) -> Result<WorkName, Problem> {
    WorkName::parse(text).map_err(|_| {
        let detail = format!("there is no connector {text}");
        Problem::of_code(ErrorCode::UnknownConnector, detail)
    })
}
