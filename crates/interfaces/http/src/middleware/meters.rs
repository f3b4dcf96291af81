//! The metrics of HTTP requests. Each request is counted once, by its response.

use axum::extract::{MatchedPath, Request};
use axum::http::Method;
use axum::middleware::Next;
use axum::response::Response;
use metrics::{counter, describe_counter, describe_histogram, histogram};
use tokio::time::Instant;

use crate::problem::Outcome;

const REQUESTS: &str = "flotilla_http_requests_total";
const SECONDS: &str = "flotilla_http_request_seconds";

pub(crate) fn describe() {
    describe_histogram!(SECONDS, "Time until the response to an HTTP request begins");
    describe_counter!(
        REQUESTS,
        "Completed HTTP requests by method, status, and outcome (ok or the error code)"
    );
}

pub(crate) async fn count(request: Request, next: Next) -> Response {
    let method = name(request.method());
    let route = request
        .extensions()
        .get()
        .map_or("other", MatchedPath::as_str)
        .to_owned();
    let began = Instant::now();
    let response = next.run(request).await;
    let status = response.status().as_u16().to_string();
    histogram!(SECONDS, "route" => route, "method" => method, "status" => status.clone())
        .record(began.elapsed());
    let outcome = response
        .extensions()
        .get::<Outcome>()
        .map_or("ok", |outcome| outcome.0);
    counter!(REQUESTS, "method" => method, "status" => status, "outcome" => outcome).increment(1);
    response
}

/// The method as a label. Unknown methods share a label, because clients can send any number of them.
fn name(method: &Method) -> &'static str {
    match method.as_str() {
        "DELETE" => "DELETE",
        "GET" => "GET",
        "HEAD" => "HEAD",
        "OPTIONS" => "OPTIONS",
        "PATCH" => "PATCH",
        "POST" => "POST",
        "PUT" => "PUT",
        _ => "other",
    }
}
