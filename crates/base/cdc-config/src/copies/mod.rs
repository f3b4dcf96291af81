//! Which rows are copied, and under which name partitions are captured.

mod sql;

use std::collections::BTreeMap;

pub use self::sql::{enclosable_sql, is_select};
use crate::pattern::NamePattern;

#[derive(Clone, Debug, Default)]
pub struct Copies {
    /// `snapshot.include.collection.list`.
    pub(crate) tables: Option<NamePattern>,
    /// `snapshot.select.statement.overrides`, by `schema.table`.
    pub(crate) statements: BTreeMap<String, String>,
    /// `publish.via.partition.root`, if it is set.
    pub via_partition_root: Option<bool>,
}

impl Copies {
    /// Whether a table, as in `public.orders`, is copied without a request.
    pub fn includes(&self, table: &str) -> bool {
        self.tables.as_ref().is_none_or(|list| list.matches(table))
    }

    /// The `SELECT` that the copy of a table uses.
    pub fn statement(&self, table: &str) -> Option<&str> {
        self.statements.get(table).map(String::as_str)
    }
}
