//! The history of a message.

use flotilla_client::Timestamp;
use flotilla_client::admin::{
    CaptureTrace, MessageTrace, Searched, ServiceTrace, SubscriptionTrace, TimelineEvent,
};
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;

/// What was searched for the message id.
#[derive(Debug, Serialize, ToSchema)]
pub struct SearchedBody {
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
pub struct MessageTraceBody {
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
    #[schema(value_type = Option<CaptureTraceBody>)]
    capture: Option<Fields<CaptureTraceBody>>,
    /// Null unless the message was sent to a service.
    #[schema(value_type = Option<ServiceTraceBody>)]
    service: Option<Fields<ServiceTraceBody>>,
    /// All events in the order of time.
    timeline: Vec<TimelineEventBody>,
    /// What is missing from the history, and why.
    remarks: Vec<String>,
}

/// The change in a database that a message describes, as far as its record says.
#[derive(Debug, Serialize, ToSchema)]
struct CaptureTraceBody {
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
struct ServiceTraceBody {
    to: String,
    from: Option<String>,
    #[serde(rename = "type")]
    message_type: Option<String>,
    /// `waiting`, `finished`, `dead-lettered` or `unknown`.
    state: &'static str,
}

/// The state of a message in a subscription.
#[derive(Debug, Serialize, ToSchema)]
struct SubscriptionTraceBody {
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
struct TimelineEventBody {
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

/// The order of the fields of a nested object.
#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Fields<T> {
    AsDeclared(T),
    Sorted(Value),
}

impl MessageTraceBody {
    /// The command line sorts the fields of `capture` and `service` by name.
    pub fn for_cli(message: &MessageTrace) -> Self {
        let mut body = Self::from(message);
        body.capture = body.capture.map(|capture| Fields::Sorted(json!(capture)));
        body.service = body.service.map(|service| Fields::Sorted(json!(service)));
        body
    }

    /// Adds further remarks.
    #[must_use]
    pub fn with_remarks(mut self, remarks: Vec<String>) -> Self {
        self.remarks.extend(remarks);
        self
    }
}

impl From<&Searched> for SearchedBody {
    fn from(searched: &Searched) -> Self {
        let failed = searched.failed.keys();
        Self {
            since: searched.since.to_rfc_3339(),
            topics: searched.topics,
            records: searched.records,
            incomplete_topics: failed.map(|topic| topic.to_string()).collect(),
        }
    }
}

impl From<&MessageTrace> for MessageTraceBody {
    fn from(message: &MessageTrace) -> Self {
        let (position, stored) = (&message.position, message.stored.as_ref());
        let scheduled = stored.and_then(|stored| stored.scheduled.as_ref());
        Self {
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
                .map(SubscriptionTraceBody::from)
                .collect(),
            capture: message
                .capture
                .as_ref()
                .map(CaptureTraceBody::from)
                .map(Fields::AsDeclared),
            service: message
                .service
                .as_ref()
                .map(ServiceTraceBody::from)
                .map(Fields::AsDeclared),
            timeline: message
                .timeline()
                .into_iter()
                .map(TimelineEventBody::from)
                .collect(),
            remarks: message.remarks(),
        }
    }
}

impl From<&CaptureTrace> for CaptureTraceBody {
    fn from(capture: &CaptureTrace) -> Self {
        Self {
            connectors: capture.connectors.clone(),
            table: capture.table.clone(),
            operation: capture.operation,
            transaction: capture.transaction,
            lsn: capture.lsn.clone(),
            outbox_id: capture.outbox_id.clone(),
        }
    }
}

impl From<&ServiceTrace> for ServiceTraceBody {
    fn from(service: &ServiceTrace) -> Self {
        Self {
            to: service.to.to_string(),
            from: service.from.clone(),
            message_type: service.message_type.clone(),
            state: service.state.as_str(),
        }
    }
}

impl From<&SubscriptionTrace> for SubscriptionTraceBody {
    fn from(subscription: &SubscriptionTrace) -> Self {
        let trace = subscription.trace.as_ref().ok();
        let expired_before = trace.and_then(|trace| trace.expired_before);
        Self {
            subscription: subscription.subscription.to_string(),
            state: subscription.state_name(),
            next_attempt_at: subscription
                .next_attempt_at()
                .and_then(Timestamp::to_rfc_3339),
            expired_before: expired_before.and_then(Timestamp::to_rfc_3339),
            unrecorded_steps: trace.map_or(0, |trace| trace.unrecorded_steps),
        }
    }
}

impl From<TimelineEvent> for TimelineEventBody {
    fn from(event: TimelineEvent) -> Self {
        let duration_ms = event.duration.map(|duration| duration.as_millis());
        Self {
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
}
