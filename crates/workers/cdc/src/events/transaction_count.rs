//! Counts the events of a transaction.
//!
//! The source counts changes. A change of a key has two events in Debezium's form, and skipped operations have none, so
//! this keeps the difference.

use crate::change::{Change, Origin, Table};

/// How many events there are more than changes. The numbers can be negative.
#[derive(Default)]
pub(super) struct TransactionCount {
    total: i64,
    /// By `schema.table`. Tables without a difference are left out.
    tables: Vec<(String, i64)>,
}

impl TransactionCount {
    /// The origin of a change, with the place of its first event instead of that of the change.
    pub(super) fn place(&self, change: &Change<'_>) -> Origin {
        let mut origin = change.origin;
        origin.order = origin.order.saturating_add_signed(self.total);
        if !self.tables.is_empty() {
            let name = change.table.full_name();
            origin.order_in_table = origin
                .order_in_table
                .saturating_add_signed(self.difference(&name));
        }
        origin
    }

    /// The origin of a change without a table.
    pub(super) fn shift(&self, origin: &Origin) -> Origin {
        Origin {
            order: origin.order.saturating_add_signed(self.total),
            ..*origin
        }
    }

    /// A change without a table has no event.
    pub(super) fn skip(&mut self) {
        self.total -= 1;
    }

    pub(super) fn add(&mut self, table: &Table, events: usize) {
        let difference = events as i64 - 1;
        if difference == 0 {
            return;
        }
        self.total += difference;
        let name = table.full_name();
        match self.tables.iter_mut().find(|(known, _)| *known == name) {
            Some((_, sum)) => *sum += difference,
            None => self.tables.push((name, difference)),
        }
    }

    /// The number of events of each table, from that of its changes. Tables without events are left out.
    pub(super) fn events_of(&self, changes: &[(String, u64)]) -> Vec<(String, u64)> {
        let events = changes.iter().map(|(name, changes)| {
            let events = changes.saturating_add_signed(self.difference(name));
            (name.clone(), events)
        });
        events.filter(|(_, events)| *events > 0).collect()
    }

    fn difference(&self, name: &str) -> i64 {
        let known = self.tables.iter().find(|(known, _)| known == name);
        known.map_or(0, |(_, difference)| *difference)
    }
}
