//! `/v1/subscriptions/{name}/test`: sends a test message to the endpoint of a subscription.

use axum::Json;
use flotilla_api_json::TestBody;

use crate::extract::{Caller, InPath, work_name};
use crate::problem::{Problem, ProblemBody};

/// Send a test message to the endpoint.
///
/// The message has the header `X-KB-Test: true`. It changes no progress, and is also sent while the subscription is
/// paused. The request waits for the response of the endpoint.
#[utoipa::path(
    post,
    operation_id = "test_subscription",
    path = "/v1/subscriptions/{name}/test",
    tag = "subscriptions",
    params(("name" = String, Path, description = "Name of the subscription", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    responses(
        (status = 200, description = "The message was sent. The body has the response of the endpoint", body = TestBody),
        (status = "default", description = "Error",
            body = ProblemBody, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn test(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
) -> Result<Json<TestBody>, Problem> {
    let name = work_name(&name)?;
    let result = caller.client.admin().test_subscription(&name).await?;
    Ok(Json(TestBody::new(&name, &result)))
}
