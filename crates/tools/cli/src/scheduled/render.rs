//! Scheduled messages as a table and as JSON.

use flotilla_api_json::{ScheduledBody, ScheduledListBody};
use flotilla_client::{ScheduledList, ScheduledMessage};

use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table, or_dash};

pub(super) fn list(
    listed: &ScheduledList,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => {
            let mut table = Table::new(["ID", "TOPIC", "DUE"]);
            for message in &listed.messages {
                table.row(row(message));
            }
            output.line(table)?;
            let more = listed.waiting.saturating_sub(listed.messages.len() as u64);
            if more > 0 {
                output.note(format!(
                    "{more} more messages are waiting: use --limit or --topic"
                ));
            }
            Ok(())
        }
        OutputFormat::Json => output.json(&serde_json::json!(ScheduledListBody::from(listed))),
    }
}

pub(super) fn message(
    message: &ScheduledMessage,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => {
            let mut table = Table::new(["ID", "TOPIC", "DUE"]);
            table.row(row(message));
            output.line(table)
        }
        OutputFormat::Json => output.json(&ScheduledBody::from(message)),
    }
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

fn row(message: &ScheduledMessage) -> [String; 3] {
    [
        message.id.clone(),
        message.topic.to_string(),
        or_dash(message.due.to_rfc_3339()),
    ]
}
