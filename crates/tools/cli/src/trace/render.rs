//! Traces as tables and as JSON.

use flotilla_client::Timestamp;
use flotilla_client::admin::{
    CaptureTrace, DeliveryTrace, MessageTrace, Searched, ServiceTrace, SubscriptionTrace,
    TimelineEvent,
};
use serde::Serialize;
use serde_json::{Value, json};

use crate::Output;
use crate::failure::Failure;
use crate::output::{OutputFormat, Table, one_line, or_dash};

#[derive(Serialize)]
struct TracesJson<'a> {
    messages: Vec<MessageJson<'a>>,
    searched: Option<SearchedJson<'a>>,
}

#[derive(Serialize)]
struct SearchedJson<'a> {
    since: Option<String>,
    topics: usize,
    records: u64,
    incomplete_topics: Vec<&'a str>,
}

#[derive(Serialize)]
struct MessageJson<'a> {
    topic: &'a str,
    partition: u32,
    offset: u64,
    published_at: Option<String>,
    stored: bool,
    message_id: Option<&'a str>,
    bytes: Option<usize>,
    scheduled_id: Option<&'a str>,
    subscriptions: Vec<SubscriptionJson<'a>>,
    capture: Option<Value>,
    service: Option<Value>,
    timeline: Vec<EventJson>,
    remarks: Vec<String>,
}

#[derive(Serialize)]
struct SubscriptionJson<'a> {
    subscription: &'a str,
    state: &'static str,
    next_attempt_at: Option<String>,
    expired_before: Option<String>,
    unrecorded_steps: u64,
}

#[derive(Serialize)]
struct EventJson {
    at: Option<String>,
    event: &'static str,
    subscription: Option<String>,
    node: Option<u64>,
    attempt: Option<u32>,
    duration_ms: Option<u64>,
    status: Option<u16>,
    position: Option<String>,
    detail: String,
}

pub(super) fn traces(
    messages: &[MessageTrace],
    searched: Option<&Searched>,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), Failure> {
    if format == OutputFormat::Json {
        return output.json(&TracesJson {
            messages: messages.iter().map(message_json).collect(),
            searched: searched.map(searched_json),
        });
    }
    for (number, message) in messages.iter().enumerate() {
        if number > 0 {
            output.line("")?;
        }
        self::message(message, output)?;
    }
    Ok(())
}

fn message(message: &MessageTrace, output: &mut Output) -> Result<(), Failure> {
    let position = &message.position;
    let mut heading = format!("message {}/{}", position.source, position.offset);
    if let Some(stored) = &message.stored {
        if let Some(id) = &stored.message_id {
            heading = format!("{heading}, message id {}", one_line(id));
        }
        if let Some(scheduled) = &stored.scheduled {
            let id = one_line(&scheduled.scheduled_id);
            heading = format!("{heading}, scheduled as {id}");
        }
    }
    output.line(heading)?;
    if let Some(service) = &message.service {
        output.line(one_line(&service.to_string()))?;
    }
    if !message.subscriptions.is_empty() {
        let mut table = Table::new(["SUBSCRIPTION", "STATE", "NEXT ATTEMPT"]);
        for subscription in &message.subscriptions {
            table.row([
                subscription.subscription.to_string(),
                subscription.state_name().to_owned(),
                or_dash(
                    subscription
                        .next_attempt_at()
                        .and_then(Timestamp::to_rfc_3339),
                ),
            ]);
        }
        output.line(table)?;
    }
    output.line("")?;
    let mut table = Table::new([
        "TIME",
        "EVENT",
        "SUBSCRIPTION",
        "NODE",
        "ATTEMPT",
        "STATUS",
        "MS",
        "DETAIL",
    ]);
    for event in message.timeline() {
        table.row([
            or_dash(event.at.to_rfc_3339()),
            event.kind.as_str().to_owned(),
            or_dash(event.subscription.as_ref()),
            or_dash(event.node),
            or_dash(event.attempt),
            or_dash(event.status),
            or_dash(event.duration.map(|duration| duration.as_millis())),
            detail(&event),
        ]);
    }
    output.line(table)?;
    for remark in message.remarks() {
        output.line(one_line(&remark))?;
    }
    Ok(())
}

/// The position and the detail of an event.
fn detail(event: &TimelineEvent) -> String {
    match (event.place(), event.detail.as_str()) {
        (Some(place), "") => place,
        (Some(place), detail) => format!("{place}: {}", one_line(detail)),
        (None, detail) => one_line(detail),
    }
}

fn message_json(message: &MessageTrace) -> MessageJson<'_> {
    let (position, stored) = (&message.position, message.stored.as_ref());
    let scheduled = stored.and_then(|stored| stored.scheduled.as_ref());
    MessageJson {
        topic: position.source.topic.as_str(),
        partition: position.source.partition.get(),
        offset: position.offset.get(),
        published_at: position.published_at.and_then(Timestamp::to_rfc_3339),
        stored: stored.is_some(),
        message_id: stored.and_then(|stored| stored.message_id.as_deref()),
        bytes: stored.map(|stored| stored.bytes),
        scheduled_id: scheduled.map(|scheduled| scheduled.scheduled_id.as_str()),
        subscriptions: message
            .subscriptions
            .iter()
            .map(subscription_json)
            .collect(),
        capture: message.capture.as_ref().map(capture_json),
        service: message.service.as_ref().map(service_json),
        timeline: message.timeline().into_iter().map(event_json).collect(),
        remarks: message.remarks(),
    }
}

fn capture_json(capture: &CaptureTrace) -> Value {
    json!({
        "connectors": capture.connectors,
        "table": capture.table,
        "operation": capture.operation,
        "transaction": capture.transaction,
        "lsn": capture.lsn,
        "outbox_id": capture.outbox_id,
    })
}

fn service_json(service: &ServiceTrace) -> Value {
    json!({
        "to": service.to.as_str(),
        "from": service.from,
        "type": service.message_type,
        "state": service.state.as_str(),
    })
}

fn subscription_json(subscription: &SubscriptionTrace) -> SubscriptionJson<'_> {
    let trace: Option<&DeliveryTrace> = subscription.trace.as_ref().ok();
    let expired_before = trace.and_then(|trace| trace.expired_before);
    SubscriptionJson {
        subscription: subscription.subscription.as_str(),
        state: subscription.state_name(),
        next_attempt_at: subscription
            .next_attempt_at()
            .and_then(Timestamp::to_rfc_3339),
        expired_before: expired_before.and_then(Timestamp::to_rfc_3339),
        unrecorded_steps: trace.map_or(0, |trace| trace.unrecorded_steps),
    }
}

fn event_json(event: TimelineEvent) -> EventJson {
    let duration_ms = event.duration.map(|duration| duration.as_millis());
    EventJson {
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

fn searched_json(searched: &Searched) -> SearchedJson<'_> {
    SearchedJson {
        since: searched.since.to_rfc_3339(),
        topics: searched.topics,
        records: searched.records,
        incomplete_topics: searched.failed.keys().map(|topic| topic.as_str()).collect(),
    }
}
