//! `POST /scheduled/{topic}` and `/v1/scheduled`: publish later, list, cancel, redrive and discard.

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use flotilla_api_json::{
    FailedScheduledListBody, RedrivenScheduledBody, ScheduledBody, ScheduledListBody,
};
use flotilla_client::ScheduledFilter;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::records::encoding::EncodeQuery;
use super::records::publication::{IDEMPOTENCY_KEY, ReadPublication, read_publication};
use super::records::publish::{Payload, read_payload};
use super::records::warnings::warning_headers;
use crate::extract::{Caller, InBodyIfAny, InPath, InQuery, read_call_id, read_due, topic_name};
use crate::problem::{Problem, ProblemCode};
use crate::state::HttpState;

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
    /// As for `/publish/{topic}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    warnings: Option<Vec<String>>,
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScheduledQuery {
    /// List only messages of this topic.
    topic: Option<String>,
    /// List only messages with this message id.
    message_id: Option<String>,
    /// List only messages with this key.
    key: Option<String>,
    /// Maximum number of messages, from 1 to 1,000. By default 100.
    #[param(minimum = 1, maximum = 1_000)]
    limit: Option<u32>,
    /// `next_page` of the previous response.
    page: Option<String>,
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct CancelQuery {
    /// The topic of the messages.
    topic: String,
    /// Cancel the messages with this message id.
    message_id: Option<String>,
    /// Cancel the messages with this key.
    key: Option<String>,
    /// Cancel all messages of the topic, instead of those with a message id or key.
    all: Option<bool>,
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct DiscardQuery {
    /// Discard only messages of this topic. This or `scheduled_id` is required.
    topic: Option<String>,
    /// Discard only messages with this message id.
    message_id: Option<String>,
    /// Discard only messages with this key.
    key: Option<String>,
    /// Discard only this message.
    scheduled_id: Option<String>,
    /// `next_page` of the previous response.
    page: Option<String>,
}

/// The number of failed scheduled messages that were discarded.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct DiscardedScheduledBody {
    #[schema(minimum = 0)]
    discarded: u64,
    /// Present if more messages may match: repeat the request with this value of `page`.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_page: Option<String>,
}

/// The scheduled messages that were canceled.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct CanceledScheduledBody {
    /// Their values of `scheduled_id`.
    canceled: Vec<String>,
    /// If true, more messages match: repeat the request.
    has_more: bool,
}

/// The failed messages to publish. A message must match all fields that are present.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RedriveScheduledBody {
    topic: Option<String>,
    message_id: Option<String>,
    key: Option<String>,
    scheduled_id: Option<String>,
    /// `next_page` of the previous response.
    page: Option<String>,
}

