//! `DELETE /v1/subscriptions/{name}/redrive`: cancels redrives.

use axum::Json;
use axum::http::StatusCode;

use super::ResultBody;
use crate::extract::{Caller, InPath, work_name};
use crate::problem::{Problem, ProblemBody};

/// Cancel the current redrive and those that wait.
///
/// Their unfinished messages stay in the dead-letter topic for a later redrive. The response is sent when the request is
/// stored.
#[utoipa::path(
    delete,
    operation_id = "cancel_subscription_redrives",
    path = "/v1/subscriptions/{name}/redrive",
    tag = "subscriptions",
    params(("name" = String, Path, description = "Name of the subscription", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    responses(
        (status = 202, description = "The request is accepted", body = ResultBody),
        (status = "default", description = "Error. With `INVALID_ARGUMENT`, there is no redrive",
            body = ProblemBody, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn redrives(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
) -> Result<(StatusCode, Json<ResultBody>), Problem> {
    let name = work_name(&name)?;
    let number = caller.client.admin().cancel_redrives(&name).await?;
    Ok(ResultBody::accepted(&name, number))
}
