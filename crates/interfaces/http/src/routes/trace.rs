//! `/v1/trace`: what happened to a message.

use std::time::Duration;

use axum::Json;
use flotilla_client::admin::{
    CaptureTrace, MessagePosition, MessageSearch, MessageTrace, Searched, ServiceTrace,
    SubscriptionTrace, TimelineEvent,
};
use flotilla_client::{Offset, PartitionIndex, PartitionName, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::extract::{Caller, InPath, InQuery, topic_name};
use crate::problem::{Problem, ProblemBody};

const HOURS_DEFAULT: u32 = 24;
const HOURS_MAX: u32 = 24 * 366;
/// A search that takes longer returns what it has found.
const SEARCH_LIMIT: Duration = Duration::from_secs(20);

/// Messages with their history.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TracesBody {
    /// Empty if no message was found. Several messages can have the same id.
    messages: Vec<MessageTraceBody>,
    /// Missing if the message was given by its position.
    #[serde(skip_serializing_if = "Option::is_none")]
    searched: Option<SearchedBody>,
}

/// What was searched for the message id.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct SearchedBody {
    /// Records since this time were read.
    since: Option<String>,
    /// Number of topics.
    topics: usize,
    /// Number of records.
    #[schema(minimum = 0)]
    records: u64,
    /// Topics that were not searched completely: they cannot be read, or the search took too long.
    incomplete_topics: Vec<String>,
}

/// A message, and what subscriptions have done with it.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct MessageTraceBody {
    topic: String,
    #[schema(minimum = 0)]
    partition: u32,
    #[schema(minimum = 0)]
    offset: u64,
    /// Timestamp of the message, in the format of RFC 3339. Null if it is not known any more.
    published_at: Option<String>,
    /// False if the topic has deleted the message. `message_id`, `bytes` and `scheduled_id` are null then.
    stored: bool,
    message_id: Option<String>,
    /// Size of the payload.
    bytes: Option<usize>,
    /// Present if the message was scheduled.
    scheduled_id: Option<String>,
    /// The subscriptions to the topic that you may see.
    subscriptions: Vec<SubscriptionTraceBody>,
    /// Null unless change capture has written the message.
    capture: Option<CaptureTraceBody>,
    /// Null unless the message was sent to a service.
    service: Option<ServiceTraceBody>,
    /// All events in the order of time.
    timeline: Vec<TimelineEventBody>,
    /// What is missing from the history, and why.
    remarks: Vec<String>,
}

/// The change in a database that a message describes, as far as its record says.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct CaptureTraceBody {
    /// The connectors that can have written the message.
    connectors: Vec<String>,
    /// As `database.schema.table`.
    table: Option<String>,
    /// `insert`, `update`, `delete`, `truncate` or `copy`.
    operation: Option<&'static str>,
    #[schema(minimum = 0)]
    transaction: Option<u64>,
    /// The position in the log of the database, as in `16/B374D848`.
    lsn: Option<String>,
    /// The id of the row in the outbox.
    outbox_id: Option<String>,
}

/// The state of a message in the inbox of a service.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ServiceTraceBody {
    to: String,
    from: Option<String>,
    #[serde(rename = "type")]
    message_type: Option<String>,
    /// `waiting`, `finished`, `dead-lettered` or `unknown`.
    state: &'static str,
}

/// The state of a message in a subscription.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct SubscriptionTraceBody {
    subscription: String,
    /// `not-subscribed`, `waiting`, `in-flight`, `waiting-for-retry`, `delivered`, `filtered`, `dead-lettered`, `finished` if
    /// the result is not known any more, or `unknown` if no node has answered.
    state: &'static str,
    next_attempt_at: Option<String>,
    /// Attempts before this time have expired. Null if none can be missing for that reason.
    expired_before: Option<String>,
    /// Number of attempts of this message and of those next to it that were not recorded.
    #[schema(minimum = 0)]
    unrecorded_steps: u64,
}

/// An event in the history of a message. Fields that do not apply to the event are null.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TimelineEventBody {
    at: Option<String>,
    /// `scheduled`, `captured`, `published`, `attempt`, `dead-lettered`, `redriven` or `next-attempt`.
    event: &'static str,
    subscription: Option<String>,
    /// The node that delivered.
    node: Option<u64>,
    attempt: Option<u32>,
    duration_ms: Option<u64>,
    /// HTTP status of the endpoint, or null if there was no response.
    status: Option<u16>,
    /// Where the message or its dead letter is stored.
    position: Option<String>,
    /// Why an attempt failed or a message became a dead letter.
    detail: String,
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct TraceQuery {
    /// Search only this topic.
    topic: Option<String>,
    /// How far back to search, from 1 to 8,784. By default 24. The last hour is searched first.
    #[param(minimum = 1, maximum = 8_784)]
    hours: Option<u32>,
}

