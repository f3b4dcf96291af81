//! Changes that are captured while a chunk is read and waits.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use flotilla_postgres::{Row, TransactionId, Value, VisibleTransactions};

use crate::change::Table;

/// A hash of a key, or of a whole row in a table without one. It is long enough to be unique.
pub(super) type RowHash = (u64, u64);

/// Limit of the changes in a window, which need up to 60 bytes each.
const CHANGES_MAX: usize = 500_000;
/// Limit of the rows in a window.
const ROWS_BYTES_MAX: usize = 32 << 20;

/// The rows of a chunk that the stream has in a newer state, or has too.
#[derive(Debug, Default)]
pub(crate) struct Window {
    changes: Vec<Changed>,
    /// The latest values of rows that the stream has without some large values, because no change touched these.
    partial: HashMap<RowHash, Row>,
    partial_bytes: usize,
    /// Such a row has got another key. The chunk may not contain it under the new one.
    has_moved: bool,
    /// There were too many changes. The chunk has to be read again.
    is_overfull: bool,
}

#[derive(Debug)]
struct Changed {
    transaction: TransactionId,
    /// Left out if the query has seen the transaction.
    if_seen: Option<RowHash>,
    /// Left out if it has not.
    if_unseen: Option<RowHash>,
    is_truncate: bool,
    /// The stream lacks large values of the row, because the change did not touch them.
    lacks_values: bool,
}

/// The result of [`Window::select`].
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Selection {
    /// Whether each row of the chunk is to be written.
    pub(crate) rows: Vec<bool>,
    /// Rows by their index that have changed since, and are written with their latest values: the stream lacks large ones.
    pub(crate) changed: BTreeMap<usize, Row>,
}

impl Window {
    pub(crate) fn is_overfull(&self) -> bool {
        self.is_overfull
    }

    pub(crate) fn has_moved(&self) -> bool {
        self.has_moved
    }

    /// Notes a change of a row. `old` is absent after an insert, and `new` after a delete.
    pub(crate) fn note(
        &mut self,
        table: &Table,
        transaction: TransactionId,
        old: Option<&Row>,
        new: Option<&Row>,
    ) {
        if self.is_overfull
            || self.changes.len() >= CHANGES_MAX
            || self.partial_bytes >= ROWS_BYTES_MAX
        {
            *self = Self {
                is_overfull: true,
                ..Self::default()
            };
            return;
        }
        let lacks_values = new.is_some_and(|row| row.0.contains(&Value::Unchanged));
        let hash = |row: Option<&Row>| row.map(|row| hash_of(table, row));
        let (old, new, new_row) = (hash(old), hash(new), new);
        let mut note = |if_seen, if_unseen, lacks_values| {
            self.changes.push(Changed {
                transaction,
                if_seen,
                if_unseen,
                is_truncate: false,
                lacks_values,
            });
        };
        if table.key.is_empty() {
            note(new, old, lacks_values);
            return;
        }
        // The key identifies the row in whatever state the query has read it. If the stream lacks values that the query has seen,
        // the row is written once more.
        note(new.filter(|_| !lacks_values), new, lacks_values);
        if old != new {
            note(old, old, false);
            self.has_moved |= lacks_values && old.is_some();
        }
        if let Some((hash, row)) = new.zip(new_row).filter(|_| lacks_values) {
            let earlier = self.partial.remove(&hash);
            self.partial_bytes -= earlier.as_ref().map_or(0, Row::size);
            let row = copied(row);
            let row = earlier.map_or_else(|| row.clone(), |earlier| completed(&row, &earlier));
            self.partial_bytes += row.size();
            self.partial.insert(hash, row);
        }
    }

    pub(crate) fn note_truncate(&mut self, transaction: TransactionId) {
        self.changes.push(Changed {
            transaction,
            if_seen: None,
            if_unseen: None,
            is_truncate: true,
            lacks_values: false,
        });
    }

    pub(crate) fn select(
        &self,
        table: &Table,
        rows: &[Row],
        visible: &VisibleTransactions,
    ) -> Selection {
        // How many rows are left out, and whether the stream has all their values.
        let mut left_out = HashMap::<RowHash, (u32, bool)>::new();
        for change in &self.changes {
            let is_seen = visible.sees(change.transaction);
            if change.is_truncate && !is_seen {
                return Selection {
                    rows: vec![false; rows.len()],
                    changed: BTreeMap::new(),
                };
            }
            if let Some(hash) = if is_seen {
                change.if_seen
            } else {
                change.if_unseen
            } {
                let (count, has_values) = left_out.entry(hash).or_default();
                *count += 1;
                *has_values |= !change.lacks_values;
            }
        }
        let mut changed = BTreeMap::new();
        let selected = rows.iter().enumerate().map(|(index, row)| {
            if left_out.is_empty() {
                return true;
            }
            let hash = hash_of(table, row);
            match left_out.get_mut(&hash) {
                Some((count, has_values)) if *count > 0 => {
                    *count -= 1;
                    let partial = self.partial.get(&hash).filter(|_| !*has_values);
                    // Otherwise, the table has other columns by now.
                    let partial = partial.filter(|partial| partial.0.len() == row.0.len());
                    let Some(partial) = partial else {
                        return false;
                    };
                    changed.insert(index, completed(partial, row));
                    true
                }
                _ => true,
            }
        });
        Selection {
            rows: selected.collect(),
            changed,
        }
    }
}

