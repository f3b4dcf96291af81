//! Subscriptions as tables and as JSON.

use flotilla_api_json::{SubscriptionBody, SubscriptionLagBody, TestBody, subscription_phase};
use flotilla_client::admin::{DetailedSubscription, QueueStatus, TestResult, WorkOwner};
use flotilla_client::{WorkName, dead_letter_topic};

use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table, one_line, or_dash};

pub(super) fn list(
    subscriptions: &[DetailedSubscription],
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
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
            for detailed in subscriptions {
                let subscription = &detailed.work;
                let backlog = detailed.details.backlog;
                let is_queue = detailed.details.delivery.is_queue();
                let state = subscription.state.as_ref();
                table.row([
                    subscription.name.to_string(),
                    subscription.topic.to_string(),
                    subscription_phase(state).to_owned(),
                    or_dash(backlog.lag_messages),
                    or_dash(backlog.lag.map(|lag| format!("{:.1}", lag.as_secs_f64()))),
                    if is_queue {
                        "(queue)".to_owned()
                    } else {
                        subscription.config.endpoint.clone()
                    },
                ]);
            }
            output.line(table)
        }
        OutputFormat::Json => {
            let subscriptions: Vec<_> = subscriptions
                .iter()
                .map(SubscriptionBody::for_cli)
                .collect();
            output.json(&serde_json::json!({ "subscriptions": subscriptions }))
        }
    }
}

pub(super) fn subscription(
    detailed: &DetailedSubscription,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        return output.json(&SubscriptionBody::for_cli(detailed));
    }
    let subscription = &detailed.work;
    let (name, topic) = (&subscription.name, &subscription.topic);
    output.line(format_args!(
        "subscription {name}: topic {topic}, {}, dead-letter topic {}",
        subscription_phase(subscription.state.as_ref()),
        dead_letter_topic(name),
    ))?;
    output.line(format_args!(
        "owner: {}",
        WorkOwner::name_of(&subscription.creator)
    ))?;
    write_state(detailed, output)?;
    let mut config = Table::new(["KEY", "VALUE"]);
    for (key, value) in detailed.settings().effective_entries() {
        config.row([key.to_owned(), value]);
    }
    output.line("")?;
    output.line(config)
}

fn write_state(detailed: &DetailedSubscription, output: &mut Output) -> Result<(), CommandError> {
    let name = &detailed.work.name;
    let Some(state) = &detailed.work.state else {
        return Ok(());
    };
    output.line("")?;
    write_lag(detailed, output)?;
    write_selection(detailed, output)?;
    if let Some((done, total)) = state.redrive {
        output.line(format_args!(
            "a redrive has finished {done} of {total} messages: `subscription redrive {name} --cancel` ends it"
        ))?;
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

fn write_selection(
    detailed: &DetailedSubscription,
    output: &mut Output,
) -> Result<(), CommandError> {
    let selection = &detailed.details.selection;
    if let Some(totals) = selection.totals
        && (detailed.work.config.filter.is_some() || totals.undecided > 0)
    {
        output.line(format_args!(
            "finished: {} delivered, {} filtered, {} undecided and skipped, {} dead-lettered",
            totals.delivered, totals.filtered, totals.undecided, totals.dead_lettered
        ))?;
    }
    if let Some(failure) = &selection.filter_failure {
        let origin = if failure.is_redriven {
            "dead letter"
        } else {
            "offset"
        };
        output.line(format_args!(
            "last error of the filter, for {origin} {} of partition {}: {}",
            failure.offset,
            failure.partition,
            one_line(&failure.error)
        ))?;
    }
    if selection.undecoded_keys > 0 {
        output.line(format_args!(
            "keys that look encoded, but were passed on unchanged: {}",
            selection.undecoded_keys
        ))?;
    }
    Ok(())
}

pub(super) fn lag(
    subscription: &DetailedSubscription,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => write_lag(subscription, output),
        OutputFormat::Json => output.json(&SubscriptionLagBody::from(subscription)),
    }
}

/// Prints the result of an operation on a subscription.
pub(super) fn requested(
    name: &WorkName,
    done: &str,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    output.result("subscription", name.as_str(), done, format)
}

/// Prints the response of an endpoint to a test message.
pub(super) fn tested(
    name: &WorkName,
    result: &TestResult,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        return output.json(&serde_json::json!(TestBody::new(name, result)));
    }
    let duration_ms = result.duration.as_millis();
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
) -> Result<(), CommandError> {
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
        "{messages} dead letters were redriven more than max_redrives times, or are from another topic, and are left: \
         `subscription redrive --force` delivers them"
    )
}

fn write_lag(subscription: &DetailedSubscription, output: &mut Output) -> Result<(), CommandError> {
    output.line(lag_table(subscription))?;
    if let Some(queue) = subscription.details.backlog.queue {
        output.line(format_args!("messages: {}", queue_counts(queue)))?;
    }
    match &subscription.work.state {
        Some(state) if !state.detail.is_empty() => output.line(one_line(&state.detail)),
        _ => Ok(()),
    }
}

fn queue_counts(queue: QueueStatus) -> String {
    let due = queue
        .due
        .map_or_else(|| "an unknown number".to_owned(), |due| due.to_string());
    format!(
        "{due} due, {} leased, {} delayed, {} blocked by earlier ones",
        queue.leased, queue.delayed, queue.blocked
    )
}

fn lag_table(subscription: &DetailedSubscription) -> Table<7> {
    let mut table = Table::new([
        "STATE",
        "NODE",
        "LAG",
        "LAG SECONDS",
        "CAUGHT UP IN",
        "WAITING FOR RETRY",
        "DEAD-LETTERED",
    ]);
    let state = subscription.work.state.as_ref();
    let backlog = subscription.details.backlog;
    let caught_up_in = state.and_then(|state| state.caught_up_in);
    table.row([
        subscription_phase(state).to_owned(),
        or_dash(state.map(|state| state.node)),
        or_dash(backlog.lag_messages),
        or_dash(backlog.lag.map(|lag| format!("{:.1}", lag.as_secs_f64()))),
        or_dash(caught_up_in.map(|time| format!("{:.0} s", time.as_secs_f64().ceil()))),
        or_dash(state.map(|state| state.waiting_for_retry)),
        or_dash(state.map(|state| state.dead_lettered)),
    ]);
    table
}
