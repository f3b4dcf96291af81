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
        let name = table.full_name();
        let rules = settings
            .keys
            .iter()
            .filter(|rule| rule.tables.matches(&name));
        let places = rules.flat_map(|rule| &rule.columns).filter_map(|name| {
            let mut columns = table.columns.iter();
            columns.position(|column| column.name == *name)
        });
        let configured: Vec<_> = places.collect();
        Self {
            values: values.collect(),
            key: if configured.is_empty() {
                table.key.clone()
            } else {
                configured
            },
        }
    }
}
