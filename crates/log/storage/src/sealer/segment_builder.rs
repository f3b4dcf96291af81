//! Writes one shared segment, and moves its runs there.
//!
//! 1. The file is written outside the tables. A start deletes it.
//! 2. The list of its runs becomes durable. A start ignores a list without a file.
//! 3. RocksDB ingests the file. From now on, a start finds the runs in both locations.
//! 4. Readers are directed to the file, and the old locations release the runs.

use std::sync::Arc;
use std::time::Duration;

use flotilla_types::Defect;

use super::pacer::Pacer;
use super::run::{self, Source};
use crate::catalog::SharedSegment;
use crate::engine::Engine;
use crate::error::StorageError;
use crate::retention::RunClass;
use crate::sealed::{Run, SealedLog};
use crate::tables::keys::{self, SegmentId};
use crate::tables::run_list::{ListedRun, RunList};
use crate::tables::{Change, Durability, EntryFamily, RowFamily, SegmentWriter, TablesError};

pub(super) struct SegmentBuilder<'a> {
    engine: &'a Engine,
    id: SegmentId,
    class: RunClass,
    source: Source,
    writer: Box<dyn SegmentWriter + 'a>,
    runs: Vec<SizedRun>,
    entry_bytes: u64,
    started: Duration,
}

#[derive(Clone)]
pub(super) struct SizedRun {
    pub(super) log: Arc<SealedLog>,
    pub(super) run: Run,
    pub(super) bytes: u64,
}

impl<'a> SegmentBuilder<'a> {
    pub(super) fn begin(
        engine: &'a Engine,
        class: RunClass,
        source: Source,
    ) -> Result<Self, StorageError> {
        let id = engine.catalog.lock().allocate();
        let writer = engine.tables.begin_shared_segment(id);
        if matches!(writer, Err(TablesError::UnusableFamily(_))) {
            engine.catalog.lock().avoid_family(id.family());
        }
        Ok(Self {
            engine,
            id,
            class,
            source,
            writer: writer?,
            runs: Vec::new(),
            entry_bytes: 0,
            started: engine.clock.now(),
        })
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.entry_bytes
    }

    /// Runs must be added by group, and then by index. Returns the part that was copied, if any.
    pub(super) fn add(
        &mut self,
        pacer: &mut Pacer,
        log: &Arc<SealedLog>,
        run: Run,
    ) -> Result<Option<Run>, StorageError> {
        let mut bytes = 0;
        let mut put = |key, value: &[u8]| {
            bytes += value.len() as u64;
            self.writer.put(key, value)
        };
        let copied = run::copy(self.engine, pacer, log, run, self.source, &mut put)?;
        self.entry_bytes += bytes;
        if let Some(run) = copied {
            let log = Arc::clone(log);
            self.runs.push(SizedRun { log, run, bytes });
        }
        Ok(copied)
    }

    /// Returns the runs that have moved.
    pub(super) fn finish(self) -> Result<Vec<SizedRun>, StorageError> {
        if self.runs.is_empty() {
            return Ok(Vec::new());
        }
        let engine = self.engine;
        let segment = SharedSegment {
            class: self.class,
            entry_bytes: self.entry_bytes,
            ..SharedSegment::default()
        };
        // After a failure below it stays dead, so whatever exists of it is deleted.
        engine.catalog.lock().insert(self.id, segment);
        if !(Defect::RewriteUnlisted.is_planted() && self.source == Source::Pieces) {
            engine.tables.write(&[self.listing()], Durability::Synced)?;
        }
        let file_bytes = self.writer.ingest()?;
        engine.catalog.lock().get_mut(self.id).file_bytes = file_bytes;

        let now = engine.clock.now();
        for SizedRun { log, run, bytes } in &self.runs {
            let piece = run.as_piece(EntryFamily::Shared(self.id), *bytes);
            let unneeded = log.put(run.life, piece);
            engine.catalog.lock().retain(&piece);
            engine.catalog.lock().release(&unneeded, now);
            // Only the first piece of a log is ever rewritten from there.
            if unneeded
                .iter()
                .any(|old| old.family == EntryFamily::Segments)
            {
                engine.tables.drop_segments(log.group, run.last)?;
            }
        }
        match self.source {
            Source::Pieces => engine.count_rewritten(file_bytes),
            Source::Journal => {
                for SizedRun { log, run, .. } in &self.runs {
                    run::release_from_journal(engine, log, *run);
                }
                engine.count_sealed(file_bytes);
                metrics::histogram!("flotilla_storage_seal_seconds")
                    .record(now.saturating_sub(self.started));
            }
        }
        Ok(self.runs)
    }

    fn listing(&self) -> Change {
        let listed = |SizedRun { log, run, bytes }: &SizedRun| ListedRun {
            group: log.group,
            life: run.life,
            first: run.first,
            last: run.last,
            bytes: *bytes,
            closed: run.ends_at_boundary,
        };
        let list = RunList {
            class: self.class,
            entry_bytes: self.entry_bytes,
            runs: self.runs.iter().map(listed).collect(),
        };
        Change::Put(RowFamily::System, keys::run_list(self.id), list.encode())
    }
}
