//! How large the rows of the present table are, and how fast they are copied.

use std::time::Duration;

use flotilla_client::admin::TableCopy;
use tokio::time::Instant;

use super::chunk::{CHUNK_BYTES_MAX, Chunk};
use crate::progress::TableProgress;

/// Memory for the rows of a chunk, approximately. One is being read, and others wait or are being written.
const CHUNK_BYTES: usize = CHUNK_BYTES_MAX / 2;
const CHUNK_ROWS_FIRST: usize = 2_000;
const CHUNK_ROWS_MAX: usize = 50_000;

pub(crate) struct Pace {
    /// The table of the latest chunk.
    table: String,
    rows_estimated: u64,
    /// How many of its rows fit into a chunk.
    rows_max: usize,
    /// Rows of that table that this owner has copied, and since when.
    written: (u64, Instant),
}

impl Pace {
    pub(crate) fn new(table: &str) -> Self {
        Self {
            table: table.to_owned(),
            rows_estimated: 0,
            rows_max: CHUNK_ROWS_FIRST,
            written: (0, Instant::now()),
        }
    }

    /// The number of rows to ask for. Those of another table can have any size.
    pub(crate) fn rows_max(&self, table: &str) -> usize {
        match self.table == table {
            true => self.rows_max,
            false => CHUNK_ROWS_FIRST,
        }
    }

    pub(crate) fn on_read(&mut self, table: &str, chunk: &Chunk) {
        if self.table != table {
            *self = Self::new(table);
        }
        self.rows_estimated = chunk.rows_estimated;
        if let Some(row_bytes) = chunk.bytes.checked_div(chunk.rows.len()) {
            self.rows_max = (CHUNK_BYTES / row_bytes.max(1)).clamp(1, CHUNK_ROWS_MAX);
        }
    }

    pub(crate) fn on_written(&mut self, rows: usize) {
        self.written.0 += rows as u64;
    }

    pub(crate) fn report(&self, copy: &TableProgress) -> TableCopy {
        let (is_current, (rows, since)) = (self.table == copy.table, self.written);
        let estimated = if is_current { self.rows_estimated } else { 0 };
        let left = estimated.saturating_sub(copy.rows);
        let done_in = (is_current && rows > 0)
            .then(|| since.elapsed().as_secs_f64() * left as f64 / rows as f64);
        TableCopy {
            table: copy.table.clone(),
            rows: copy.rows,
            rows_estimated: estimated,
            done_in: done_in.map(Duration::from_secs_f64),
        }
    }
}
