//! Subscriptions as tables and as JSON.

use std::collections::BTreeMap;

use flotilla_client::admin::{
    DeliveryAttempt, SubscriptionDescription, SubscriptionState, TestResult,
};
use flotilla_client::{WorkName, dead_letter_topic};
use serde::Serialize;

use crate::Output;
use crate::failure::Failure;
use crate::output::{OutputFormat, Table, one_line, or_dash};

#[derive(Serialize)]
struct SubscriptionJson<'a> {
    name: &'a str,
    topic: &'a str,
    config: BTreeMap<&'static str, String>,
    creator: &'a str,
    created_at: Option<String>,
    #[serde(flatten)]
    lag: LagJson<'a>,
    last_attempts: Vec<AttemptJson<'a>>,
}

#[derive(Serialize)]
struct LagJson<'a> {
    subscription: &'a str,
    state: &'a str,
    detail: &'a str,
    node: Option<u64>,
    lag_messages: Option<u64>,
    lag_seconds: Option<f64>,
    caught_up_in_seconds: Option<f64>,
    waiting_for_retry: Option<u64>,
    in_flight: Option<u32>,
    delivered: Option<u64>,
    refused: Option<u64>,
    dead_lettered: Option<u64>,
    held_dead_letters: Option<u64>,
}

#[derive(Serialize)]
struct AttemptJson<'a> {
    partition: u32,
    offset: u64,
    attempt: u32,
    at: Option<String>,
    duration_ms: u128,
    status: Option<u16>,
    detail: &'a str,
}

pub(super) fn list(
    subscriptions: &[SubscriptionDescription],
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), Failure> {
    match format {
        OutputFormat::Table => {
            let mut table = Table::new([
                "SUBSCRIPTION",
                "TOPIC",
                "STATE",
                "LAG",
                "LAG SECONDS",
                "ENDPOINT",
            ]);
            for subscription in subscriptions {
                let state = subscription.state.as_ref();
                table.row([
                    subscription.name.to_string(),
                    subscription.topic.to_string(),
                    phase(state).to_owned(),
                    or_dash(state.map(|state| state.lag_messages)),
                    or_dash(state.map(|state| format!("{:.1}", state.lag.as_secs_f64()))),
                    subscription.config.endpoint.clone(),
                ]);
            }
            output.line(table)
        }
        OutputFormat::Json => {
            let subscriptions: Vec<_> = subscriptions.iter().map(subscription_json).collect();
            output.json(&serde_json::json!({ "subscriptions": subscriptions }))
        }
    }
}

pub(super) fn subscription(
    subscription: &SubscriptionDescription,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), Failure> {
    if format == OutputFormat::Json {
        return output.json(&subscription_json(subscription));
    }
    let (name, topic) = (&subscription.name, &subscription.topic);
    output.line(format_args!(
        "subscription {name}: topic {topic}, {}, dead-letter topic {}",
        phase(subscription.state.as_ref()),
        dead_letter_topic(name),
    ))?;
    let mut config = Table::new(["KEY", "VALUE"]);
    for (key, value) in subscription.config.entries() {
        config.row([key.to_owned(), value]);
    }
    output.line(config)?;
    let Some(state) = &subscription.state else {
        return Ok(());
    };
    output.line("")?;
    output.line(lag_table(subscription))?;
    if !state.detail.is_empty() {
        output.line(&state.detail)?;
    }
    if state.held_dead_letters > 0 {
        output.line(held(state.held_dead_letters))?;
    }
    if !state.last_attempts.is_empty() {
        output.line("")?;
        let mut attempts = Table::new([
            "TIME",
            "PARTITION",
            "OFFSET",
            "ATTEMPT",
            "STATUS",
            "MS",
            "DETAIL",
        ]);
        for attempt in &state.last_attempts {
            attempts.row([
                or_dash(attempt.at.to_rfc_3339()),
                attempt.partition.to_string(),
                attempt.offset.to_string(),
                attempt.attempt.to_string(),
                or_dash(attempt.status),
                attempt.duration.as_millis().to_string(),
                one_line(&attempt.detail),
            ]);
        }
        output.line(attempts)?;
    }
    Ok(())
}

pub(super) fn lag(
    subscription: &SubscriptionDescription,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), Failure> {
    match format {
        OutputFormat::Table => output.line(lag_table(subscription)),
        OutputFormat::Json => output.json(&lag_json(subscription)),
    }
}

/// Prints the result of an operation on a subscription.
pub(super) fn requested(
    name: &WorkName,
    done: &str,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), Failure> {
    output.result(("subscription", name.as_str()), done, format)
}

