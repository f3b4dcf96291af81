//! Seals runs as releases up to 0.3.0 can read them: a segment for each large run, and small runs as leftovers.
//!
//! It is used only until the cluster reaches format level 4, so that a rolling upgrade can go back.

use std::sync::Arc;

use super::pacer::Pacer;
use super::run::{self, Source};
use crate::engine::Engine;
use crate::error::StorageError;
use crate::pieces::Piece;
use crate::sealed::{Run, SealedLog};
use crate::sealer_queue::SealerTask;
use crate::tables::keys::{self, EntryKey};
use crate::tables::values::LeftoverRun;
use crate::tables::{Change, Durability, EntryFamily, LEFTOVERS_MEMTABLE_BYTES, RowFamily};

/// Bytes that are sealed in one step. A flush of leftovers syncs four files, so a batch should be large, but it should fit
/// into one memtable.
const BATCH_BYTES: u64 = LEFTOVERS_MEMTABLE_BYTES as u64 / 4 * 3;

/// Returns whether the group had a run that is worth sealing.
pub(super) fn seal_large_run(
    engine: &Engine,
    pacer: &mut Pacer,
    log: &Arc<SealedLog>,
) -> Result<bool, StorageError> {
    let Some(run) = run::next_large_run(engine, log, engine.config.segment_bytes_min) else {
        return Ok(false);
    };
    let mut batch = Batch::new(engine, pacer);
    batch.add(log, run)?;
    batch.finish()
}

/// Seals the runs of the next groups in the queue, and returns whether there were any.
pub(super) fn seal_part_of_round(engine: &Engine, pacer: &mut Pacer) -> Result<bool, StorageError> {
    let mut batch = Batch::new(engine, pacer);
    let mut visited = Vec::new();
    let mut added = Ok(());
    while added.is_ok()
        && batch.bytes < BATCH_BYTES
        && let Some(id) = engine.sealer_queue.take_one(SealerTask::MakeRoom)
    {
        if let Some(log) = engine.sealed_log(id)
            && let Some(run) = run::next_run(engine, &log)
        {
            visited.push(id);
            added = batch.add(&log, run);
        }
    }
    // After a boundary or a failure, there is more work for these groups.
    engine.sealer_queue.ask_all(SealerTask::MakeRoom, visited);
    added?;
    batch.finish()
}

/// At most one run of each group.
struct Batch<'a> {
    engine: &'a Engine,
    pacer: &'a mut Pacer,
    /// Their entries are written to the table, but not durable yet.
    leftovers: Vec<(Arc<SealedLog>, Run, Piece)>,
    bytes: u64,
}

impl<'a> Batch<'a> {
    const fn new(engine: &'a Engine, pacer: &'a mut Pacer) -> Self {
        Self {
            engine,
            pacer,
            leftovers: Vec::new(),
            bytes: 0,
        }
    }

    fn add(&mut self, log: &Arc<SealedLog>, run: Run) -> Result<(), StorageError> {
        let bytes = run::bytes_through(self.engine, log, run.last);
        run::check_room(
            self.engine,
            self.bytes + bytes.min(run::bytes_max(self.engine, run)),
        )?;
        let written = if bytes >= self.engine.config.segment_bytes_min {
            self.write_segment(log, run)?
        } else {
            self.write_leftovers(log, run)?
        };
        self.bytes += written;
        self.engine.count_sealed(written);
        Ok(())
    }

    fn write_segment(&mut self, log: &SealedLog, run: Run) -> Result<u64, StorageError> {
        let engine = self.engine;
        let started = engine.clock.now();
        let mut segment = engine
            .tables
            .begin_segment(EntryKey::new(log.group, run.first))?;
        let mut put = |key, value: &[u8]| segment.put(key, value);
        let Some(run) = run::copy(engine, self.pacer, log, run, Source::Journal, &mut put)? else {
            return Ok(0);
        };
        let bytes = segment.ingest()?;
        // If its life has ended, the file is deleted together with the others of that life.
        log.put(run.life, run.as_piece(EntryFamily::Segments, bytes));
        run::release_from_journal(engine, log, run);
        metrics::histogram!("flotilla_storage_seal_seconds")
            .record(engine.clock.now().saturating_sub(started));
        Ok(bytes)
    }

    fn write_leftovers(&mut self, log: &Arc<SealedLog>, run: Run) -> Result<u64, StorageError> {
        let mut entries = Vec::new();
        let mut put = |key, value: &[u8]| {
            entries.push((key, value.to_vec()));
            Ok(())
        };
        let Some(run) = run::copy(self.engine, self.pacer, log, run, Source::Journal, &mut put)?
        else {
            return Ok(0);
        };
        self.engine.tables.write_leftovers(&entries)?;
        let bytes = entries.iter().map(|(_, value)| value.len() as u64).sum();
        let mut piece = run.as_piece(EntryFamily::Leftovers, bytes);
        if let Some(last) = log.last_piece()
            && last.family == EntryFamily::Leftovers
            && !last.closed
        {
            piece.first = last.first;
            piece.bytes += last.bytes;
        }
        self.leftovers.push((Arc::clone(log), run, piece));
        Ok(bytes)
    }

    /// Makes the leftovers durable: first the entries, then the rows that list them. If entries are not listed in a row, the next
    /// attempt writes them again. Returns whether anything was sealed.
    fn finish(self) -> Result<bool, StorageError> {
        let rows: Vec<_> = self
            .leftovers
            .iter()
            .map(|(log, _, piece)| listing(log, piece))
            .collect();
        if !rows.is_empty() {
            self.engine.tables.flush_leftovers()?;
            self.engine.tables.write(&rows, Durability::Synced)?;
        }
        for (log, run, piece) in self.leftovers {
            log.put(run.life, piece);
            run::release_from_journal(self.engine, &log, run);
        }
        Ok(self.bytes > 0)
    }
}

fn listing(log: &SealedLog, piece: &Piece) -> Change {
    let key = keys::leftover_run(EntryKey::new(log.group, piece.first));
    let run = LeftoverRun {
        last: piece.last,
        bytes: piece.bytes,
        closed: piece.closed,
    };
    Change::Put(RowFamily::System, key, run.encode())
}
