//! Copies tables during the capture, see [`copy`](crate::copy).

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use flotilla_cdc_config::{ConnectorSettings, CopyMode};
use flotilla_client::admin::TableCopy;
use flotilla_net::memory::{Lease, budget};
use flotilla_postgres::pgoutput::OldRow;
use flotilla_postgres::{
    Lsn, PostgresError, Row, Session, TransactionId, Value, VisibleTransactions,
};
use tokio::task::{JoinError, JoinSet};
use tokio::time::Instant;

use super::new_tables::Renewal;
use super::progress_log::ProgressLog;
use super::ready_chunk::ReadyChunk;
use crate::change::{ChangeKind, Table};
use crate::copy::{
    self, CHUNK_BYTES_MAX, Chunk, ChunkRead, Delivered, Expected, Window, read_chunk,
};
use crate::error::CaptureError;
use crate::progress::{Event, Piece, Progress};
use crate::tables::Captured;

/// Interval between checks whether transactions have ended that were open when a table was published.
const EARLY_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Number of chunks that were read and wait.
const WAITING_MAX: usize = 2;
/// Memory for the rows of a chunk, approximately. One is being read, one is being written, and others wait.
const CHUNK_BYTES: usize = CHUNK_BYTES_MAX / 2;
const CHUNK_ROWS_FIRST: usize = 2_000;
const CHUNK_ROWS_MAX: usize = 50_000;
/// How often a chunk is read again because rows with large values have got other keys.
const REPEATS_MAX: u32 = 5;

pub(super) struct Copier {
    settings: Arc<ConnectorSettings>,
    /// The server leaves out a new table until the stream starts again, if a transaction had written to it before.
    forgets_new_tables: bool,
    /// `None` while a chunk is being read.
    session: Option<Session>,
    rows_estimated: u64,
    rows_max: usize,
    reading: JoinSet<Read>,
    /// Changes of tables since the chunk began to be read, in the order of the chunks.
    windows: VecDeque<(String, Window)>,
    waiting: VecDeque<Waiting>,
    /// Tables whose copies wait until transactions have ended, and when to check again.
    early: BTreeMap<String, Instant>,
    /// The stream has to start again before anything else is copied.
    renewal: Option<Renewal>,
    delivered: Delivered,
    /// How often the present chunk was read again because rows have got other keys.
    repeats: u32,
    /// Earlier pieces have to be read again before the chunk that is being read.
    is_outdated: bool,
    /// Pieces that were read and are not stored yet.
    pieces: Vec<u64>,
    /// Rows that this owner has copied, and since when.
    speed: (u64, Instant),
}

/// The result of the query for a chunk.
pub(super) struct Read {
    session: Session,
    table: String,
    /// The key before the first row.
    after: Vec<String>,
    /// The piece that was read again.
    piece: Option<u64>,
    outcome: Result<ChunkRead, PostgresError>,
    memory: Lease,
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
    _memory: Lease,
}

