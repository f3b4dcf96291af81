//! The rows of a table that have changed since the state was saved.

use std::collections::BTreeSet;

/// Replicas save at different times, so this is no part of the replicated state, and all values are equal.
#[derive(Clone, Debug, Default)]
pub(super) struct ChangedRows {
    rows: BTreeSet<u64>,
    /// Most changes concern the same row as the previous one.
    latest: Option<u64>,
}

impl ChangedRows {
    pub(super) fn mark(&mut self, row: u64) {
        if self.latest.replace(row) != Some(row) {
            self.rows.insert(row);
        }
    }

    pub(super) fn mark_all(&mut self, rows: impl Iterator<Item = u64>) {
        for row in rows {
            self.mark(row);
        }
    }

    pub(super) fn take(&mut self) -> BTreeSet<u64> {
        std::mem::take(self).rows
    }
}

impl PartialEq for ChangedRows {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for ChangedRows {}