/// The values of the stream are parts of larger buffers, which would stay in memory.
fn copied(row: &Row) -> Row {
    let values = row.0.iter().map(|value| match value {
        Value::Text(text) => Value::Text(Bytes::copy_from_slice(text)),
        value => value.clone(),
    });
    Row(values.collect())
}

/// The row with the values that it lacks, from an earlier state.
pub(crate) fn completed(row: &Row, earlier: &Row) -> Row {
    let values = row.0.iter().zip(&earlier.0);
    let values = values.map(|(value, earlier)| match value {
        Value::Unchanged => earlier.clone(),
        value => value.clone(),
    });
    Row(values.collect())
}

pub(super) fn hash_of(table: &Table, row: &Row) -> RowHash {
    let half = |seed: u8| {
        let mut hasher = DefaultHasher::new();
        seed.hash(&mut hasher);
        if table.key.is_empty() {
            row.hash(&mut hasher);
        } else {
            let values = table
                .key
                .iter()
                .map(|place| row.0.get(*place).unwrap_or(&Value::Null));
            values.for_each(|value| value.hash(&mut hasher));
        }
        hasher.finish()
    };
    (half(0), half(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(key: &[usize]) -> Table {
        Table {
            schema: "public".into(),
            name: "t".into(),
            columns: Vec::new(),
            key: key.to_vec(),
        }
    }

    fn row(id: &str, name: &str) -> Row {
        let text = |text: &str| Value::Text(text.to_owned().into());
        Row(vec![text(id), text(name)])
    }

    fn visible() -> VisibleTransactions {
        VisibleTransactions::parse("10:10:").unwrap()
    }

    const SEEN: TransactionId = TransactionId(9);
    const UNSEEN: TransactionId = TransactionId(10);

    #[test]
    fn change_supersedes_the_copied_row_with_its_key() {
        let table = table(&[0]);
        let rows = [row("1", "a"), row("2", "b"), row("3", "c"), row("4", "d")];
        let mut window = Window::default();
        window.note(&table, UNSEEN, None, Some(&row("2", "new")));
        window.note(&table, SEEN, Some(&row("9", "")), Some(&row("3", "c")));
        window.note(&table, UNSEEN, Some(&row("4", "")), None);
        assert_eq!(
            window.select(&table, &rows, &visible()).rows,
            [true, false, false, false]
        );
    }

    #[test]
    fn large_values_that_the_stream_lacks_are_not_lost() {
        let table = table(&[0]);
        let text = |text: &'static str| Value::Text(text.into());
        let row = |id, count, large| Row(vec![text(id), count, large]);
        let rows = ["1", "2"].map(|id| row(id, text("0"), text("large")));
        let mut window = Window::default();
        let mut update =
            |transaction, new: Row| window.note(&table, transaction, Some(&new), Some(&new));
        update(SEEN, row("1", text("0"), Value::Unchanged));
        update(UNSEEN, row("2", text("1"), Value::Unchanged));
        update(UNSEEN, row("2", text("2"), Value::Unchanged));
        let selection = window.select(&table, &rows, &visible());
        assert_eq!(selection.rows, [true, true]);
        let latest = row("2", text("2"), text("large"));
        assert_eq!(selection.changed, [(1, latest)].into());
        let moved = row("9", text("2"), Value::Unchanged);
        window.note(&table, UNSEEN, Some(&rows[1]), Some(&moved));
        let selection = window.select(&table, &rows, &visible());
        assert!(selection.rows == [true, false] && selection.changed.is_empty());
        assert!(window.has_moved());
    }

    #[test]
    fn without_a_key_equal_rows_are_counted() {
        let table = table(&[]);
        let rows = [row("1", "a"), row("1", "a"), row("2", "b")];
        let mut window = Window::default();
        // One of the equal rows was there before, and the other one is in the stream.
        window.note(&table, SEEN, None, Some(&row("1", "a")));
        // The query has not seen this one.
        window.note(&table, UNSEEN, None, Some(&row("2", "b")));
        assert_eq!(
            window.select(&table, &rows, &visible()).rows,
            [false, true, true]
        );
    }

    #[test]
    fn later_truncate_discards_copied_rows() {
        let table = table(&[0]);
        let mut window = Window::default();
        window.note_truncate(SEEN);
        let selects = |window: &Window| window.select(&table, &[row("1", "a")], &visible()).rows;
        assert_eq!(selects(&window), [true]);
        window.note_truncate(UNSEEN);
        assert_eq!(selects(&window), [false]);
    }

    #[test]
    fn overfull_window_frees_its_memory() {
        let (table, row) = (table(&[0]), row("1", "a"));
        let mut window = Window::default();
        for _ in 0..=CHANGES_MAX {
            window.note(&table, SEEN, None, Some(&row));
        }
        assert!(window.is_overfull() && window.changes.capacity() == 0);
    }
}
