//! A chunk of a copy whose rows can be written now.

use std::ops::Range;
use std::sync::Arc;

use flotilla_cdc_config::{ConnectorSettings, CopyMode};
use flotilla_postgres::{Row, VisibleTransactions};

use crate::change::{Change, ChangeKind, CopyPlace, Origin};
use crate::copy::{Chunk, Delivered, Selection, Window};
use crate::progress::{Progress, TableProgress};
use crate::tables::Captured;

/// PostgreSQL can keep large values outside of a row from 2 kB on. As text, they can be four times shorter.
const LARGE_ROW_BYTES: usize = 500;

pub(super) struct ReadyChunk {
    chunk: Arc<Chunk>,
    captured: Captured,
    selection: Selection,
    is_first_table: bool,
    is_last_table: bool,
}

/// The next rows to write.
pub(super) struct ReadyPiece {
    pub(super) chunk: Arc<ReadyChunk>,
    pub(super) number: u64,
    pub(super) rows: Range<usize>,
}

/// What tells whether the stream has a row of a chunk.
pub(super) struct Evidence<'a> {
    pub(super) settings: &'a ConnectorSettings,
    pub(super) progress: &'a Progress,
    pub(super) window: &'a Window,
    pub(super) delivered: &'a Delivered,
}

impl ReadyChunk {
    /// Leaves out the rows that the stream has.
    pub(super) fn new(chunk: Arc<Chunk>, evidence: &Evidence<'_>) -> Self {
        let captured = Captured::new(evidence.settings, Arc::clone(&chunk.table));
        let wanted = evidence.older_rows(&chunk, matches!(captured, Captured::Outbox(_)));
        let (window, progress) = (evidence.window, evidence.progress);
        Self {
            selection: window.select(&chunk.table, &chunk.rows, &chunk.visible, wanted),
            chunk,
            captured,
            is_first_table: progress.copied.is_empty(),
            is_last_table: progress.copies.len() <= 1,
        }
    }

    pub(super) fn captured(&self) -> &Captured {
        &self.captured
    }

    /// The row with this index as a change. `None` if it is left out.
    pub(super) fn change(&self, index: usize, now_ms: i64) -> Option<Change<'_>> {
        let chunk = &self.chunk;
        let row = chunk.rows.get(index)?;
        if !*self.selection.rows.get(index)? {
            return None;
        }
        let row = self.selection.changed.get(&index).unwrap_or(row);
        let is_first_of_table = index == 0 && chunk.range.after.is_empty();
        let is_last_of_table = chunk.is_last && index + 1 == chunk.rows.len();
        let place = CopyPlace {
            is_first: is_first_of_table && self.is_first_table,
            is_first_of_table,
            is_last_of_table,
            is_last: is_last_of_table && self.is_last_table,
        };
        Some(Change {
            table: &chunk.table,
            kind: ChangeKind::Read { row, place },
            origin: Origin {
                lsn: chunk.seen_at,
                committed_at_micros: now_ms * 1_000,
                captured_at_ms: now_ms,
                ..Origin::default()
            },
        })
    }
}

impl Evidence<'_> {
    /// For each row, whether it may be older than the stream. `None` if all rows have to be copied.
    fn older_rows(&self, chunk: &Chunk, is_outbox: bool) -> Option<Vec<bool>> {
        let copy = self.progress.copy_of(&chunk.table.full_name())?;
        let earlier = self.earlier_transactions(copy);
        // Old rows keep the number of their transaction when these numbers start again. Outboxes have no such rows.
        let is_reliable = |earlier: &&VisibleTransactions| {
            (is_outbox || !earlier.has_wrapped()) && chunk.has_reliable_writers(earlier)
        };
        // A later transaction may have updated an old row without an event.
        let has_all_writes = chunk.has_all_writes && !copy.scope.lacks_updates;
        let by_writer = earlier.as_ref().filter(is_reliable);
        let by_writer = by_writer.filter(|_| has_all_writes);
        let by_key = is_outbox || (earlier.is_some() && !has_all_writes);
        if by_writer.is_none() && !by_key {
            return None;
        }
        // The stream may have the latest change of a large row without all of its values.
        let can_lack_values = !is_outbox && !chunk.table.key.is_empty();
        let is_large = |row: &Row| can_lack_values && row.size() >= LARGE_ROW_BYTES;
        let horizon = self.progress.continuity.delivered_before(&copy.table);
        let has_event = |index: usize| {
            let writer = chunk.writers.get(index).zip(horizon.as_ref());
            is_outbox && writer.is_some_and(|(writer, horizon)| horizon.sees(*writer))
        };
        let rows = chunk.rows.iter().enumerate().map(|(index, row)| {
            by_writer.is_none_or(|earlier| earlier.sees(chunk.writers[index]) || is_large(row))
                && !(by_key && self.delivered.has(&chunk.table, row))
                && !has_event(index)
        });
        Some(rows.collect())
    }

    /// The transactions whose changes the stream lacks. `None` if all rows have to be copied.
    fn earlier_transactions(&self, copy: &TableProgress) -> Option<VisibleTransactions> {
        match copy.with_slot {
            _ if self.settings.copy == CopyMode::InitialOnly => None,
            true => VisibleTransactions::parse(&self.progress.earlier),
            false => Some(VisibleTransactions::parse(&copy.published)?.with_open()),
        }
    }
}
