//! The headers that report a missing majority.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderName, HeaderValue};
use axum::middleware::Next;
use axum::response::Response;
use flotilla_client::StaleReads;

use crate::status::NodeStatus;

/// On a response that was read from a copy.
const MAY_BE_BEHIND: HeaderName = HeaderName::from_static("flotilla-may-be-behind");
/// On every response while the node reaches no majority of the nodes.
const NO_MAJORITY: HeaderName = HeaderName::from_static("flotilla-no-majority");

pub(crate) async fn report(
    State(status): State<Arc<dyn NodeStatus>>,
    request: Request,
    next: Next,
) -> Response {
    let stale = StaleReads::default();
    let mut response = stale.observe(next.run(request)).await;
    for (name, missing) in [
        (MAY_BE_BEHIND, stale.get()),
        (NO_MAJORITY, status.missing_majority()),
    ] {
        if let Some(Ok(value)) = missing.map(|missing| HeaderValue::try_from(missing.to_string())) {
            response.headers_mut().insert(name, value);
        }
    }
    response
}
