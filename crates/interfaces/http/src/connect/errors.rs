//! Errors in the format of Kafka Connect: `{"error_code":404,"message":"…"}`.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use flotilla_client::internal::compute_share;
use flotilla_client::{Client, ClientError, ErrorCode, WorkName};
use serde::Serialize;

use super::credentials;
use crate::problem::{Problem, ProblemCode, ProblemMessage};

#[derive(Serialize)]
struct ErrorBody {
    error_code: u16,
    message: String,
}

/// Replaces the body of a problem. Status and headers stay.
pub(super) async fn translate(mut response: Response) -> Response {
    let Some(ProblemMessage(message)) = response.extensions_mut().remove() else {
        return response;
    };
    let (mut parts, _) = response.into_parts();
    let body = ErrorBody {
        error_code: parts.status.as_u16(),
        message,
    };
    parts.headers.remove(header::CONTENT_LENGTH);
    let json = HeaderValue::from_static("application/json");
    parts.headers.insert(header::CONTENT_TYPE, json);
    if parts.status == StatusCode::UNAUTHORIZED {
        let challenge = credentials::CHALLENGE;
        parts.headers.append(header::WWW_AUTHENTICATE, challenge);
    }
    let body = Json(body).into_response().into_body();
    Response::from_parts(parts, body)
}

pub(super) async fn route_not_found(request: Request) -> Problem {
    let detail = format!(
        "{} {} is not a path of Kafka Connect's REST interface, or Flotilla does not support it",
        request.method(),
        request.uri().path()
    );
    Problem::new(ProblemCode::RouteNotFound, detail)
}

/// The error for invalid properties, which programs recognize by its first and last line. Other errors stay as they are.
pub(super) async fn invalid_config(
    client: &Client,
    error: ClientError,
    name: &WorkName,
    properties: &BTreeMap<String, String>,
) -> Problem {
    if error.code() != ErrorCode::ConfigInvalid {
        return error.into();
    }
    let (name, properties) = (name.clone(), properties.clone());
    let check = move || flotilla_cdc_config::check(name.as_str(), &properties);
    let reports = flotilla_compute::run(&compute_share(client), check).await;
    let reports = reports.unwrap_or_default().into_iter();
    let mut errors: Vec<_> = reports
        .flat_map(|report| {
            let errors = report.errors.into_iter();
            errors.map(move |error| format!("{}: {error}", report.name))
        })
        .collect();
    if errors.is_empty() {
        // Only the cluster knows this error.
        errors.push(error.to_string());
    }
    let detail = format!(
        "Connector configuration is invalid and contains the following {} error(s):\n{}\nYou can also find the \
         above list of errors at the endpoint `/connector-plugins/{{connectorType}}/config/validate`",
        errors.len(),
        errors.join("\n")
    );
    Problem::of_code(ErrorCode::ConfigInvalid, detail)
}
