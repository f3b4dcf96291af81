//! The events that start, change and end copies.

use flotilla_cdc_config::{ConnectorSettings, enclosable_sql};

use crate::copy_scope::{CopyNote, CopyScope, Rewind};
use crate::progress::{Event, Progress, TableProgress};

/// The events that start the copy of a captured table. `condition` selects rows, and can be a whole `SELECT`. Fails with a
/// sentence if it is not one piece of SQL.
///
/// An unfinished copy of the table starts again with all rows instead, which serves both.
pub(crate) fn requested_copy(
    settings: &ConnectorSettings,
    progress: &Progress,
    table: &str,
    condition: Option<&str>,
) -> Result<Vec<Event>, String> {
    let condition = condition.map(enclosable_sql).transpose();
    let condition = condition
        .map_err(|reason| format!("{table} was not copied again: the condition {reason}"))?;
    if let Some(copy) = progress.copy_of(table) {
        let scope = CopyScope {
            restriction: None,
            is_requested: true,
            ..copy.scope.clone()
        };
        return Ok(vec![rewound(copy, scope, Rewind::ToStart)]);
    }
    let scope = CopyScope {
        restriction: condition.map(str::to_owned),
        is_requested: true,
        is_optional: true,
        is_partial: condition.is_some(),
        ..CopyScope::default()
    };
    let tables = vec![table.to_owned()];
    let start = Event::Copy {
        outboxes: Vec::from_iter(settings.is_outbox(table).then(|| table.to_owned())),
        tables,
        request: 0,
        with_slot: false,
        published: String::new(),
    };
    Ok(vec![start, note(table, false, scope, None)])
}

/// The events that make the waiting copies include the tables that `snapshot.include.collection.list` leaves out.
pub(crate) fn with_all_tables(settings: &ConnectorSettings, progress: &Progress) -> Vec<Event> {
    let copies = progress.copies.iter();
    let left_out = copies.filter(|copy| !settings.copies.includes(&copy.table));
    let events = left_out.map(|copy| {
        let scope = CopyScope {
            is_requested: true,
            ..copy.scope.clone()
        };
        rescoped(copy, scope)
    });
    events.collect()
}

/// Ends a copy without its remaining rows.
pub(crate) fn abandoned(copy: &TableProgress) -> Event {
    let scope = CopyScope {
        is_partial: true,
        ..copy.scope.clone()
    };
    note(&copy.table, true, scope, Some(Rewind::ToStart))
}

pub(crate) fn rewound(copy: &TableProgress, scope: CopyScope, rewind: Rewind) -> Event {
    note(&copy.table, false, scope, Some(rewind))
}

pub(crate) fn rescoped(copy: &TableProgress, scope: CopyScope) -> Event {
    note(&copy.table, copy.is_last, scope, None)
}

/// Earlier releases read such an event as one without pieces.
fn note(table: &str, is_last: bool, scope: CopyScope, rewind: Option<Rewind>) -> Event {
    Event::Pieces {
        pieces: Vec::new(),
        is_last,
        table: table.to_owned(),
        note: Some(CopyNote { scope, rewind }),
    }
}