/// Find a message by its id, and show its history.
///
/// The search reads the topics that you can read, for up to 20 seconds.
#[utoipa::path(
    get,
    operation_id = "trace_by_id",
    path = "/v1/trace/{message_id}",
    tag = "records",
    params(
        ("message_id" = String, Path, description = "Message id, percent-encoded", max_length = 256),
        TraceQuery,
    ),
    responses(
        (status = 200, description = "The messages with this id. `messages` is empty if there is none", body = TracesBody),
        (status = "default", description = "Error",
            body = ProblemBody, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn by_id(
    Caller(caller): Caller,
    InPath(message_id): InPath<String>,
    InQuery(query): InQuery<TraceQuery>,
) -> Result<Json<TracesBody>, Problem> {
    let hours = query.hours.unwrap_or(HOURS_DEFAULT);
    if !(1..=HOURS_MAX).contains(&hours) {
        let detail = format!("hours must be a number from 1 to {HOURS_MAX}");
        return Err(Problem::invalid(detail));
    }
    let search = MessageSearch {
        message_id,
        topic: query.topic.as_deref().map(topic_name).transpose()?,
        age_max: Duration::from_secs(u64::from(hours) * 60 * 60),
        time_limit: SEARCH_LIMIT,
    };
    let found = caller.client.admin().trace_by_id(&search, |_| {}).await?;
    Ok(Json(TracesBody {
        messages: found.messages.iter().map(message_body).collect(),
        searched: Some(found.searched.into()),
    }))
}

/// Show the history of a message.
#[utoipa::path(
    get,
    operation_id = "trace",
    path = "/v1/trace/{topic}/{partition}/{offset}",
    tag = "records",
    params(
        ("topic" = String, Path, description = "Name of the topic", max_length = 249, pattern = "^[A-Za-z0-9._-]+$"),
        ("partition" = u32, Path, description = "Number of the partition"),
        ("offset" = u64, Path, description = "Offset of the message"),
    ),
    responses(
        (status = 200, description = "The message, also if its topic has deleted it", body = TracesBody),
        (status = "default", description = "Error. With `OFFSET_OUT_OF_RANGE`, there is no such message yet",
            body = ProblemBody, content_type = "application/problem+json"),
    ),
)]
pub(crate) async fn by_position(
    Caller(caller): Caller,
    InPath((topic, partition, offset)): InPath<(String, u32, u64)>,
) -> Result<Json<TracesBody>, Problem> {
    let position = MessagePosition {
        source: PartitionName::new(topic_name(&topic)?, PartitionIndex::new(partition)),
        offset: Offset::new(offset),
        published_at: None,
    };
    let trace = caller.client.admin().trace(&position).await?;
    Ok(Json(TracesBody {
        messages: vec![message_body(&trace)],
        searched: None,
    }))
}

impl From<Searched> for SearchedBody {
    fn from(searched: Searched) -> Self {
        let failed = searched.failed.into_keys();
        Self {
            since: searched.since.to_rfc_3339(),
            topics: searched.topics,
            records: searched.records,
            incomplete_topics: failed.map(|topic| topic.to_string()).collect(),
        }
    }
}

fn message_body(message: &MessageTrace) -> MessageTraceBody {
    let (position, stored) = (&message.position, message.stored.as_ref());
    let scheduled = stored.and_then(|stored| stored.scheduled.as_ref());
    MessageTraceBody {
        topic: position.source.topic.to_string(),
        partition: position.source.partition.get(),
        offset: position.offset.get(),
        published_at: position.published_at.and_then(Timestamp::to_rfc_3339),
        stored: stored.is_some(),
        message_id: stored.and_then(|stored| stored.message_id.clone()),
        bytes: stored.map(|stored| stored.bytes),
        scheduled_id: scheduled.map(|scheduled| scheduled.scheduled_id.clone()),
        subscriptions: message
            .subscriptions
            .iter()
            .map(subscription_body)
            .collect(),
        capture: message.capture.as_ref().map(capture_body),
        service: message.service.as_ref().map(service_body),
        timeline: message.timeline().into_iter().map(event_body).collect(),
        remarks: message.remarks(),
    }
}

fn capture_body(capture: &CaptureTrace) -> CaptureTraceBody {
    CaptureTraceBody {
        connectors: capture.connectors.clone(),
        table: capture.table.clone(),
        operation: capture.operation,
        transaction: capture.transaction,
        lsn: capture.lsn.clone(),
        outbox_id: capture.outbox_id.clone(),
    }
}

fn service_body(service: &ServiceTrace) -> ServiceTraceBody {
    ServiceTraceBody {
        to: service.to.to_string(),
        from: service.from.clone(),
        message_type: service.message_type.clone(),
        state: service.state.as_str(),
    }
}

fn subscription_body(subscription: &SubscriptionTrace) -> SubscriptionTraceBody {
    let trace = subscription.trace.as_ref().ok();
    let expired_before = trace.and_then(|trace| trace.expired_before);
    SubscriptionTraceBody {
        subscription: subscription.subscription.to_string(),
        state: subscription.state_name(),
        next_attempt_at: subscription
            .next_attempt_at()
            .and_then(Timestamp::to_rfc_3339),
        expired_before: expired_before.and_then(Timestamp::to_rfc_3339),
        unrecorded_steps: trace.map_or(0, |trace| trace.unrecorded_steps),
    }
}

fn event_body(event: TimelineEvent) -> TimelineEventBody {
    let duration_ms = event.duration.map(|duration| duration.as_millis());
    TimelineEventBody {
        at: event.at.to_rfc_3339(),
        event: event.kind.as_str(),
        position: event.place(),
        subscription: event.subscription.map(|name| name.to_string()),
        node: event.node.map(|node| node.get()),
        attempt: event.attempt,
        duration_ms: duration_ms.map(|millis| u64::try_from(millis).unwrap_or(u64::MAX)),
        status: event.status,
        detail: event.detail,
    }
}