/// Refuses a filter in the query. If it were ignored, all failed messages would be redriven.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NoQuery {}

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
            "Delay in minutes. This header, `Flotilla-Scheduled-After` or `Flotilla-Scheduled-At` is required"),
        ("Flotilla-Scheduled-After" = Option<String>, Header, description =
            "Delay with its unit, such as `90s` or `1h30m`"),
        ("Flotilla-Scheduled-At" = Option<String>, Header, description =
            "Time at which the record is published, in the format of RFC 3339 or in milliseconds since 1970"),
        ("X-KB-MessageID" = Option<String>, Header, max_length = 256, description =
            "Message id. Only the first message with the same id is scheduled, within `deduplication_window_ms` of the \
             topic and at most 10 minutes. The id of a canceled message can be used again"),
        ("Idempotency-Key" = Option<String>, Header, max_length = 256, description =
            "A message id for one body. With another body, the request fails with 422, `IDEMPOTENCY_KEY_REUSED`"),
        ("Flotilla-Call-ID" = Option<String>, Header, max_length = 256, description =
            "A random value that is the same in every attempt of one call with a message id. A retry with it does not \
             schedule a message again that was canceled in the meantime"),
        ("Flotilla-Key" = Option<String>, Header, description =
            "Key of the record. Records with the same key are published in the order of their due times"),
        ("Flotilla-Partition" = Option<u32>, Header, description =
            "Partition. By default it is selected by the key, or else by the message id, or else by the node"),
        ("Flotilla-Encoding" = Option<String>, Header, description =
            "With `percent`, the key, the message id and the names and values of `Flotilla-Header-*` are percent-encoded UTF-8. \
             Use it for text outside of ASCII"),
        ("Flotilla-Content-Type" = Option<String>, Header, description =
            "Media type of the record, for clients that cannot set `Content-Type`"),
    ),
    request_body(content = Payload, content_type = "application/octet-stream", description =
        "The payload. Any media type is accepted"),
    responses(
        (status = 200, description = "The message is scheduled", body = NewScheduledBody),
        (status = "default", description = "Error. The message is not scheduled, unless `definite` is false"),
    ),
)]
pub(crate) async fn schedule(
    State(state): State<HttpState>,
    Caller(caller): Caller,
    InPath(topic): InPath<String>,
    InQuery(query): InQuery<EncodeQuery>,
    headers: HeaderMap,
    body: Body,
) -> Result<(HeaderMap, Json<NewScheduledBody>), Problem> {
    query.refuse()?;
    let topic = topic_name(&topic)?;
    let body = read_payload(&state, &caller, &topic, &headers, body).await?;
    let ReadPublication {
        id,
        publication,
        warnings,
    } = read_publication(topic, &headers, body.bytes)?;
    let outcome = caller
        .client
        .schedule(publication, read_due(&headers)?, read_call_id(&headers)?)
        .await?;
    let scheduled = outcome.scheduled;
    if outcome.has_other_value && headers.contains_key(IDEMPOTENCY_KEY) {
        let detail = format!(
            "the scheduled message {} has the same key and another body; nothing is stored: use a new key for a new \
             body, or cancel that message first",
            scheduled.message.id
        );
        return Err(Problem::new(ProblemCode::IdempotencyKeyReused, detail));
    }
    let headers = warning_headers(warnings.iter().flatten());
    let body = NewScheduledBody {
        id,
        scheduled: ScheduledBody::from(&scheduled.message),
        duplicate: scheduled.duplicate,
        warnings,
    };
    Ok((headers, Json(body)))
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
    ),
)]
pub(crate) async fn list(
    Caller(caller): Caller,
    InQuery(query): InQuery<ScheduledQuery>,
) -> Result<Json<ScheduledListBody>, Problem> {
    let filter = filter(query.topic, query.message_id, query.key)?;
    let (limit, page) = (
        query.limit.unwrap_or(LIST_DEFAULT).max(1),
        query.page.as_deref(),
    );
    let listed = caller
        .client
        .admin()
        .find_scheduled(&filter, limit, page)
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
            canceled, or never existed"),
    ),
)]
pub(crate) async fn cancel(
    Caller(caller): Caller,
    InPath(id): InPath<String>,
) -> Result<StatusCode, Problem> {
    caller.client.admin().cancel_scheduled(&id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Cancel scheduled messages of a topic: all, or by message id or key.
///
/// One request cancels up to 1,000 messages.
#[utoipa::path(
    delete,
    operation_id = "cancel_matching_scheduled",
    path = "/v1/scheduled",
    tag = "scheduled",
    params(CancelQuery),
    responses(
        (status = 200, description = "The messages will not be published", body = CanceledScheduledBody),
        (status = "default", description = "Error. With `UNKNOWN_SCHEDULED_MESSAGE`, no waiting message matches"),
    ),
)]
pub(crate) async fn cancel_matching(
    Caller(caller): Caller,
    InQuery(query): InQuery<CancelQuery>,
) -> Result<Json<CanceledScheduledBody>, Problem> {
    let (admin, topic) = (caller.client.admin(), topic_name(&query.topic)?);
    let canceled = if query.all != Some(true) {
        let filter = filter(Some(query.topic), query.message_id, query.key)?;
        admin.cancel_matching_scheduled(&filter).await?
    } else if query.message_id.is_none() && query.key.is_none() {
        admin.cancel_all_scheduled(&topic).await?
    } else {
        let detail = "the request has `all` and also a message id or a key: remove one of them";
        return Err(Problem::invalid(detail));
    };
    Ok(Json(CanceledScheduledBody {
        canceled: canceled.scheduled_ids,
        has_more: canceled.has_more,
    }))
}

