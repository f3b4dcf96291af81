//! Copies tables during the capture, see [`copy`](crate::copy).

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use flotilla_cdc_config::{ConnectorSettings, Operation};
use flotilla_client::admin::TableCopy;
use flotilla_net::memory::{Lease, budget};
use flotilla_postgres::{Lsn, PostgresError, Source, TransactionId, VisibleTransactions};
use flotilla_worker::Tasks;
use tokio::time::Instant;

use super::new_tables::Renewal;
use super::progress_log::ProgressLog;
use super::ready_chunk::{Evidence, ReadyChunk, ReadyPiece};
use crate::change::{Change, ChangeKind, Table};
use crate::continuity::{Cause, Finding};
use crate::copy::{
    self, CHUNK_BYTES_MAX, Chunk, ChunkPurpose, ChunkRead, ChunkReader, ChunkRequest, Delivered,
    Expected, Pace, Window,
};
use crate::copy_scope::{CopyNote, CopyScope, Rewind};
use crate::error::CaptureError;
use crate::progress::{Event, Progress, TableProgress};

/// Interval between checks whether transactions have ended that were open when a table was published.
const EARLY_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Number of chunks that were read and wait.
const WAITING_MAX: usize = 4;
/// How often a chunk is read again because rows with large values have got other keys.
const REPEATS_MAX: u32 = 5;

pub(super) struct Copier {
    settings: Arc<ConnectorSettings>,
    /// The server leaves out a new table until the stream starts again, if a transaction had written to it before.
    forgets_new_tables: bool,
    /// `None` while a chunk is being read.
    reader: Option<ChunkReader>,
    pace: Pace,
    reading: Tasks<Read>,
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
    /// By table. Each lasts until the table is copied again.
    warnings: BTreeMap<String, String>,
}

/// The result of the query for a chunk.
pub(super) struct Read {
    reader: ChunkReader,
    request: ChunkRequest,
    outcome: Result<ChunkRead, PostgresError>,
    memory: Lease,
}

/// A chunk that waits until the stream has what its query saw.
struct Waiting {
    chunk: Arc<Chunk>,
    /// The pieces that are not written yet, with their rows.
    pieces: VecDeque<(u64, Range<usize>)>,
    /// The event with the bounds of the pieces.
    noted: u64,
    /// With the version of the window that has selected its rows.
    ready: Option<(usize, Arc<ReadyChunk>)>,
    /// For the rows and the window.
    memory: Lease,
}

impl Copier {
    pub(super) fn new(
        source: Source,
        settings: Arc<ConnectorSettings>,
        delivered: Delivered,
        forgets_new_tables: bool,
    ) -> Self {
        Self {
            reader: Some(ChunkReader::new(source, Arc::clone(&settings))),
            settings,
            forgets_new_tables,
            pace: Pace::new(""),
            reading: Tasks::new(),
            windows: VecDeque::new(),
            waiting: VecDeque::new(),
            early: BTreeMap::new(),
            renewal: None,
            delivered,
            repeats: 0,
            is_outdated: false,
            pieces: Vec::new(),
            warnings: BTreeMap::new(),
        }
    }

