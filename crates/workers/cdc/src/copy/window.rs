//! Changes that are captured while a chunk is read and waits.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use flotilla_net::memory::budget;
use flotilla_postgres::pgoutput::OldRow;
use flotilla_postgres::{Row, TransactionId, Value, VisibleTransactions};

use crate::change::{ChangeKind, Table};

/// A hash of a key, or of a whole row in a table without one. It is long enough to be unique.
pub(super) type RowHash = (u64, u64);

/// Limit of the changes in a window, which need up to 60 bytes each.
const CHANGES_MAX: usize = 500_000;
/// Limit of the rows in a window.
const ROWS_BYTES_MAX: usize = 32 << 20;
/// A window can have this much memory on any node. Beyond that, it gets half of what the node has for its connectors.
const BYTES_MIN: usize = 8 << 20;

/// The rows of a chunk that the stream has in a newer state, or has too.
#[derive(Debug, Default)]
pub(crate) struct Window {
    changes: Vec<Changed>,
    /// The latest values of rows that the stream has without some large values, because no change touched these.
    partial: HashMap<RowHash, Row>,
    partial_bytes: usize,
    /// The columns of the replica identity, if old rows have these and not the key.
    identity: Vec<usize>,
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

    /// Increases with each change.
    pub(crate) fn version(&self) -> usize {
        self.changes.len()
    }

    pub(crate) fn memory(&self) -> usize {
        self.changes.capacity() * size_of::<Changed>() + self.partial_bytes
    }

