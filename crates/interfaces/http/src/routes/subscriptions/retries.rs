//! `/v1/subscriptions/{name}/retries`: the messages of a queue that wait for a backoff or a delay.

use axum::Json;
use flotilla_api_json::{RetriesBody, StartedRetriesBody};
use flotilla_client::RetryPosition;
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

use crate::extract::{AtMost, Caller, InBody, InPath, InQuery, work_name};
use crate::problem::Problem;

const LIMIT_DEFAULT: u32 = 100;
const POSITIONS_MAX: usize = 1_000;

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct RetriesQuery {
    /// Maximum number of retries, from 1 to 1,000. By default 100.
    #[param(minimum = 1, maximum = 1_000)]
    limit: Option<u32>,
    /// `next` of the previous response.
    after: Option<String>,
}

/// Either `positions` or `all`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StartRetriesBody {
    /// Up to 1,000 positions from the list of retries. Messages that do not wait are ignored.
    #[schema(value_type = Option<Vec<String>>)]
    positions: Option<AtMost<String, POSITIONS_MAX>>,
    all: Option<bool>,
}

/// List the messages of a queue that wait for a retry.
#[utoipa::path(
    get,
    operation_id = "list_retries",
    path = "/v1/subscriptions/{name}/retries",
    tag = "queues",
    params(("name" = String, Path, description = "Name of the queue", max_length = 200, pattern = "^[A-Za-z0-9._-]+$"), RetriesQuery),
    responses(
        (status = 200, description = "One page of the retries", body = RetriesBody),
    ),
)]
pub(crate) async fn list(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
    InQuery(query): InQuery<RetriesQuery>,
) -> Result<Json<RetriesBody>, Problem> {
    if query.limit == Some(0) {
        return Err(Problem::invalid("limit must be a number from 1"));
    }
    let after = query.after.as_deref().map(read_position).transpose()?;
    let queue = caller.client.queue(work_name(&name)?);
    let page = queue
        .retries(after, query.limit.unwrap_or(LIMIT_DEFAULT))
        .await?;
    Ok(Json(page.into()))
}

/// Make waiting retries due now.
#[utoipa::path(
    post,
    operation_id = "start_retries",
    path = "/v1/subscriptions/{name}/retries/start",
    tag = "queues",
    params(("name" = String, Path, description = "Name of the queue", max_length = 200, pattern = "^[A-Za-z0-9._-]+$")),
    request_body = StartRetriesBody,
    responses(
        (status = 200, description = "The retries are due", body = StartedRetriesBody),
    ),
)]
pub(crate) async fn start(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
    InBody(body): InBody<StartRetriesBody>,
) -> Result<Json<StartedRetriesBody>, Problem> {
    let queue = caller.client.queue(work_name(&name)?);
    let texts = body.positions.unwrap_or_default().0;
    let positions = texts.iter().map(|text| read_position(text));
    let positions = positions.collect::<Result<Vec<_>, _>>()?;
    let wants_all = body.all == Some(true);
    if wants_all != positions.is_empty() {
        return Err(Problem::invalid(
            r#"give either "positions" or "all": true"#,
        ));
    }
    let started = if wants_all {
        queue.start_all_retries().await?
    } else {
        queue.start_retries(&positions).await?
    };
    Ok(Json(StartedRetriesBody { started }))
}

fn read_position(text: &str) -> Result<RetryPosition, Problem> {
    text.parse::<RetryPosition>()
        .map_err(|error| Problem::invalid(error.to_string()))
}
