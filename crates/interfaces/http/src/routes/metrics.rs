//! `/metrics`, in the text format of Prometheus.

use std::sync::Arc;

use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};

const TEXT_FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Renders the metrics of the process in the text format of Prometheus.
pub type MetricsText = Arc<dyn Fn() -> String + Send + Sync>;

pub(crate) async fn metrics(State(render): State<MetricsText>) -> Response {
    ([(header::CONTENT_TYPE, TEXT_FORMAT)], render()).into_response()
}
