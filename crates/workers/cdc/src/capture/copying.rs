//! Copies tables during the capture, see [`copy`](crate::copy).

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::admin::TableCopy;
use flotilla_postgres::pgoutput::OldRow;
use flotilla_postgres::{
    Lsn, PostgresError, Row, Session, TransactionId, Value, VisibleTransactions,
};
use tokio::task::{JoinError, JoinSet};
use tokio::time::Instant;

use super::Capture;
use crate::change::{Change, ChangeKind, CopyPlace, Origin, Table};
use crate::copy::{self, Chunk, ChunkRead, Delivered, Expected, Selection, Window, read_chunk};
use crate::error::Problem;
use crate::position::Part;
use crate::progress::{Event, Piece};
use crate::steps::StepEnd;
use crate::tables::Captured;

/// Interval between checks whether transactions have ended that were open when a table was published.
const EARLY_PAUSE: Duration = Duration::from_secs(1);
/// Number of chunks that were read and wait.
const WAITING_MAX: usize = 2;
/// Memory for the rows of a chunk, approximately. One is being read, one is being written, and others wait.
const CHUNK_BYTES: usize = 4 << 20;
const CHUNK_ROWS_FIRST: usize = 2_000;
const CHUNK_ROWS_MAX: usize = 50_000;
/// How often a chunk is read again because rows with large values have got other keys.
const REPEATS_MAX: u32 = 5;
/// PostgreSQL can keep large values outside of a row from 2 kB on. As text, they can be four times shorter.
const LARGE_ROW_BYTES: usize = 500;

pub(super) struct Copying {
    /// `None` while a chunk is being read.
    session: Option<Session>,
    rows_estimated: u64,
    rows_max: usize,
    pub(super) reading: JoinSet<Read>,
    /// Changes of tables since the chunk began to be read, in the order of the chunks.
    windows: VecDeque<(String, Window)>,
    waiting: VecDeque<Waiting>,
    /// Tables whose copies wait until transactions have ended, and when to check again.
    early: BTreeMap<String, Instant>,
    /// The stream has to start again before anything else is copied, when it has passed this position.
    pub(super) renewal: Option<(Lsn, VisibleTransactions)>,
    pub(super) delivered: Delivered,
    /// How often the present chunk was read again because rows have got other keys.
    repeats: u32,
    /// Earlier pieces have to be read again before the chunk that is being read.
    is_outdated: bool,
    /// Pieces that were read and are not stored yet.
    pieces: Vec<u64>,
    /// Rows that this owner has copied, and since when.
    speed: (u64, Instant),
}

pub(super) struct Read {
    session: Session,
    table: String,
    /// The key before the first row.
    after: Vec<String>,
    /// The piece that was read again.
    piece: Option<u64>,
    outcome: Result<ChunkRead, PostgresError>,
}

/// A chunk that waits until the stream has what its query saw.
struct Waiting {
    chunk: Chunk,
    /// With the index after the last row.
    pieces: Vec<(Piece, usize)>,
    /// The event with the bounds of the pieces.
    noted: u64,
    /// Rows that other transactions have written are left out, because the stream has them.
    earlier: Option<VisibleTransactions>,
}

impl Copying {
    pub(super) fn new(session: Session, delivered: Delivered) -> Self {
        Self {
            session: Some(session),
            rows_estimated: 0,
            rows_max: CHUNK_ROWS_FIRST,
            reading: JoinSet::new(),
            windows: VecDeque::new(),
            waiting: VecDeque::new(),
            early: BTreeMap::new(),
            renewal: None,
            delivered,
            repeats: 0,
            is_outdated: false,
            pieces: Vec::new(),
            speed: (0, Instant::now()),
        }
    }

    /// A table whose copy waits until transactions have ended.
    pub(super) fn early_table(&self) -> Option<&str> {
        self.early.keys().next().map(String::as_str)
    }

