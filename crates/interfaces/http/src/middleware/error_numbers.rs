//! Errors in the format of Kafka Connect and of Confluent's Schema Registry: `{"error_code":404,"message":"…"}`.

use axum::Json;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Serialize;

use super::credentials;
use crate::problem::ProblemMessage;

/// The `error_code` of a response, as its extension. Without it, that is the status.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ErrorNumber(pub(crate) u16);

#[derive(Serialize)]
struct ErrorBody {
    error_code: u16,
    message: String,
}

/// Replaces the body of a problem. Status and headers stay.
pub(crate) async fn translate(mut response: Response) -> Response {
    let Some(ProblemMessage(message)) = response.extensions_mut().remove() else {
        return response;
    };
    let (mut parts, _) = response.into_parts();
    let error_code = match parts.extensions.remove() {
        Some(ErrorNumber(number)) => number,
        None => parts.status.as_u16(),
    };
    let body = ErrorBody {
        error_code,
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
