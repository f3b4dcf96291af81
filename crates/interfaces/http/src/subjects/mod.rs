//! The REST interface of Confluent's Schema Registry, for its serializers and tools.
//!
//! ```text
//!   request ───► credentials ──► /subjects, /schemas, /compatibility, /config, /mode ──► the gRPC service `Subjects`
//!   response ◄── errors ◄────────┘
//! ```
//!
//! Paths, bodies, statuses and the numbers of errors are Confluent's. This module only translates: the broker parses the
//! schemas, and checks the rights of the caller. Features that the registry does not have are refused by name.

mod bodies;
mod compatibility;
mod errors;
mod media_types;
mod metadata;
mod parameters;
mod registration;
mod schemas;
mod settings;
mod unsupported;
mod versions;

use std::sync::Arc;

use axum::extract::DefaultBodyLimit;
use axum::middleware::{from_fn, from_fn_with_state, map_request, map_response};
use axum::routing::{MethodRouter, get, post};
use axum::{Json, Router};
use serde_json::{Value, json};

use crate::extract::Caller;
use crate::middleware::hosts::check_host;
use crate::middleware::origins::check_origin;
use crate::middleware::{credentials, error_numbers, meters};
use crate::problem::method_not_allowed;
use crate::state::HttpState;

/// The name of the only context.
const CONTEXT: &str = ".";

pub(super) fn routes(state: &HttpState) -> Router {
    let origins = Arc::new(state.config.allowed_origins.clone());
    let hosts = Arc::new(state.config.registry_allowed_hosts.clone());
    let root = Router::new().route("/", get(describe).post(describe));
    let paths = subject_paths().into_iter().chain(other_paths());
    let routes = paths.fold(root, |routes, (path, methods)| {
        // Clients also send paths with a slash at the end.
        let with_slash = format!("{path}/");
        routes
            .route(path, methods.clone())
            .route(&with_slash, methods)
    });
    routes
        .with_state(state.clone())
        .fallback(unsupported::route_not_found)
        .method_not_allowed_fallback(method_not_allowed)
        // Handlers read bodies themselves, with separate limits.
        .layer(DefaultBodyLimit::disable())
        .layer(map_request(credentials::accept_basic))
        .layer(from_fn_with_state(origins, check_origin))
        .layer(from_fn_with_state(hosts, check_host))
        .layer(map_response(error_numbers::translate))
        .layer(from_fn(media_types::negotiate))
        .layer(from_fn(meters::count))
}

type Path = (&'static str, MethodRouter<HttpState>);

fn subject_paths() -> Vec<Path> {
    vec![
        ("/subjects", get(versions::list_subjects)),
        (
            "/subjects/{subject}",
            post(registration::look_up).delete(versions::delete_all),
        ),
        (
            "/subjects/{subject}/metadata",
            get(versions::latest_with_metadata),
        ),
        (
            "/subjects/{subject}/versions",
            get(versions::list).post(registration::register),
        ),
        (
            "/subjects/{subject}/versions/{version}",
            get(versions::describe).delete(versions::delete),
        ),
        (
            "/subjects/{subject}/versions/{version}/schema",
            get(versions::text),
        ),
        (
            "/subjects/{subject}/versions/{version}/referencedby",
            get(versions::referenced_by),
        ),
        (
            "/compatibility/subjects/{subject}/versions",
            post(compatibility::with_subject),
        ),
        (
            "/compatibility/subjects/{subject}/versions/{version}",
            post(compatibility::with_version),
        ),
    ]
}

fn other_paths() -> Vec<Path> {
    let config = get(settings::config)
        .put(settings::set_config)
        .delete(settings::reset_config);
    let mode = get(settings::mode)
        .put(settings::set_mode)
        .delete(settings::reset_mode);
    vec![
        ("/schemas", get(schemas::list)),
        ("/schemas/types", get(schemas::types)),
        ("/schemas/ids/{id}", get(schemas::by_id)),
        ("/schemas/ids/{id}/schema", get(schemas::text)),
        ("/schemas/ids/{id}/subjects", get(schemas::subjects)),
        ("/schemas/ids/{id}/versions", get(schemas::versions)),
        ("/schemas/guids/{guid}", get(schemas::by_guid)),
        ("/schemas/guids/{guid}/ids", get(schemas::ids_of_guid)),
        ("/config", config.clone()),
        ("/config/{subject}", config),
        ("/mode", mode.clone()),
        ("/mode/{subject}", mode),
        ("/contexts", get(list_contexts)),
        ("/v1/metadata/id", get(metadata::cluster_id)),
        ("/v1/metadata/version", get(metadata::version)),
    ]
}

/// Clients use it to test the connection.
async fn describe() -> Json<Value> {
    Json(json!({}))
}

async fn list_contexts(_: Caller) -> Json<[&'static str; 1]> {
    Json([CONTEXT])
}
