//! The node as a worker of Kafka Connect.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use flotilla_client::ErrorCode;
use serde::Serialize;

use crate::extract::Caller;
use crate::problem::Problem;
use crate::status::NodeStatus;

/// The release of Kafka whose REST interface this is. Clients derive from it which requests they can send.
const KAFKA_VERSION: &str = "4.0.0";
const OWN_VERSION: &str = concat!("flotilla-", env!("CARGO_PKG_VERSION"));

#[derive(Serialize)]
pub(super) struct WorkerBody {
    version: &'static str,
    commit: &'static str,
    kafka_cluster_id: String,
}

#[derive(Serialize)]
pub(super) struct HealthBody {
    status: &'static str,
    message: String,
}

pub(super) async fn describe(State(status): State<Arc<dyn NodeStatus>>) -> Json<WorkerBody> {
    Json(WorkerBody {
        version: KAFKA_VERSION,
        commit: OWN_VERSION,
        kafka_cluster_id: status.report().cluster.to_string(),
    })
}

pub(super) async fn health(
    State(status): State<Arc<dyn NodeStatus>>,
) -> (StatusCode, Json<HealthBody>) {
    let report = status.report();
    let (code, status, message) = if report.is_ready() {
        let message = "the node is ready to handle requests".to_owned();
        (StatusCode::OK, "healthy", message)
    } else {
        let message = report.not_ready.join("; ");
        (StatusCode::SERVICE_UNAVAILABLE, "starting", message)
    };
    (code, Json(HealthBody { status, message }))
}

pub(super) async fn refuse_loggers(_: Caller) -> Problem {
    let detail = "log levels cannot be changed with this interface: set log.level of the nodes";
    Problem::of_code(ErrorCode::PermissionDenied, detail.to_owned())
}