    /// Discards a chunk, and all later ones: a partition that has a piece takes no earlier one.
    fn read_again(&mut self, chunk: Waiting) {
        let chunks = std::iter::once(chunk).chain(self.waiting.drain(..));
        let pieces = chunks.flat_map(|chunk| chunk.pieces);
        let again: Vec<_> = pieces.map(|(piece, _)| piece.number).collect();
        self.pieces.retain(|known| !again.contains(known));
        self.is_outdated = self.session.is_none();
        // The last window belongs to the chunk that is being read.
        let read_count = self.windows.len() - usize::from(self.is_outdated);
        self.windows.drain(..read_count);
    }

    pub(super) fn forget(&mut self, piece: u64) {
        self.pieces.retain(|known| *known != piece);
    }

    /// Notes a captured change for the chunks that are being read or wait.
    pub(super) fn note_change(
        &mut self,
        table: &Table,
        (transaction, commit): (TransactionId, Lsn),
        kind: &ChangeKind<'_>,
    ) {
        if let ChangeKind::Insert { new } = kind {
            self.delivered.note(table, new, commit);
        }
        if self.windows.is_empty() {
            return;
        }
        let name = table.full_name();
        for (_, window) in self.windows.iter_mut().filter(|(of, _)| *of == name) {
            match kind {
                ChangeKind::Read { .. } => {}
                ChangeKind::Insert { new } => window.note(table, transaction, None, Some(new)),
                ChangeKind::Update { old, new } => {
                    let (new, old) = (with_old_values(*old, new), old.map_or(*new, OldRow::row));
                    window.note(table, transaction, Some(old), Some(&new));
                }
                ChangeKind::Delete { old } => {
                    window.note(table, transaction, Some(old.row()), None)
                }
                ChangeKind::Truncate => window.note_truncate(transaction),
            }
        }
    }
}

impl Capture {
    /// Writes the chunks that have waited long enough, and reads the next one.
    pub(super) fn copy_on(&mut self) {
        // Otherwise, the window of the chunk would lack the first changes of the present transaction.
        if self.transaction.is_some()
            || self.copying.waiting.len() >= WAITING_MAX
            || self.copying.renewal.is_some()
        {
            return;
        }
        let (early, now) = (&self.copying.early, Instant::now());
        let has_to_wait = |table: &str| early.get(table).is_some_and(|look_at| now < *look_at);
        let Some(copy) = self.progress.next_copy(has_to_wait) else {
            return;
        };
        let name = copy.table.clone();
        let Some(range) = copy::next_range(copy, &self.copying.pieces, self.copying.rows_max)
        else {
            return;
        };
        let Some(session) = self.copying.session.take() else {
            return;
        };
        let expected = Expected {
            captured: self.recent.clone(),
            published: VisibleTransactions::parse(&copy.published),
        };
        self.copying
            .windows
            .push_back((name.clone(), Window::default()));
        let piece = range.piece.as_ref().map(|piece| piece.number);
        let after = range.after.clone();
        self.copying.reading.spawn(async move {
            let outcome = read_chunk(&session, &name, range, &expected).await;
            Read {
                session,
                table: name,
                after,
                piece,
                outcome,
            }
        });
    }

