//! `POST /scheduled/{topic}` and `/v1/scheduled`: publish later, list and cancel.

use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, StatusCode};
use flotilla_api_json::{ScheduledBody, ScheduledListBody};
use flotilla_client::TopicName;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::records::publish::{Payload, read_payload, read_publication};
use crate::extract::{Caller, InPath, InQuery, read_number, read_time, topic_name};
use crate::problem::{Problem, ProblemBody};
use crate::state::HttpState;

const MINUTES: HeaderName = HeaderName::from_static("x-kb-scheduledminutes");
const AT: HeaderName = HeaderName::from_static("flotilla-scheduled-at");
const LIST_DEFAULT: u32 = 100;

/// The result of scheduling a message.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct NewScheduledBody {
    /// The message id, which was given or generated. Consumers find it in the record header `message-id`.
    id: String,
    #[serde(flatten)]
    scheduled: ScheduledBody,
    /// If true, a message with this message id was already scheduled, and `scheduled_id` is that of the first one.
    duplicate: bool,
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScheduledQuery {
    /// List only messages of this topic.
    topic: Option<String>,
    /// Maximum number of messages, from 1 to 1,000. By default 100.
    #[param(minimum = 1, maximum = 1_000)]
    limit: Option<u32>,
}

/// Publish one record later.
///
/// The record is stored immediately, and published exactly once when it is due. Body and headers are the same as for
/// `/publish/{topic}`. The body can have up to 64 KiB. The delay must be at least `scheduled_delay_min_ms` of the topic, which is
/// 5 minutes by default, and at most 366 days.
#[utoipa::path(
    post,
    operation_id = "schedule",
    path = "/scheduled/{topic}",
    tag = "scheduled",
    params(
        ("topic" = String, Path, description = "Name of the topic", max_length = 249, pattern = "^[A-Za-z0-9._-]+$"),
        ("X-KB-ScheduledMinutes" = Option<u32>, Header, description =
            "Delay in minutes. Either this header or `Flotilla-Scheduled-At` is required"),
        ("Flotilla-Scheduled-At" = Option<String>, Header, description =
            "Time at which the record is published, in the format of RFC 3339 or in milliseconds since 1970"),
        ("X-KB-MessageID" = Option<String>, Header, max_length = 256, description =
            "Message id. Within 10 minutes, only the first message with the same id is scheduled"),
        ("Flotilla-Key" = Option<String>, Header, description = "Key of the record"),
    ),
    request_body(content = Payload, content_type = "application/octet-stream", description =
        "The payload. Any media type is accepted"),
    responses(
        (status = 200, description = "The message is scheduled", body = NewScheduledBody),
        (status = "default", description = "Error. The message is not scheduled, unless `definite` is false",
            body = ProblemBody, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn schedule(
    State(state): State<HttpState>,
    Caller(caller): Caller,
    InPath(topic): InPath<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<NewScheduledBody>, Problem> {
    let topic = topic_name(&topic)?;
    let (minutes, at) = (text(&headers, &MINUTES)?, text(&headers, &AT)?);
    let body = read_payload(&state, &caller, &topic, &headers, body).await?;
    let (id, publication) = read_publication(topic, &headers, body.bytes)?;
    let client = &caller.client;
    let scheduled = match (minutes, at) {
        (Some(minutes), None) => {
            let minutes: Option<u32> = read_number(minutes);
            let minutes = minutes.ok_or_else(|| {
                Problem::invalid(
                    "X-KB-ScheduledMinutes must be a whole number of minutes, such as 10",
                )
            })?;
            let delay = Duration::from_secs(u64::from(minutes) * 60);
            client.publish_after(publication, delay).await?
        }
        (None, Some(at)) => client.publish_at(publication, read_time(at)?).await?,
        (Some(_), Some(_)) => {
            let detail =
                "the request has X-KB-ScheduledMinutes and Flotilla-Scheduled-At: send one of them";
            return Err(Problem::invalid(detail));
        }
        (None, None) => {
            let detail = "the request does not say when to publish the message: add the header \
                          X-KB-ScheduledMinutes, such as 10, or use /publish/{topic} to publish it now";
            return Err(Problem::invalid(detail));
        }
    };
    Ok(Json(NewScheduledBody {
        id,
        scheduled: ScheduledBody::from(&scheduled.message),
        duplicate: scheduled.duplicate,
    }))
}

/// List scheduled messages.
#[utoipa::path(
    get,
    operation_id = "list_scheduled",
    path = "/v1/scheduled",
    tag = "scheduled",
    params(ScheduledQuery),
    responses(
        (status = 200, description = "Waiting messages, the next ones first", body = ScheduledListBody),
        (status = "default", description = "Error",
            body = ProblemBody, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn list(
    Caller(caller): Caller,
    InQuery(query): InQuery<ScheduledQuery>,
) -> Result<Json<ScheduledListBody>, Problem> {
    let topic: Option<TopicName> = query.topic.as_deref().map(topic_name).transpose()?;
    let limit = query.limit.unwrap_or(LIST_DEFAULT).max(1);
    let listed = caller
        .client
        .admin()
        .list_scheduled(topic.as_ref(), limit)
        .await?;
    Ok(Json(ScheduledListBody::from(&listed)))
}

/// Cancel a scheduled message.
#[utoipa::path(
    delete,
    operation_id = "cancel_scheduled",
    path = "/v1/scheduled/{scheduled_id}",
    tag = "scheduled",
    params(("scheduled_id" = String, Path, description = "Id of the scheduled message", max_length = 40,
        pattern = "^[0-9]+-[0-9]+$")),
    responses(
        (status = 204, description = "The message will not be published"),
        (status = "default", description = "Error. With `UNKNOWN_SCHEDULED_MESSAGE`, the message was already published or \
            canceled, or never existed", body = ProblemBody, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn cancel(
    Caller(caller): Caller,
    InPath(id): InPath<String>,
) -> Result<StatusCode, Problem> {
    caller.client.admin().cancel_scheduled(&id).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<&'a str>, Problem> {
    let Some(value) = headers.get(name) else {
        return Ok(None);
    };
    let text = value.to_str().map_err(|_| {
        Problem::invalid(format!(
            "the header {name} contains characters that are not ASCII"
        ))
    })?;
    Ok(Some(text.trim()))
}
