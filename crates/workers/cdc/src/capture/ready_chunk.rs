//! A chunk of a copy whose rows can be written now.

use flotilla_postgres::{Row, VisibleTransactions};

use crate::change::{Change, ChangeKind, CopyPlace, Origin};
use crate::copy::{Chunk, Delivered, Selection};
use crate::progress::{Piece, Progress};
use crate::tables::Captured;

/// PostgreSQL can keep large values outside of a row from 2 kB on. As text, they can be four times shorter.
const LARGE_ROW_BYTES: usize = 500;

pub(super) struct ReadyChunk {
    chunk: Chunk,
    /// With the index after the last row.
    pieces: Vec<(Piece, usize)>,
    captured: Captured,
    selection: Selection,
    is_first_table: bool,
    is_last_table: bool,
}

impl ReadyChunk {
    pub(super) fn new(
        chunk: Chunk,
        pieces: Vec<(Piece, usize)>,
        captured: Captured,
        selection: Selection,
        progress: &Progress,
    ) -> Self {
        Self {
            chunk,
            pieces,
            captured,
            selection,
            is_first_table: progress.copied.is_empty(),
            is_last_table: progress.copies.len() <= 1,
        }
    }

    /// Leaves out the rows that later transactions have written, because the stream has them.
    pub(super) fn keep_rows_of(&mut self, earlier: &VisibleTransactions) {
        let chunk = &self.chunk;
        // The stream may have the latest change of a large row without all of its values.
        let can_lack_values =
            matches!(self.captured, Captured::Rows(_)) && !chunk.table.key.is_empty();
        let is_kept = |row: &Row| can_lack_values && row.size() >= LARGE_ROW_BYTES;
        let rows = chunk.writers.iter().zip(&chunk.rows);
        for (is_selected, (writer, row)) in self.selection.rows.iter_mut().zip(rows) {
            *is_selected &= earlier.sees(*writer) || is_kept(row);
        }
    }

    /// Leaves out the rows of an outbox that the stream has delivered.
    pub(super) fn skip_delivered(&mut self, delivered: &Delivered) {
        if matches!(self.captured, Captured::Outbox(_)) {
            for (is_selected, row) in self.selection.rows.iter_mut().zip(&self.chunk.rows) {
                *is_selected &= !delivered.has(&self.chunk.table, row);
            }
        }
    }

    pub(super) fn chunk(&self) -> &Chunk {
        &self.chunk
    }

    pub(super) fn captured(&self) -> &Captured {
        &self.captured
    }

    /// Each with the index after its last row.
    pub(super) fn pieces(&self) -> &[(Piece, usize)] {
        &self.pieces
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
