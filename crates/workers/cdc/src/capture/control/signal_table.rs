//! Starts and stops copies for the new rows of the signal table.

use flotilla_cdc_config::ConnectorSettings;
use flotilla_postgres::{Lsn, Row};

use super::signal::{Selector, Signal};
use super::update;
use crate::capture::progress_log::ProgressLog;
use crate::copy::{abandoned, requested_copy};
use crate::error::CaptureError;
use crate::progress::{Event, Progress};

/// Length at which the ID of a signal and the reason for its refusal are cut in the state.
const SHOWN_BYTES_MAX: usize = 300;

/// Handles the row with this number in the transaction that commits at `commit`. The signal is saved together with its effect,
/// and before its position can be confirmed, so it counts once.
pub(in crate::capture) async fn on_signal(
    settings: &ConnectorSettings,
    row: &Row,
    commit: Lsn,
    number: u64,
    progress: &mut ProgressLog,
) -> Result<(), CaptureError> {
    let place = (progress.current().slot, commit.get(), number);
    if place <= progress.current().control.last_signal {
        return Ok(());
    }
    // As in Debezium, the names of the columns do not matter.
    let [id, kind, data] = [0, 1, 2].map(|column| row.0.get(column).and_then(|value| value.text()));
    let events = match Signal::parse(kind.unwrap_or_default(), data) {
        Ok(Signal::Note) => return Ok(()),
        Ok(Signal::Copy { tables, conditions }) => {
            copies(settings, progress.current(), &tables, &conditions)
        }
        Ok(Signal::Stop { tables }) => Ok(stops(progress.current(), &tables)),
        Err(reason) => Err(reason),
    };
    let id = shortened(id.unwrap_or_default());
    let warning = match events {
        Ok(events) => {
            tracing::info!(signal = id, kind, "a signal is carried out");
            for event in events {
                progress.apply(event);
            }
            None
        }
        Err(reason) => {
            let reason = shortened(&reason);
            tracing::warn!(signal = id, reason, "a signal has no effect");
            Some(format!(
                "the latest signal, {id}, had no effect: {reason}; insert a correct one"
            ))
        }
    };
    update(progress, |control| {
        (control.last_signal, control.signal_warning) = (place, warning);
    });
    Ok(progress.save_all().await?)
}

/// Why signals do not work, for the state.
pub(in crate::capture) fn signal_warning(
    settings: &ConnectorSettings,
    progress: &Progress,
) -> Option<String> {
    let table = settings.lifecycle.signal_table.as_ref()?;
    if progress.knows(table) {
        return progress.control.signal_warning.clone();
    }
    Some(format!(
        "signals have no effect, because table {table} does not exist or is not in the publication"
    ))
}

/// A signal has its whole effect or none.
fn copies(
    settings: &ConnectorSettings,
    progress: &Progress,
    selectors: &[Selector],
    conditions: &[(Selector, String)],
) -> Result<Vec<Event>, String> {
    // The events of an outbox would be repeated, so it has to be named exactly.
    let selects = |selector: &Selector, table: &str| {
        let is_special =
            settings.is_outbox(table) || settings.lifecycle.signal_table.as_deref() == Some(table);
        selector.text == table || (!is_special && selector.matches(table))
    };
    let selects_nothing =
        |selector: &&Selector| !progress.tables().any(|table| selects(selector, table));
    // A misspelt name in a condition must not copy all rows.
    let mut restricted = conditions.iter().map(|(selector, _)| selector);
    let unknown = restricted.find(|one| !progress.tables().any(|table| one.matches(table)));
    if let Some(selector) = selectors.iter().find(selects_nothing).or(unknown) {
        return Err(format!("`{}` matches no captured table", selector.text));
    }
    let mut events = Vec::new();
    for table in progress.tables() {
        if selectors.iter().any(|selector| selects(selector, table)) {
            let mut conditions = conditions.iter();
            let condition = conditions.find(|(selector, _)| selector.matches(table));
            let condition = condition.map(|(_, filter)| filter.as_str());
            let condition = condition.filter(|filter| !filter.trim().is_empty());
            events.extend(requested_copy(settings, progress, table, condition)?);
        }
    }
    Ok(events)
}

/// Other copies are needed for the topics to be complete.
fn stops(progress: &Progress, selectors: &[Selector]) -> Vec<Event> {
    let copies = progress.copies.iter().filter(|copy| copy.scope.is_optional);
    let selected = copies.filter(|copy| {
        selectors.is_empty() || selectors.iter().any(|one| one.matches(&copy.table))
    });
    selected.map(abandoned).collect()
}

fn shortened(text: &str) -> &str {
    &text[..text.floor_char_boundary(SHOWN_BYTES_MAX)]
}