    pub(crate) fn note_change(
        &mut self,
        table: &Table,
        transaction: TransactionId,
        kind: &ChangeKind<'_>,
    ) {
        match kind {
            ChangeKind::Read { .. } => {}
            ChangeKind::Insert { new } => self.note(table, transaction, None, Some(new)),
            ChangeKind::Update { old, new } => {
                let (new, old) = (with_old_values(*old, new), old.map_or(*new, OldRow::row));
                self.note(table, transaction, Some(old), Some(&new));
            }
            ChangeKind::Delete { old } => self.note(table, transaction, Some(old.row()), None),
            ChangeKind::Truncate => self.note_truncate(transaction),
        }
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
            || (self.memory() >= BYTES_MIN && self.memory() >= budget().connectors.capacity() / 2)
        {
            *self = Self {
                is_overfull: true,
                ..Self::default()
            };
            return;
        }
        let lacks_values = new.is_some_and(|row| row.0.contains(&Value::Unchanged));
        let old = old.map(|old| self.hash_of_old(table, old));
        let (new, new_row) = (new.map(|new| hash_of(table, new)), new);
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

    /// `wanted` says for each row whether it is older than the stream. The others are left out in any case.
    pub(crate) fn select(
        &self,
        table: &Table,
        rows: &[Row],
        visible: &VisibleTransactions,
        wanted: Option<Vec<bool>>,
    ) -> Selection {
        // Without a key, a new row would be left out twice: by itself, and in the place of an equal old one.
        let has_seen = wanted.is_none() || !table.key.is_empty();
        let mut selection = Selection {
            rows: wanted.unwrap_or_else(|| vec![true; rows.len()]),
            changed: BTreeMap::new(),
        };
        // How many rows are left out, and whether the stream has all their values.
        let mut left_out = HashMap::<RowHash, (u32, bool)>::new();
        for change in &self.changes {
            let hash = match visible.sees(change.transaction) {
                true => change.if_seen.filter(|_| has_seen),
                false if change.is_truncate => {
                    selection.rows.fill(false);
                    return selection;
                }
                false => change.if_unseen,
            };
            if let Some(hash) = hash {
                let (count, has_values) = left_out.entry(hash).or_default();
                *count += 1;
                *has_values |= !change.lacks_values;
            }
        }
        if left_out.is_empty() {
            return selection;
        }
        // Of equal rows, those that are left out anyway go first.
        let (wanted, others): (Vec<_>, Vec<_>) =
            (0..rows.len()).partition(|index| selection.rows[*index]);
        for index in others.into_iter().chain(wanted) {
            let (row, identity) = (&rows[index], &self.identity);
            if !identity.is_empty() && left_out.contains_key(&identity_hash(identity, row)) {
                selection.rows[index] = false;
            }
            let hash = hash_of(table, row);
            let Some((count @ 1.., has_values)) = left_out.get_mut(&hash) else {
                continue;
            };
            *count -= 1;
            let partial = self.partial.get(&hash).filter(|_| !*has_values);
            // Otherwise, the table has other columns by now.
            match partial.filter(|partial| partial.0.len() == row.0.len()) {
                Some(partial) => drop(selection.changed.insert(index, completed(partial, row))),
                None => selection.rows[index] = false,
            }
        }
        selection
    }

    fn hash_of_old(&mut self, table: &Table, old: &Row) -> RowHash {
        let is_known = |place: &usize| old.0.get(*place).is_some_and(|one| *one != Value::Null);
        if table.key.iter().all(is_known) {
            return hash_of(table, old);
        }
        self.identity = (0..old.0.len()).filter(is_known).collect();
        identity_hash(&self.identity, old)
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

/// The new row with the large values that the change did not touch, if the old row has them.
fn with_old_values<'a>(old: Option<&OldRow>, new: &'a Row) -> Cow<'a, Row> {
    let Some(OldRow::Full(old)) = old.filter(|_| new.0.contains(&Value::Unchanged)) else {
        return Cow::Borrowed(new);
    };
    Cow::Owned(completed(new, old))
}

/// The row with the values that it lacks, from an earlier state.
fn completed(row: &Row, earlier: &Row) -> Row {
    let values = row.0.iter().zip(&earlier.0);
    let values = values.map(|(value, earlier)| match value {
        Value::Unchanged => earlier.clone(),
        value => value.clone(),
    });
    Row(values.collect())
}

pub(super) fn hash_of(table: &Table, row: &Row) -> RowHash {
    hash_with([0, 1], &table.key, row)
}

fn identity_hash(places: &[usize], row: &Row) -> RowHash {
    hash_with([2, 3], places, row)
}

/// Of the whole row if there are no places.
fn hash_with(seeds: [u8; 2], places: &[usize], row: &Row) -> RowHash {
    let halves = seeds.map(|seed| {
        let mut hasher = DefaultHasher::new();
        seed.hash(&mut hasher);
        if places.is_empty() {
            row.hash(&mut hasher);
        }
        for place in places {
            row.0.get(*place).unwrap_or(&Value::Null).hash(&mut hasher);
        }
        hasher.finish()
    });
    halves.into()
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
            window.select(&table, &rows, &visible(), None).rows,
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
        let selection = window.select(&table, &rows, &visible(), None);
        assert_eq!(selection.rows, [true, true]);
        let latest = row("2", text("2"), text("large"));
        assert_eq!(selection.changed, [(1, latest)].into());
        let moved = row("9", text("2"), Value::Unchanged);
        window.note(&table, UNSEEN, Some(&rows[1]), Some(&moved));
        let selection = window.select(&table, &rows, &visible(), None);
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
            window.select(&table, &rows, &visible(), None).rows,
            [false, true, true]
        );
    }

    #[test]
    fn a_new_row_does_not_displace_an_equal_old_one() {
        let (table, rows) = (table(&[]), [row("1", "a"), row("1", "a")]);
        let mut window = Window::default();
        window.note(&table, SEEN, None, Some(&rows[1]));
        window.note(&table, UNSEEN, Some(&rows[1]), None);
        let selection = window.select(&table, &rows, &visible(), Some(vec![true, false]));
        assert_eq!(selection.rows, [true, false]);
    }

    #[test]
    fn delete_without_the_key_supersedes_the_row_with_its_identity() {
        let (table, rows) = (table(&[0]), [row("1", "a"), row("2", "b")]);
        let mut window = Window::default();
        let old = Row(vec![Value::Null, Value::Text("b".into())]);
        window.note(&table, UNSEEN, Some(&old), None);
        assert_eq!(
            window.select(&table, &rows, &visible(), None).rows,
            [true, false]
        );
    }

    #[test]
    fn later_truncate_discards_copied_rows() {
        let table = table(&[0]);
        let mut window = Window::default();
        window.note_truncate(SEEN);
        let selects = |window: &Window| {
            window
                .select(&table, &[row("1", "a")], &visible(), None)
                .rows
        };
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