    /// A table whose copy waits until transactions have ended.
    pub(super) fn early_table(&self, progress: &Progress) -> Option<&str> {
        let table = self.early.keys().next().map(String::as_str);
        table.filter(|table| progress.copy_of(table).is_some())
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = &String> {
        self.warnings.values()
    }

    /// `Some` if nothing is copied until the stream starts again.
    pub(super) fn renewal(&self) -> Option<&Renewal> {
        self.renewal.as_ref()
    }

    pub(super) fn delivered(&self) -> &Delivered {
        &self.delivered
    }

    /// Remembers which new rows the stream delivers before they are copied, for outboxes and other tables whose updates have no
    /// events.
    pub(super) fn watch_new_outboxes(&self, progress: &Progress) {
        self.delivered
            .retain(|table| progress.copy_of(table).is_some());
        let skips_updates = self.settings.skipped.contains(&Operation::Update);
        let is_watched = |copy: &&TableProgress| {
            (copy.is_outbox || skips_updates) && (copy.with_slot || !copy.has_begun())
        };
        for copy in progress.copies.iter().filter(is_watched) {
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
        // No event says that a row of an outbox is gone.
        let is_removal = matches!(kind, ChangeKind::Delete { .. } | ChangeKind::Truncate);
        if is_removal && self.settings.is_outbox(&name) {
            return;
        }
        for (_, window) in self.windows.iter_mut().filter(|(of, _)| *of == name) {
            window.note_change(table, transaction, kind);
        }
    }

    /// Notes an update that has no event, so the copy must not rely on the stream for its row. Returns whether the copy may miss
    /// the row, because it has moved into the part that is already read.
    pub(super) fn note_silent_update(
        &self,
        change: &Change<'_>,
        progress: &mut ProgressLog,
    ) -> bool {
        let (table, copies) = (change.table, &progress.current().copies);
        if copies.is_empty() {
            return false;
        }
        let Some(copy) = progress.current().copy_of(&table.full_name()) else {
            return false;
        };
        let is_reading = copy.has_begun() || self.windows.iter().any(|(of, _)| *of == copy.table);
        let has_moved = match change.kind {
            ChangeKind::Update {
                old: Some(old),
                new,
            } if !table.key.is_empty() => table.key_of(old.row()) != table.key_of(new),
            _ => table.key.is_empty(),
        };
        let is_missed = is_reading && has_moved && !copy.scope.is_partial;
        if !copy.scope.lacks_updates {
            let scope = CopyScope {
                lacks_updates: true,
                ..copy.scope.clone()
            };
            progress.apply(copy::rescoped(copy, scope));
        }
        is_missed
    }

    /// Starts the query for the next chunk, unless one is running or enough chunks wait. Must be called between transactions.
    /// `recent` are the captured transactions that the query has to see.
    pub(super) fn start_read(&mut self, progress: &mut ProgressLog, recent: &[TransactionId]) {
        if self.waiting.len() >= WAITING_MAX || self.renewal.is_some() || self.reader.is_none() {
            return;
        }
        let Some(copy) = self.next_copy(progress) else {
            return;
        };
        let rows_max = self.pace.rows_max(&copy.table);
        let Some(range) = copy::next_range(copy, &self.pieces, rows_max) else {
            return;
        };
        let Some(mut reader) = self.reader.take() else {
            return;
        };
        let request = ChunkRequest {
            table: copy.table.clone(),
            range,
            condition: copy.scope.restriction.clone(),
            order: copy.scope.order.clone(),
            expected: Expected {
                captured: recent.to_vec(),
                published: VisibleTransactions::parse(&copy.published),
            },
            purpose: ChunkPurpose::Events,
        };
        self.windows
            .push_back((copy.table.clone(), Window::default()));
        self.reading.spawn(async move {
            let mut memory = budget().connectors.reserve(CHUNK_BYTES_MAX, None).await;
            let outcome = Box::pin(reader.read(&request)).await;
            if let Ok(ChunkRead::Rows(chunk)) = &outcome {
                memory.settle(chunk.bytes);
            }
            Read {
                reader,
                request,
                outcome,
                memory,
            }
        });
    }

    /// Waits for the running query. Returns `None` at once if there is none. Cancel safe.
    pub(super) async fn next_read(&mut self) -> Option<Read> {
        self.reading.join_next().await
    }

    /// Records the pieces of a chunk in the progress, and keeps the chunk until it is ready.
    pub(super) fn on_read(
        &mut self,
        read: Read,
        progress: &mut ProgressLog,
    ) -> Result<(), CaptureError> {
        self.reader = Some(read.reader);
        let (request, is_outdated) = (read.request, std::mem::take(&mut self.is_outdated));
        let copy = progress.current().copy_of(&request.table);
        let copy = copy.filter(|copy| !is_outdated && request.is_next_of(copy));
        let Some(copy) = copy.cloned() else {
            self.windows.pop_back();
            return Ok(());
        };
        self.early.remove(&copy.table);
        let piece = request.range.piece.map(|piece| piece.number);
        let event = match (read.outcome, piece) {
            (Ok(ChunkRead::Rows(chunk)), _) if self.needs_renewal(&copy) => {
                self.renewal = Some(Renewal::new(chunk.seen_at, chunk.visible));
                None
            }
            // The rows of the piece have outgrown a chunk since it was read first.
            (Ok(ChunkRead::Rows(chunk)), Some(piece)) if !chunk.is_last => {
                let rewind = Rewind::ToPiece(piece);
                Some(copy::rewound(&copy, copy.scope.clone(), rewind))
            }
            (Ok(ChunkRead::Rows(chunk)), _) => {
                self.on_chunk(chunk, read.memory, &copy, progress);
                return Ok(());
            }
            (Ok(ChunkRead::Early), _) => {
                let check_at = Instant::now() + EARLY_POLL_INTERVAL;
                self.early.insert(copy.table, check_at);
                None
            }
            (Ok(ChunkRead::Reordered), _) => Some(self.start_again(&copy)),
            (Ok(ChunkRead::NoTable), _) => {
                // It may only have another name for a moment.
                let (table, cause) = (copy.table.clone(), Cause::Skipped);
                progress.note(Finding::Missed { table, cause });
                Some(self.abandon(&copy))
            }
            (Err(error), _) => Some(self.on_refused(&copy, error)?),
        };
        self.windows.pop_back();
        if let Some(event) = event {
            progress.apply(event);
        }
        Ok(())
    }

    /// Whether a chunk waits to be written.
    pub(super) fn has_chunk(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Removes the next piece whose bounds are saved, if the stream has `reached` what its query saw. Must be called between
    /// transactions.
    pub(super) fn next_ready(
        &mut self,
        reached: Lsn,
        progress: &ProgressLog,
    ) -> Option<ReadyPiece> {
        while let Some(next) = self.waiting.front_mut()
            && let Some((table, window)) = self.windows.front()
        {
            next.memory.settle(next.chunk.bytes + window.memory());
            if next.chunk.seen_at > reached || next.noted > progress.saved() {
                break;
            }
            let is_repeated = window.has_moved() && self.repeats < REPEATS_MAX;
            if window.is_overfull() || is_repeated {
                self.repeats += u32::from(is_repeated);
                self.read_again();
                continue;
            }
            // Changes can be captured between two pieces.
            let ready = next.ready.take();
            let ready = ready.filter(|(version, _)| *version == window.version());
            let chunk = ready.map(|(_, chunk)| chunk).unwrap_or_else(|| {
                let evidence = Evidence {
                    settings: &self.settings,
                    progress: progress.current(),
                    window,
                    delivered: &self.delivered,
                };
                Arc::new(ReadyChunk::new(Arc::clone(&next.chunk), &evidence))
            });
            next.ready = Some((window.version(), Arc::clone(&chunk)));
            let piece = next.pieces.pop_front();
            if next.pieces.is_empty() {
                if next.chunk.is_last {
                    self.delivered.forget(table);
                }
                self.repeats = 0;
                self.waiting.pop_front();
                self.windows.pop_front();
            }
            if let Some((number, rows)) = piece {
                self.pace.on_written(rows.len());
                return Some(ReadyPiece {
                    chunk,
                    number,
                    rows,
                });
            }
        }
        None
    }

    /// The tables that are not copied completely, for the report.
    pub(super) fn copies(&self, progress: &Progress) -> Vec<TableCopy> {
        let copies = progress.copies.iter();
        copies.map(|copy| self.pace.report(copy)).collect()
    }

    /// The copy to go on with. Those that `snapshot.include.collection.list` leaves out end here.
    fn next_copy<'a>(&self, progress: &'a mut ProgressLog) -> Option<&'a TableProgress> {
        let now = Instant::now();
        let has_to_wait = |table: &str| self.early.get(table).is_some_and(|until| now < *until);
        while let Some(copy) = progress.current().next_copy(has_to_wait)
            && !copy.scope.is_requested
            && !self.settings.copies.includes(&copy.table)
        {
            let event = self.abandon(copy);
            progress.apply(event);
        }
        progress.current().next_copy(has_to_wait)
    }

    fn on_chunk(
        &mut self,
        mut chunk: Box<Chunk>,
        memory: Lease,
        copy: &TableProgress,
        progress: &mut ProgressLog,
    ) {
        self.pace.on_read(&copy.table, &chunk);
        if copy.scope.order.is_none() && !copy.has_begun() {
            self.warnings.remove(&copy.table);
        }
        let (pieces, ends): (Vec<_>, Vec<_>) = copy::pieces(&chunk, progress.current().last_piece)
            .into_iter()
            .unzip();
        let numbers: Vec<_> = pieces.iter().map(|piece| piece.number).collect();
        let begins = std::iter::once(0).chain(ends.iter().copied());
        let rows = begins.zip(&ends).map(|(begin, end)| begin..*end);
        self.pieces.extend(&numbers);
        let noted = if let Some(piece) = &chunk.range.piece {
            chunk.is_last = copy.is_last && copy.pieces.last() == Some(piece);
            0
        } else {
            let scope = CopyScope {
                order: Some(chunk.order.clone()),
                is_partial: chunk.is_partial,
                ..copy.scope.clone()
            };
            let rewind = None;
            progress.apply(Event::Pieces {
                pieces,
                is_last: chunk.is_last,
                table: copy.table.clone(),
                note: (scope != copy.scope).then_some(CopyNote { scope, rewind }),
            })
        };
        self.waiting.push_back(Waiting {
            chunk: Arc::from(chunk),
            pieces: numbers.into_iter().zip(rows).collect(),
            noted,
            ready: None,
            memory,
        });
    }

    fn start_again(&mut self, copy: &TableProgress) -> Event {
        let warning = format!(
            "the copy of {} has started again, because the order of its rows has changed: some rows have two events",
            copy.table
        );
        tracing::warn!(table = copy.table, "a copy starts again in another order");
        self.warnings.insert(copy.table.clone(), warning);
        copy::rewound(copy, copy.scope.clone(), Rewind::ToStart)
    }

    fn abandon(&self, copy: &TableProgress) -> Event {
        self.delivered.forget(&copy.table);
        copy::abandoned(copy)
    }

    /// Ends an optional copy that the database refuses, for example because of its condition. Others end the capture.
    fn on_refused(
        &mut self,
        copy: &TableProgress,
        error: PostgresError,
    ) -> Result<Event, CaptureError> {
        let table = &copy.table;
        match CaptureError::from(error) {
            CaptureError::Permanent(error) if copy.scope.is_optional => {
                tracing::warn!(table, error, "a requested copy has ended early");
                let warning = format!("{table} was not copied again: {error}");
                self.warnings.insert(table.clone(), warning);
                Ok(self.abandon(copy))
            }
            CaptureError::Permanent(error) => Err(CaptureError::Permanent(format!(
                "cannot copy {table}: {error}"
            ))),
            error => Err(error),
        }
    }

    /// Discards the waiting chunks, all of them: a partition that has a piece takes no earlier one.
    fn read_again(&mut self) {
        let pieces = self.waiting.drain(..).flat_map(|chunk| chunk.pieces);
        let again: Vec<_> = pieces.map(|(number, _)| number).collect();
        self.pieces.retain(|known| !again.contains(known));
        self.is_outdated = self.reader.is_none();
        // The last window belongs to the chunk that is being read.
        let read_count = self.windows.len() - usize::from(self.is_outdated);
        self.windows.drain(..read_count);
    }

    fn needs_renewal(&self, copy: &TableProgress) -> bool {
        self.forgets_new_tables && !copy.published.is_empty()
    }
}