    pub(super) fn on_chunk(&mut self, read: Result<Read, JoinError>) -> Result<(), Problem> {
        let read = read.map_err(|error| Problem::Transient(error.to_string()))?;
        let is_outdated = std::mem::take(&mut self.copying.is_outdated);
        let is_wanted = !is_outdated && self.is_wanted(&read);
        self.copying.session = Some(read.session);
        let outcome = read.outcome?;
        if !matches!(outcome, ChunkRead::Early) {
            self.copying.early.remove(&read.table);
        }
        let chunk = match outcome {
            ChunkRead::Rows(chunk) if is_wanted && self.needs_renewal(&read.table) => {
                self.copying.windows.pop_back();
                self.copying.renewal = Some((chunk.seen_at, chunk.visible));
                return Ok(());
            }
            ChunkRead::Rows(chunk) if is_wanted => *chunk,
            ChunkRead::NoTable if is_wanted => {
                self.copying.windows.pop_back();
                self.change(match read.piece {
                    Some(number) => Event::PieceStored { number },
                    None => Event::Pieces {
                        pieces: Vec::new(),
                        is_last: true,
                        table: read.table,
                    },
                });
                return Ok(());
            }
            ChunkRead::Early => {
                self.copying.windows.pop_back();
                let look_at = Instant::now() + EARLY_PAUSE;
                self.copying.early.insert(read.table, look_at);
                return Ok(());
            }
            ChunkRead::Rows(_) | ChunkRead::NoTable => {
                self.copying.windows.pop_back();
                return Ok(());
            }
        };
        self.copying.rows_estimated = chunk.rows_estimated;
        if !chunk.rows.is_empty() {
            let bytes: usize = chunk.rows.iter().map(Row::memory).sum();
            let fitting = CHUNK_BYTES / (bytes / chunk.rows.len()).max(1);
            self.copying.rows_max = fitting.clamp(1, CHUNK_ROWS_MAX);
        }
        let earlier = self.earlier_transactions(&chunk);
        let pieces = copy::pieces(&chunk, self.progress.last_piece);
        let numbers = pieces.iter().map(|(piece, _)| piece.number);
        self.copying.pieces.extend(numbers);
        let noted = if chunk.range.piece.is_some() {
            0
        } else {
            self.change(Event::Pieces {
                pieces: pieces.iter().map(|(piece, _)| piece.clone()).collect(),
                is_last: chunk.is_last,
                table: read.table,
            })
        };
        self.copying.waiting.push_back(Waiting {
            chunk,
            pieces,
            noted,
            earlier,
        });
        Ok(())
    }

    /// False if a request has restarted the copy of the table in the meantime.
    fn is_wanted(&self, read: &Read) -> bool {
        let copy = self.progress.copy_of(&read.table);
        copy.is_some_and(|copy| match read.piece {
            Some(number) => copy.pieces.iter().any(|piece| piece.number == number),
            None => copy.after == read.after && !copy.is_last,
        })
    }

    /// The transactions whose rows have to be copied. `None` if all rows have to be.
    fn earlier_transactions(&self, chunk: &Chunk) -> Option<VisibleTransactions> {
        if !self.captures_changes() {
            return None;
        }
        let copy = self.progress.copy_of(&chunk.table.full_name())?;
        let earlier = if copy.with_slot {
            VisibleTransactions::parse(&self.progress.earlier)?
        } else {
            VisibleTransactions::parse(&copy.published)?.with_open()
        };
        // Old rows keep the number of their transaction when these numbers start again. Outboxes have no such rows.
        let is_unique = !earlier.has_wrapped() || self.settings.is_outbox(&chunk.table.full_name());
        (is_unique && chunk.has_reliable_writers(&earlier)).then_some(earlier)
    }

    /// Writes the rows of chunks whose bounds are saved, as soon as the stream has what their queries saw.
    pub(super) async fn write_copied(&mut self) -> Result<(), Problem> {
        while self.transaction.is_none()
            && let Some(next) = self.copying.waiting.front()
            && next.chunk.seen_at <= self.reached
            && next.noted <= self.journal.saved()
            && let Some(next) = self.copying.waiting.pop_front()
            && let Some((_, window)) = self.copying.windows.pop_front()
        {
            let is_repeated = window.has_moved() && self.copying.repeats < REPEATS_MAX;
            if window.is_overfull() || is_repeated {
                self.copying.repeats += u32::from(is_repeated);
                self.copying.read_again(next);
            } else {
                self.copying.repeats = 0;
                let chunk = &next.chunk;
                let selection = window.select(&chunk.table, &chunk.rows, &chunk.visible);
                self.write_chunk(&next, selection).await?;
            }
        }
        Ok(())
    }

