//! Caches the decisions that depend only on a table, so that they are not made for each change.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::{BuildHasher as _, RandomState};

use flotilla_cdc_config::ConnectorSettings;

use crate::change::Table;

/// Keeps something for each table until its definition changes.
pub(super) struct TableCache<T> {
    hasher: RandomState,
    /// By the hash of the name, which can be looked up without allocating.
    tables: HashMap<u64, (Table, T)>,
}

impl<T> Default for TableCache<T> {
    fn default() -> Self {
        Self {
            hasher: RandomState::new(),
            tables: HashMap::new(),
        }
    }
}

impl<T> TableCache<T> {
    pub(super) fn get(&mut self, table: &Table, new: impl FnOnce() -> T) -> &mut T {
        let hash = self.hasher.hash_one((&table.schema, &table.name));
        match self.tables.entry(hash) {
            Entry::Occupied(mut known) => {
                if known.get().0 != *table {
                    known.insert((table.clone(), new()));
                }
                &mut known.into_mut().1
            }
            Entry::Vacant(unknown) => &mut unknown.insert((table.clone(), new())).1,
        }
    }
}

/// The columns that an event contains, by their places in the row.
pub(super) struct SelectedColumns {
    pub(super) values: Vec<usize>,
    pub(super) key: Vec<usize>,
}

impl SelectedColumns {
    pub(super) fn new(settings: &ConnectorSettings, table: &Table) -> Self {
        let columns = table.columns.iter().enumerate();
        let values = columns
            .filter(|(_, column)| {
                settings
                    .selection
                    .selects_column(&table.schema, &table.name, &column.name)
            })
            .map(|(place, _)| place);
        Self {
            values: values.collect(),
            key: key_columns(settings, table),
        }
    }
}

/// The places of the columns that the keys of the table's events consist of.
pub(crate) fn key_columns(settings: &ConnectorSettings, table: &Table) -> Vec<usize> {
    let full_name = table.full_name();
    let places = configured_key(settings, &full_name).filter_map(|name| {
        let mut columns = table.columns.iter();
        columns.position(|column| column.name == *name)
    });
    let configured: Vec<_> = places.collect();
    if configured.is_empty() {
        table.key.clone()
    } else {
        configured
    }
}

/// The columns that `message.key.columns` names for a table.
pub(crate) fn configured_key<'a>(
    settings: &'a ConnectorSettings,
    table: &'a str,
) -> impl Iterator<Item = &'a String> {
    let rules = settings
        .keys
        .iter()
        .filter(|rule| rule.tables.matches(table));
    rules.flat_map(|rule| &rule.columns)
}
