//! Keeps the columns that a transformation may hide out of dead letters.
//!
//! A dead letter holds a row that has not passed the chain. Steps rename and move fields, so the columns that they would have
//! hidden are unknown. All are left out therefore, except those that the key of the event would have shown.

use flotilla_cdc_config::{Action, ConnectorSettings, Edit, Predicate, Side, Step};
use flotilla_postgres::{Row, Value};

use crate::change::{Change, ChangeKind, Table};
use crate::events::key_columns;

/// Whether a transformation may hide something of any event.
pub(crate) fn conceals_columns(settings: &ConnectorSettings) -> bool {
    let steps = settings.chain.iter().flat_map(|chain| &chain.steps);
    let steps: Vec<_> = steps.collect();
    may_hide(&steps, Side::Key) || may_hide(&steps, Side::Value)
}

/// The columns of a change that its dead letter may contain, as a table and a row. `None` if it may contain all.
pub(crate) fn visible_part(
    settings: &ConnectorSettings,
    change: &Change<'_>,
) -> Option<(Table, Row)> {
    let (chain, table) = (settings.chain.as_ref()?, change.table);
    let is_outbox = settings.is_outbox(&table.full_name());
    let traced = chain.trace(&settings.original_topic(&table.schema, &table.name));
    let mut steps = traced.map_or_else(|| chain.steps.iter().collect(), |(steps, _)| steps);
    if is_outbox {
        // The topic of its events depends on the row, so any step after the router can apply.
        steps.extend(chain.around_outbox().1);
    }
    steps.retain(|step| !is_only_for_tombstones(step));
    let key = key_columns(settings, table);
    let hides_key = steps.iter().any(|step| match &step.action {
        Action::Edit(Side::Key, Edit::Extract(_)) => key.len() > 1,
        action => action.may_hide(Side::Key),
    });
    if !hides_key && !may_hide(&steps, Side::Value) {
        return None;
    }
    let places = match (is_outbox, hides_key) {
        // Its primary key is not the key of its events, and says which row has stayed in the table.
        (true, _) => table.key.clone(),
        (false, true) => Vec::new(),
        (false, false) => key,
    };
    let row = match change.kind {
        ChangeKind::Read { row, .. }
        | ChangeKind::Insert { new: row }
        | ChangeKind::Update { new: row, .. } => row,
        ChangeKind::Delete { old } => old.row(),
        ChangeKind::Truncate => return None,
    };
    let values = places
        .iter()
        .map(|place| row.0.get(*place).cloned().unwrap_or(Value::Null));
    let part = Table {
        columns: places
            .iter()
            .map(|place| table.columns[*place].clone())
            .collect(),
        key: (0..places.len()).collect(),
        ..table.clone()
    };
    Some((part, Row(values.collect())))
}

fn is_only_for_tombstones(step: &Step) -> bool {
    let condition = step
        .condition
        .as_ref()
        .filter(|condition| !condition.is_negated);
    condition.is_some_and(|condition| matches!(condition.predicate, Predicate::RecordIsTombstone))
}

fn may_hide(steps: &[&Step], side: Side) -> bool {
    steps.iter().any(|step| step.action.may_hide(side))
}
