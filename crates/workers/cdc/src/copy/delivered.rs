//! New rows that the stream has delivered while the copy of their table waits.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use flotilla_postgres::{Lsn, Row};
use parking_lot::Mutex;

use super::window::{RowHash, hash_of};
use crate::change::Table;

/// Maximum number of rows of all tables. Later ones are copied again.
const ROWS_MAX: usize = 500_000;

/// The events of these rows would otherwise be repeated by the copy. All captures of a connector on this node share them. With the
/// commit of each row.
#[derive(Clone, Debug, Default)]
pub(crate) struct Delivered(Arc<Mutex<BTreeMap<String, HashMap<RowHash, Lsn>>>>);

impl Delivered {
    /// Remembers the new rows of a table from here on.
    pub(crate) fn watch(&self, table: &str) {
        self.0.lock().entry(table.to_owned()).or_default();
    }

    /// Forgets the rows that the next stream may not deliver again, although their events are not stored.
    pub(crate) fn keep_before(&self, confirmed: Lsn) {
        for rows in self.0.lock().values_mut() {
            rows.retain(|_, commit| *commit < confirmed);
        }
    }

    /// A new slot delivers later rows only.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }

    /// Forgets all other tables.
    pub(crate) fn retain(&self, is_kept: impl Fn(&str) -> bool) {
        self.0.lock().retain(|table, _| is_kept(table));
    }

    pub(crate) fn forget(&self, table: &str) {
        self.0.lock().remove(table);
    }

    pub(crate) fn note(&self, table: &Table, row: &Row, commit: Lsn) {
        let mut tables = self.0.lock();
        if tables.is_empty() || table.key.is_empty() {
            return;
        }
        if tables.values().map(HashMap::len).sum::<usize>() < ROWS_MAX
            && let Some(rows) = tables.get_mut(&table.full_name())
        {
            rows.insert(hash_of(table, row), commit);
        }
    }

    pub(crate) fn has(&self, table: &Table, row: &Row) -> bool {
        let tables = self.0.lock();
        let rows = tables.get(&table.full_name());
        rows.is_some_and(|rows| rows.contains_key(&hash_of(table, row)))
    }
}