    async fn write_chunk(
        &mut self,
        waiting: &Waiting,
        selection: Selection,
    ) -> Result<(), Problem> {
        let chunk = &waiting.chunk;
        let table = &chunk.table;
        let captured = Captured::new(&self.settings, Arc::clone(table));
        let mut selected = selection.rows;
        if let Some(earlier) = &waiting.earlier {
            // The stream may have the latest change of a large row without all of its values.
            let can_lack_values = matches!(captured, Captured::Rows(_)) && !table.key.is_empty();
            let is_kept = |row: &Row| can_lack_values && row.size() >= LARGE_ROW_BYTES;
            let rows = chunk.writers.iter().zip(&chunk.rows);
            for (is_selected, (writer, row)) in selected.iter_mut().zip(rows) {
                *is_selected &= earlier.sees(*writer) || is_kept(row);
            }
        }
        if matches!(captured, Captured::Outbox(_)) {
            for (is_selected, row) in selected.iter_mut().zip(&chunk.rows) {
                *is_selected &= !self.copying.delivered.has(table, row);
            }
        }
        let now = (self.tools.clock)().as_millis();
        let origin = Origin {
            lsn: chunk.seen_at,
            committed_at_micros: now * 1_000,
            captured_at_ms: now,
            ..Origin::default()
        };
        let is_first_table = self.progress.copied.is_empty();
        let is_last_table = self.progress.copies.len() <= 1;
        let mut begin = 0;
        for (piece, end) in &waiting.pieces {
            let step = self.steps.begin(now * 1_000);
            let mut events = Vec::with_capacity(end - begin);
            let rows = chunk.rows.iter().zip(&selected).enumerate();
            let rows = rows.take(*end).skip(begin);
            for (index, (row, _)) in rows.filter(|(_, (_, is_selected))| **is_selected) {
                let row = selection.changed.get(&index).unwrap_or(row);
                let is_first_of_table = index == 0 && chunk.range.after.is_empty();
                let is_last_of_table = chunk.is_last && index + 1 == chunk.rows.len();
                let place = CopyPlace {
                    is_first: is_first_of_table && is_first_table,
                    is_first_of_table,
                    is_last_of_table,
                    is_last: is_last_of_table && is_last_table,
                };
                let kind = ChangeKind::Read { row, place };
                let change = Change {
                    table,
                    kind,
                    origin,
                };
                events.extend(self.events_of(&captured, &change).await?);
            }
            self.counts.copied_rows += events.len() as u64;
            let part = Part::Piece(piece.number);
            self.write(events, part, (step, piece.number), now).await?;
            self.steps.end(step, StepEnd::Piece(piece.number));
            tokio::task::yield_now().await;
            begin = *end;
        }
        if chunk.is_last {
            self.copying.delivered.forget(&table.full_name());
        }
        self.copying.speed.0 += chunk.rows.len() as u64;
        self.finish_steps();
        Ok(())
    }

    /// The tables that are not copied completely, for the report.
    pub(super) fn copies(&self) -> Vec<TableCopy> {
        let (rows, since) = self.copying.speed;
        let early = &self.copying.early;
        let current = self.progress.next_copy(|table| early.contains_key(table));
        let current = current.map(|copy| copy.table.as_str());
        let copies = self.progress.copies.iter().map(|copy| {
            let is_current = current == Some(copy.table.as_str());
            let estimated = if is_current {
                self.copying.rows_estimated
            } else {
                0
            };
            let left = estimated.saturating_sub(copy.rows);
            let done_in = (is_current && rows > 0)
                .then(|| since.elapsed().as_secs_f64() * left as f64 / rows as f64);
            TableCopy {
                table: copy.table.clone(),
                rows: copy.rows,
                rows_estimated: estimated,
                done_in: done_in.map(Duration::from_secs_f64),
            }
        });
        copies.collect()
    }
}

/// The new row with the large values that the change did not touch, if the old row has them.
fn with_old_values<'a>(old: Option<&OldRow>, new: &'a Row) -> Cow<'a, Row> {
    let Some(OldRow::Full(old)) = old.filter(|_| new.0.contains(&Value::Unchanged)) else {
        return Cow::Borrowed(new);
    };
    Cow::Owned(copy::completed(new, old))
}
