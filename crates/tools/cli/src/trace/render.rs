//! Traces as tables and as JSON.

use flotilla_api_json::{MessageTraceBody, SearchedBody};
use flotilla_client::admin::{MessageTrace, Searched, SubscriptionPhase, TimelineEvent};
use flotilla_client::{Admin, Timestamp};
use serde::Serialize;

use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table, one_line, or_dash};

/// Without a search, `searched` is null. The HTTP port omits it.
#[derive(Serialize)]
struct TracesJson {
    messages: Vec<MessageTraceBody>,
    searched: Option<SearchedBody>,
}

pub(super) async fn traces(
    admin: &Admin,
    messages: &[MessageTrace],
    searched: Option<&Searched>,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        let mut bodies = Vec::new();
        for message in messages {
            let errors = admin.filter_errors(message).await;
            bodies.push(MessageTraceBody::for_cli(message).with_remarks(errors));
        }
        return output.json(&TracesJson {
            messages: bodies,
            searched: searched.map(SearchedBody::from),
        });
    }
    for (number, message) in messages.iter().enumerate() {
        if number > 0 {
            output.line("")?;
        }
        self::message(message, output)?;
        for error in admin.filter_errors(message).await {
            output.line(one_line(&error))?;
        }
        stopped_subscriptions(admin, message, output).await?;
    }
    Ok(())
}

/// The time of a next attempt does not hold while its subscription is stopped.
async fn stopped_subscriptions(
    admin: &Admin,
    message: &MessageTrace,
    output: &mut Output,
) -> Result<(), CommandError> {
    let traces = message.subscriptions.iter();
    for trace in traces.filter(|trace| trace.next_attempt_at().is_some()) {
        let name = &trace.subscription;
        let described = admin.describe_subscription(name).await;
        let Some(state) = described.ok().and_then(|described| described.state) else {
            continue;
        };
        if !matches!(
            state.phase,
            SubscriptionPhase::Starting | SubscriptionPhase::Delivering
        ) {
            let (phase, detail) = (state.phase.as_str(), one_line(&state.detail));
            let line = format!(
                "the next attempt can be later, because subscription {name} is {phase}. {detail}"
            );
            output.line(line.trim_end())?;
        }
    }
    Ok(())
}

fn message(message: &MessageTrace, output: &mut Output) -> Result<(), CommandError> {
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
