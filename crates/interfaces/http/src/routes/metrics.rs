//! `/metrics`, in the text format of Prometheus.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use flotilla_identity::{ApiKey, ApiKeyHash};
use flotilla_types::ErrorCode;

use crate::extract::token;
use crate::problem::Problem;

const TEXT_FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Renders the metrics of the process in the text format of Prometheus.
pub type MetricsText = Arc<dyn Fn() -> String + Send + Sync>;

/// The key is not one of the cluster's, so that metrics can be read while the node cannot check those.
pub(crate) async fn metrics(
    State((render, required)): State<(MetricsText, Option<ApiKeyHash>)>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    if let Some(required) = required {
        let shown = token(&headers)?.and_then(|token| ApiKey::parse(token).ok());
        if shown.is_none_or(|key| key.hash() != required) {
            let detail = "send the key in http.metrics_key_file as `Authorization: Bearer KEY`";
            return Err(Problem::of_code(
                ErrorCode::Unauthenticated,
                detail.to_owned(),
            ));
        }
    }
    Ok(([(header::CONTENT_TYPE, TEXT_FORMAT)], render()).into_response())
}