impl Copier {
    pub(super) fn new(
        session: Session,
        settings: Arc<ConnectorSettings>,
        delivered: Delivered,
        forgets_new_tables: bool,
    ) -> Self {
        Self {
            settings,
            forgets_new_tables,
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
    pub(super) fn early_table(&self, progress: &Progress) -> Option<&str> {
        let table = self.early.keys().next().map(String::as_str);
        table.filter(|table| progress.copy_of(table).is_some())
    }

    /// `Some` if nothing is copied until the stream starts again.
    pub(super) fn renewal(&self) -> Option<&Renewal> {
        self.renewal.as_ref()
    }

    pub(super) fn delivered(&self) -> &Delivered {
        &self.delivered
    }

    /// Remembers which rows of new outboxes the stream delivers before they are copied.
    pub(super) fn watch_new_outboxes(&self, progress: &Progress) {
        let copies = progress.copies.iter();
        let waiting = copies.filter(|copy| copy.is_outbox && !copy.with_slot && !copy.has_begun());
        for copy in waiting {
            self.delivered.watch(&copy.table);
        }
    }

    pub(super) fn on_piece_stored(&mut self, piece: u64) {
        self.pieces.retain(|known| *known != piece);
    }

    /// Notes a captured change for the chunks that are being read or wait.
    pub(super) fn note_change(
        &mut self,
        table: &Table,
        transaction: TransactionId,
        commit: Lsn,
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

    /// Starts the query for the next chunk, unless one is running or enough chunks wait. Must be called between transactions.
    /// `recent` are the captured transactions that the query has to see.
    pub(super) fn start_read(&mut self, progress: &Progress, recent: &[TransactionId]) {
        if self.waiting.len() >= WAITING_MAX || self.renewal.is_some() {
            return;
        }
        let (early, now) = (&self.early, Instant::now());
        let has_to_wait = |table: &str| early.get(table).is_some_and(|check_at| now < *check_at);
        let Some(copy) = progress.next_copy(has_to_wait) else {
            return;
        };
        let name = copy.table.clone();
        let Some(range) = copy::next_range(copy, &self.pieces, self.rows_max) else {
            return;
        };
        let Some(session) = self.session.take() else {
            return;
        };
        let expected = Expected {
            captured: recent.to_vec(),
            published: VisibleTransactions::parse(&copy.published),
        };
        self.windows.push_back((name.clone(), Window::default()));
        let piece = range.piece.as_ref().map(|piece| piece.number);
        let after = range.after.clone();
        self.reading.spawn(async move {
            let mut memory = budget().connectors.reserve(CHUNK_BYTES_MAX, None).await;
            let outcome = read_chunk(&session, &name, range, &expected).await;
            if let Ok(ChunkRead::Rows(chunk)) = &outcome {
                memory.settle(chunk.rows.iter().map(Row::memory).sum());
            }
            Read {
                session,
                table: name,
                after,
                piece,
                outcome,
                memory,
            }
        });
    }

    /// Waits for the running query. Returns `None` at once if there is none. Cancel safe.
    pub(super) async fn next_read(&mut self) -> Option<Result<Read, JoinError>> {
        self.reading.join_next().await
    }

    /// Records the pieces of a chunk in the progress, and keeps the chunk until it is ready.
    pub(super) fn on_read(
        &mut self,
        read: Result<Read, JoinError>,
        progress: &mut ProgressLog,
    ) -> Result<(), CaptureError> {
        let read = read.map_err(|error| CaptureError::Transient(error.to_string()))?;
        let is_outdated = std::mem::take(&mut self.is_outdated);
        let is_wanted = !is_outdated && read.is_wanted(progress.current());
        self.session = Some(read.session);
        let outcome = read.outcome?;
        if !matches!(outcome, ChunkRead::Early) {
            self.early.remove(&read.table);
        }
        let chunk = match outcome {
            ChunkRead::Rows(chunk)
                if is_wanted && self.needs_renewal(&read.table, progress.current()) =>
            {
                self.windows.pop_back();
                self.renewal = Some(Renewal::new(chunk.seen_at, chunk.visible));
                return Ok(());
            }
            ChunkRead::Rows(chunk) if is_wanted => *chunk,
            ChunkRead::NoTable if is_wanted => {
                self.windows.pop_back();
                progress.apply(match read.piece {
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
                self.windows.pop_back();
                let check_at = Instant::now() + EARLY_POLL_INTERVAL;
                self.early.insert(read.table, check_at);
                return Ok(());
            }
            ChunkRead::Rows(_) | ChunkRead::NoTable => {
                self.windows.pop_back();
                return Ok(());
            }
        };
        self.rows_estimated = chunk.rows_estimated;
        if !chunk.rows.is_empty() {
            let fitting = CHUNK_BYTES / (read.memory.bytes() / chunk.rows.len()).max(1);
            self.rows_max = fitting.clamp(1, CHUNK_ROWS_MAX);
        }
        let earlier = self.earlier_transactions(&chunk, progress.current());
        let pieces = copy::pieces(&chunk, progress.current().last_piece);
        let numbers = pieces.iter().map(|(piece, _)| piece.number);
        self.pieces.extend(numbers);
        let noted = if chunk.range.piece.is_some() {
            0
        } else {
            progress.apply(Event::Pieces {
                pieces: pieces.iter().map(|(piece, _)| piece.clone()).collect(),
                is_last: chunk.is_last,
                table: read.table,
            })
        };
        self.waiting.push_back(Waiting {
            chunk,
            pieces,
            noted,
            earlier,
            _memory: read.memory,
        });
        Ok(())
    }

    /// Removes the next chunk whose bounds are saved, if the stream has `reached` what its query saw. Must be called between
    /// transactions.
    pub(super) fn next_ready(
        &mut self,
        reached: Lsn,
        progress: &ProgressLog,
    ) -> Option<ReadyChunk> {
        while let Some(next) = self.waiting.front()
            && next.chunk.seen_at <= reached
            && next.noted <= progress.saved()
            && let Some(next) = self.waiting.pop_front()
            && let Some((_, window)) = self.windows.pop_front()
        {
            let is_repeated = window.has_moved() && self.repeats < REPEATS_MAX;
            if window.is_overfull() || is_repeated {
                self.repeats += u32::from(is_repeated);
                self.read_again(next);
                continue;
            }
            self.repeats = 0;
            let chunk = next.chunk;
            let selection = window.select(&chunk.table, &chunk.rows, &chunk.visible);
            let captured = Captured::new(&self.settings, Arc::clone(&chunk.table));
            let mut ready =
                ReadyChunk::new(chunk, next.pieces, captured, selection, progress.current());
            if let Some(earlier) = &next.earlier {
                ready.keep_rows_of(earlier);
            }
            ready.skip_delivered(&self.delivered);
            return Some(ready);
        }
        None
    }

    /// All rows of the chunk were passed to the writer.
    pub(super) fn on_written(&mut self, chunk: &Chunk) {
        if chunk.is_last {
            self.delivered.forget(&chunk.table.full_name());
        }
        self.speed.0 += chunk.rows.len() as u64;
    }

    /// The tables that are not copied completely, for the report.
    pub(super) fn copies(&self, progress: &Progress) -> Vec<TableCopy> {
        let (rows, since) = self.speed;
        let early = &self.early;
        let current = progress.next_copy(|table| early.contains_key(table));
        let current = current.map(|copy| copy.table.as_str());
        let copies = progress.copies.iter().map(|copy| {
            let is_current = current == Some(copy.table.as_str());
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
        });
        copies.collect()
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

    /// The transactions whose rows have to be copied. `None` if all rows have to be.
    fn earlier_transactions(
        &self,
        chunk: &Chunk,
        progress: &Progress,
    ) -> Option<VisibleTransactions> {
        if self.settings.copy == CopyMode::InitialOnly {
            return None;
        }
        let copy = progress.copy_of(&chunk.table.full_name())?;
        let earlier = if copy.with_slot {
            VisibleTransactions::parse(&progress.earlier)?
        } else {
            VisibleTransactions::parse(&copy.published)?.with_open()
        };
        // Old rows keep the number of their transaction when these numbers start again. Outboxes have no such rows.
        let is_unique = !earlier.has_wrapped() || self.settings.is_outbox(&chunk.table.full_name());
        (is_unique && chunk.has_reliable_writers(&earlier)).then_some(earlier)
    }

    fn needs_renewal(&self, table: &str, progress: &Progress) -> bool {
        let copy = progress.copy_of(table);
        self.forgets_new_tables && copy.is_some_and(|copy| !copy.published.is_empty())
    }
}

impl Read {
    /// False if a request has restarted the copy of the table in the meantime.
    fn is_wanted(&self, progress: &Progress) -> bool {
        let copy = progress.copy_of(&self.table);
        copy.is_some_and(|copy| match self.piece {
            Some(number) => copy.pieces.iter().any(|piece| piece.number == number),
            None => copy.after == self.after && !copy.is_last,
        })
    }
}

/// The new row with the large values that the change did not touch, if the old row has them.
fn with_old_values<'a>(old: Option<&OldRow>, new: &'a Row) -> Cow<'a, Row> {
    let Some(OldRow::Full(old)) = old.filter(|_| new.0.contains(&Value::Unchanged)) else {
        return Cow::Borrowed(new);
    };
    Cow::Owned(copy::completed(new, old))
}