/// Prints the response of an endpoint to a test message.
pub(super) fn tested(
    name: &WorkName,
    result: &TestResult,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), Failure> {
    let duration_ms = result.duration.as_millis();
    if format == OutputFormat::Json {
        return output.json(&serde_json::json!({
            "subscription": name.as_str(),
            "accepted": result.is_success(),
            "status": result.status,
            "duration_ms": u64::try_from(duration_ms).unwrap_or(u64::MAX),
            "detail": result.detail,
        }));
    }
    let outcome = match result.status {
        Some(status) => format!("the endpoint answered {status} after {duration_ms} ms"),
        None => format!("no answer after {duration_ms} ms"),
    };
    output.line(format_args!("subscription {name}: {outcome}"))?;
    if result.detail.is_empty() {
        return Ok(());
    }
    output.line(one_line(&result.detail))
}

pub(super) fn dry_run(
    name: &WorkName,
    messages: u64,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), Failure> {
    match format {
        OutputFormat::Table => output.line(format_args!(
            "subscription {name}: a redrive would deliver {messages} messages"
        )),
        OutputFormat::Json => output.json(&serde_json::json!({
            "subscription": name.as_str(),
            "result": "dry-run",
            "messages": messages,
        })),
    }
}

/// Explains why messages stay in the dead-letter topic.
pub(super) fn held(messages: u64) -> String {
    format!(
        "{messages} dead letters were redriven more than max_redrives times and are left: `subscription redrive --force` \
         delivers them"
    )
}

fn lag_table(subscription: &SubscriptionDescription) -> Table<7> {
    let mut table = Table::new([
        "STATE",
        "NODE",
        "LAG",
        "LAG SECONDS",
        "CAUGHT UP IN",
        "WAITING FOR RETRY",
        "DEAD-LETTERED",
    ]);
    let state = subscription.state.as_ref();
    let caught_up_in = state.and_then(|state| state.caught_up_in);
    table.row([
        phase(state).to_owned(),
        or_dash(state.map(|state| state.node)),
        or_dash(state.map(|state| state.lag_messages)),
        or_dash(state.map(|state| format!("{:.1}", state.lag.as_secs_f64()))),
        or_dash(caught_up_in.map(|time| format!("{:.0} s", time.as_secs_f64().ceil()))),
        or_dash(state.map(|state| state.waiting_for_retry)),
        or_dash(state.map(|state| state.dead_lettered)),
    ]);
    table
}

fn phase(state: Option<&SubscriptionState>) -> &'static str {
    state.map_or("starting", |state| state.phase.as_str())
}

fn subscription_json(subscription: &SubscriptionDescription) -> SubscriptionJson<'_> {
    let attempts = subscription
        .state
        .iter()
        .flat_map(|state| &state.last_attempts);
    SubscriptionJson {
        name: subscription.name.as_str(),
        topic: subscription.topic.as_str(),
        config: subscription.config.entries().into(),
        creator: &subscription.creator,
        created_at: subscription.created_at.to_rfc_3339(),
        lag: lag_json(subscription),
        last_attempts: attempts.map(attempt_json).collect(),
    }
}

fn lag_json(subscription: &SubscriptionDescription) -> LagJson<'_> {
    let state = subscription.state.as_ref();
    let caught_up_in = state.and_then(|state| state.caught_up_in);
    LagJson {
        subscription: subscription.name.as_str(),
        state: phase(state),
        detail: state.map_or("", |state| &state.detail),
        node: state.map(|state| state.node.get()),
        lag_messages: state.map(|state| state.lag_messages),
        lag_seconds: state.map(|state| state.lag.as_secs_f64()),
        caught_up_in_seconds: caught_up_in.map(|time| time.as_secs_f64()),
        waiting_for_retry: state.map(|state| state.waiting_for_retry),
        in_flight: state.map(|state| state.in_flight),
        delivered: state.map(|state| state.delivered),
        refused: state.map(|state| state.refused),
        dead_lettered: state.map(|state| state.dead_lettered),
        held_dead_letters: state.map(|state| state.held_dead_letters),
    }
}

fn attempt_json(attempt: &DeliveryAttempt) -> AttemptJson<'_> {
    AttemptJson {
        partition: attempt.partition.get(),
        offset: attempt.offset.get(),
        attempt: attempt.attempt,
        at: attempt.at.to_rfc_3339(),
        duration_ms: attempt.duration.as_millis(),
        status: attempt.status,
        detail: &attempt.detail,
    }
}
