//! Copies the rows of tables while their changes are captured.
//!
//! ```text
//!   changes ───┬──────────┬───────────────┬───► stream
//!              begin      read            all that the query saw was captured: emit the rows
//!              └─ keys that change from here on are left out of the rows ─┘
//! ```
//!
//! A chunk of rows is read by one query. Its rows are emitted when all transactions that the query saw have been captured.
//! Rows that have changed in the meantime are left out, because the stream contains them in a newer state. So no
//! transaction stays open for the time of the copy, and the database can remove its log all the time.
//!
//! A chunk is divided into pieces, whose bounds are saved before their rows are written. After a failure, only incomplete
//! pieces are read again, within the same bounds.

mod chunk;
mod delivered;
mod window;

pub(crate) use chunk::{
    CHUNK_BYTES_MAX, Chunk, ChunkRange, ChunkRead, Expected, MESSAGE_PREFIX, emit_message,
    read_chunk,
};
pub(crate) use delivered::Delivered;
pub(crate) use window::{Selection, Window, completed};

use crate::progress::{Piece, TableProgress};

/// Limits of a piece. Its events have to fit into one batch.
const PIECE_ROWS_MAX: usize = 1_000;
const PIECE_BYTES_MAX: usize = 512 << 10;

/// The next range of a table to read. `read` are the pieces that are already in memory.
pub(crate) fn next_range(
    copy: &TableProgress,
    read: &[u64],
    rows_max: usize,
) -> Option<ChunkRange> {
    let lost = copy
        .pieces
        .iter()
        .find(|piece| !read.contains(&piece.number));
    if let Some(piece) = lost {
        return Some(ChunkRange {
            after: piece.after.clone(),
            end: piece.end.clone(),
            rows_max: None,
            piece: Some(piece.clone()),
        });
    }
    (!copy.is_last).then(|| ChunkRange {
        after: copy.after.clone(),
        end: Vec::new(),
        rows_max: Some(rows_max),
        piece: None,
    })
}

/// Divides a chunk into pieces. Returns them with the index after their last row.
pub(crate) fn pieces(chunk: &Chunk, last_piece: u64) -> Vec<(Piece, usize)> {
    let table = &chunk.table;
    if let Some(piece) = &chunk.range.piece {
        return vec![(piece.clone(), chunk.rows.len())];
    }
    let mut pieces = Vec::new();
    let mut after = chunk.range.after.clone();
    let (mut bytes, mut begin) = (0, 0);
    for (index, row) in chunk.rows.iter().enumerate() {
        bytes += row.size();
        let is_last = index + 1 == chunk.rows.len();
        let is_full = bytes >= PIECE_BYTES_MAX || index + 1 - begin >= PIECE_ROWS_MAX;
        // Without a key, a chunk cannot be divided.
        if !is_last && (!is_full || table.key.is_empty()) {
            continue;
        }
        let end = if table.key.is_empty() {
            chunk.end.clone()
        } else {
            table.key_of(row)
        };
        let piece = Piece {
            number: last_piece + pieces.len() as u64 + 1,
            after: std::mem::replace(&mut after, end.clone()),
            end,
            rows: (index + 1 - begin) as u64,
        };
        pieces.push((piece, index + 1));
        (bytes, begin) = (0, index + 1);
    }
    if pieces.is_empty() && !chunk.end.is_empty() {
        let piece = Piece {
            number: last_piece + 1,
            after,
            end: chunk.end.clone(),
            rows: 0,
        };
        pieces.push((piece, 0));
    }
    pieces
}
