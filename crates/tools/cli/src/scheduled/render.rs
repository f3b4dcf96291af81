//! Scheduled messages as a table and as JSON.

use flotilla_api_json::{
    FailedScheduledListBody, RedrivenScheduledBody, ScheduledBody, ScheduledListBody,
};
use flotilla_client::{FailedPage, RedrivenMessages, Scheduled, ScheduledMessage, WaitingPage};
use serde::Serialize;

use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table, one_line, or_dash};

#[derive(Serialize)]
struct NewScheduledBody {
    #[serde(flatten)]
    scheduled: ScheduledBody,
    duplicate: bool,
}

pub(super) fn waiting(
    page: &WaitingPage,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        return output.json(&serde_json::json!(ScheduledListBody::from(page)));
    }
    let mut table = Table::new(["ID", "TOPIC", "DUE", "MESSAGE ID", "KEY"]);
    for waiting in &page.messages {
        let [id, topic, due] = row(&waiting.message);
        let message_id = or_dash(waiting.message_id.as_deref().map(one_line));
        let rest = if waiting.is_key_truncated { "..." } else { "" };
        table.row([
            id,
            topic,
            due,
            message_id,
            key_text(waiting.key.as_deref()) + rest,
        ]);
    }
    output.line(table)?;
    if let Some(next) = &page.next_page {
        let count = page.waiting;
        output.note(format!(
            "{count} messages are waiting in all: raise --limit, or continue with --page {next}"
        ));
    }
    Ok(())
}

pub(super) fn failed(
    page: &FailedPage,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        return output.json(&FailedScheduledListBody::from(page));
    }
    let mut table = Table::new(["ID", "TOPIC", "FAILED", "MESSAGE ID", "KEY", "REASON"]);
    for message in &page.messages {
        table.row([
            one_line(&message.scheduled_id),
            message.topic.to_string(),
            or_dash(message.failed_at.to_rfc_3339()),
            or_dash(message.message_id.as_deref().map(one_line)),
            key_text(message.key.as_deref()),
            one_line(&message.reason),
        ]);
    }
    output.line(table)?;
    if let Some(next) = &page.next_page {
        output.note(format!(
            "more messages may have failed: raise --limit, or continue with --page {next}"
        ));
    }
    Ok(())
}

pub(super) fn scheduled(
    scheduled: &Scheduled,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        return output.json(&NewScheduledBody {
            scheduled: ScheduledBody::from(&scheduled.message),
            duplicate: scheduled.duplicate,
        });
    }
    let mut table = Table::new(["ID", "TOPIC", "DUE"]);
    table.row(row(&scheduled.message));
    output.line(table)?;
    if scheduled.duplicate {
        output.note(
            "this is an earlier message with the same message id, and nothing was stored: if it still waits, cancel it first; \
             if it is already due, use another id, because this one stays in use for up to 10 minutes",
        );
    }
    Ok(())
}

pub(super) fn canceled(
    ids: &[String],
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => ids
            .iter()
            .try_for_each(|id| output.line(format!("canceled {id}"))),
        OutputFormat::Json => output.json(&serde_json::json!({ "canceled": ids })),
    }
}

pub(super) fn redriven(
    redriven: &RedrivenMessages,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if format == OutputFormat::Json {
        return output.json(&RedrivenScheduledBody::from(redriven));
    }
    match (redriven.published, redriven.refused) {
        (0, 0) => output.line("no failed message matches")?,
        (published, refused) => {
            output.line(format!("{published} published, {refused} refused again"))?
        }
    }
    if let Some(reason) = &redriven.reason {
        output.note(format!("the first one was refused with: {reason}"));
    }
    Ok(())
}

pub(super) fn discarded(
    count: u64,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match (format, count) {
        (OutputFormat::Json, _) => output.json(&serde_json::json!({ "discarded": count })),
        (OutputFormat::Table, 0) => output.line("no failed message matches"),
        (OutputFormat::Table, _) => output.line(format!("{count} discarded")),
    }
}

fn row(message: &ScheduledMessage) -> [String; 3] {
    let due = Some(message.due).filter(|due| due.as_millis() != 0);
    [
        message.id.clone(),
        message.topic.to_string(),
        or_dash(due.and_then(|due| due.to_rfc_3339())),
    ]
}

fn key_text(key: Option<&[u8]>) -> String {
    or_dash(key.map(|key| one_line(&String::from_utf8_lossy(key))))
}