/// List failed scheduled messages.
///
/// These are the messages that their topics have refused, and that were not redriven. The caller gets those of the topics
/// that it may publish to or consume.
#[utoipa::path(
    get,
    operation_id = "list_failed_scheduled",
    path = "/v1/scheduled/failed",
    tag = "scheduled",
    params(ScheduledQuery),
    responses(
        (status = 200, description = "Failed messages, the oldest first", body = FailedScheduledListBody),
    ),
)]
pub(crate) async fn list_failed(
    Caller(caller): Caller,
    InQuery(query): InQuery<ScheduledQuery>,
) -> Result<Json<FailedScheduledListBody>, Problem> {
    let filter = filter(query.topic, query.message_id, query.key)?;
    let (limit, page) = (
        query.limit.unwrap_or(LIST_DEFAULT).max(1),
        query.page.as_deref(),
    );
    let listed = caller
        .client
        .admin()
        .list_failed_scheduled(&filter, limit, page)
        .await?;
    Ok(Json(FailedScheduledListBody::from(&listed)))
}

/// Publish failed scheduled messages.
///
/// Without a body, this publishes the failed messages of all topics that the caller may publish to.
#[utoipa::path(
    post,
    operation_id = "redrive_scheduled",
    path = "/v1/scheduled/redrive",
    tag = "scheduled",
    request_body = Option<RedriveScheduledBody>,
    responses(
        (status = 200, description = "How many messages were published, and how many were refused again",
            body = RedrivenScheduledBody),
    ),
)]
pub(crate) async fn redrive(
    Caller(caller): Caller,
    _: InQuery<NoQuery>,
    InBodyIfAny(body): InBodyIfAny<RedriveScheduledBody>,
) -> Result<Json<RedrivenScheduledBody>, Problem> {
    let filter = filter(body.topic, body.message_id, body.key)?;
    let (id, page) = (body.scheduled_id.as_deref(), body.page.as_deref());
    let redriven = caller
        .client
        .admin()
        .redrive_scheduled(&filter, id, page)
        .await?;
    Ok(Json(RedrivenScheduledBody::from(&redriven)))
}

/// Discard failed scheduled messages.
///
/// They leave the list of failed messages, and cannot be redriven any more.
#[utoipa::path(
    delete,
    operation_id = "discard_failed_scheduled",
    path = "/v1/scheduled/failed",
    tag = "scheduled",
    params(DiscardQuery),
    responses(
        (status = 200, description = "How many messages were discarded", body = DiscardedScheduledBody),
    ),
)]
pub(crate) async fn discard(
    Caller(caller): Caller,
    InQuery(query): InQuery<DiscardQuery>,
) -> Result<Json<DiscardedScheduledBody>, Problem> {
    let filter = filter(query.topic, query.message_id, query.key)?;
    let (id, page) = (query.scheduled_id.as_deref(), query.page.as_deref());
    let admin = caller.client.admin();
    let outcome = admin.discard_failed_scheduled(&filter, id, page).await?;
    Ok(Json(DiscardedScheduledBody {
        discarded: outcome.discarded,
        next_page: outcome.next_page,
    }))
}

fn filter(
    topic: Option<String>,
    message_id: Option<String>,
    key: Option<String>,
) -> Result<ScheduledFilter, Problem> {
    let mut filter = ScheduledFilter::of_topic(topic.as_deref().map(topic_name).transpose()?);
    filter.message_id = message_id;
    filter.key = key.map(Into::into);
    Ok(filter)
}
