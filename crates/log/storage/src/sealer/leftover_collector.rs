//! Frees the space of deleted leftovers, which were written before format level 4.
//!
//! One live entry keeps a whole blob file. A pass visits each file, and writes its live entries again under the same keys. The next
//! compaction of the keys then deletes the file. No row and no piece changes, so a crash can happen at any point, every release can
//! read the result, and the room for one file is enough.

use std::collections::VecDeque;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::Duration;

use flotilla_types::{LogIndex, RaftGroupId};

use super::pacer::Pacer;
use crate::engine::Engine;
use crate::error::StorageError;
use crate::pieces::Piece;
use crate::rows::TABLE_ROOM_BYTES;
use crate::tables::keys::EntryKey;
use crate::tables::values::StoredEntry;
use crate::tables::{Change, Durability, EntryFamily, EntryScan, TablesError};

/// The partitions of a topic are removed one after the other. A pass waits this long before it copies anything.
const SETTLING_TIME: Duration = Duration::from_secs(5);
/// Pause after a pass in which something failed.
const RETRY_DELAY: Duration = Duration::from_secs(60);

pub(super) struct LeftoverCollector {
    state: State,
    /// Since the last pass began.
    dropped_bytes: u64,
    /// What the next pass is for, if it must run however little was dropped.
    required: Option<Goal>,
    paused_until: Duration,
}

enum State {
    Idle,
    Collecting(Pass),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Goal {
    /// Rewrite the files with much dead space.
    Space,
    /// Rewrite every file with a deleted entry.
    Erasure,
}

struct Pass {
    goal: Goal,
    files: VecDeque<u64>,
    /// The size of the files that the next compaction deletes.
    emptied_bytes: u64,
    failed_count: usize,
}

impl LeftoverCollector {
    pub(super) fn new(engine: &Engine) -> Self {
        // A failure is logged with each measurement of dead space.
        let file_bytes = engine.tables.leftover_file_bytes().unwrap_or(0);
        Self {
            state: State::Idle,
            dropped_bytes: file_bytes.saturating_sub(engine.usage().leftover_bytes),
            required: None,
            paused_until: Duration::ZERO,
        }
    }

    pub(super) fn on_dropped(&mut self, pieces: &[Piece]) {
        let leftovers = pieces
            .iter()
            .filter(|piece| piece.family == EntryFamily::Leftovers);
        self.dropped_bytes += leftovers.map(|piece| piece.bytes).sum::<u64>();
    }

    pub(super) const fn begin_erasure(&mut self) {
        self.required = Some(Goal::Erasure);
    }

    pub(super) fn awaits_erasure(&self) -> bool {
        self.required == Some(Goal::Erasure)
            || matches!(&self.state, State::Collecting(pass) if pass.goal == Goal::Erasure)
    }

    /// Handles at most one file. Returns whether there was work.
    pub(super) fn step(&mut self, engine: &Engine, pacer: &mut Pacer) -> bool {
        let now = engine.clock.now();
        if now < self.paused_until {
            return false;
        }
        self.advance(engine, pacer).unwrap_or_else(|error| {
            tracing::warn!(error = %error.chain(), "cannot free the space of deleted leftovers; trying again later");
            self.paused_until = now + RETRY_DELAY;
            false
        })
    }

    fn advance(&mut self, engine: &Engine, pacer: &mut Pacer) -> Result<bool, StorageError> {
        let State::Collecting(pass) = &mut self.state else {
            return self.begin_if_needed(engine);
        };
        if let Some(file) = pass.files.pop_front() {
            if let Err(error) = pass.visit(engine, pacer, file) {
                tracing::warn!(file, error = %error.chain(), "cannot rewrite a file of leftovers; trying again later");
                pass.failed_count += 1;
            }
            return Ok(true);
        }
        pass.compact(engine)?;
        if pass.failed_count > 0 {
            self.required = self.required.max(Some(pass.goal));
            self.paused_until = engine.clock.now() + RETRY_DELAY;
        }
        self.state = State::Idle;
        Ok(true)
    }

    fn begin_if_needed(&mut self, engine: &Engine) -> Result<bool, StorageError> {
        let goal = match self.required {
            Some(goal) => goal,
            None if self.is_worthwhile(engine)? => Goal::Space,
            None => return Ok(false),
        };
        if engine.tables.leftover_file_bytes()? > 0 {
            drop_purged(engine)?;
            compact(engine)?;
        }
        self.state = State::Collecting(Pass {
            goal,
            files: engine.tables.leftover_files()?.into(),
            emptied_bytes: 0,
            failed_count: 0,
        });
        self.required = None;
        self.dropped_bytes = 0;
        if goal == Goal::Space {
            self.paused_until = engine.clock.now() + SETTLING_TIME;
        }
        Ok(true)
    }

    fn is_worthwhile(&self, engine: &Engine) -> Result<bool, StorageError> {
        if self.dropped_bytes < engine.config.segment_bytes_target / 8 {
            return Ok(false);
        }
        Ok(engine.space.missing_bytes() > 0
            || self.dropped_bytes >= engine.tables.leftover_file_bytes()? / 8)
    }
}

impl Pass {
    fn visit(&mut self, engine: &Engine, pacer: &mut Pacer, file: u64) -> Result<(), StorageError> {
        let started = engine.clock.now();
        let keys = engine.tables.leftover_keys(file)?;
        let bytes: u64 = keys.iter().map(|(_, bytes)| bytes).sum();
        let live = keys.iter().filter(|(key, _)| is_needed(engine, *key));
        let live_bytes: u64 = live.map(|(_, bytes)| bytes).sum();
        pacer.count_rewrite(started, live_bytes);
        let tolerated_bytes = match self.goal {
            Goal::Erasure => 0,
            Goal::Space if engine.space.missing_bytes() > 0 => bytes / 32,
            Goal::Space => bytes / 4,
        };
        if bytes - live_bytes <= tolerated_bytes {
            return Ok(());
        }
        // The framing of the smallest blobs adds about a quarter.
        if !engine
            .space
            .finds_room_for(live_bytes + live_bytes / 3 + TABLE_ROOM_BYTES)
        {
            return Err(TablesError::no_space().into());
        }
        for run in keys.chunk_by(|(a, _), (b, _)| a.group == b.group && a.index < b.index) {
            let (first, _) = run[0];
            let (last, _) = run[run.len() - 1];
            rewrite(engine, first.group, first.index..last.index.next())?;
            pacer.pause_in_segment(engine);
        }
        engine.tables.flush_leftovers()?;
        self.emptied_bytes += bytes;
        // A compaction rewrites all keys, so it is rare unless the copies would use up the disk.
        let is_tight = !engine
            .space
            .has_room_for(2 * engine.config.disk_reserve_bytes + 2 * bytes);
        if is_tight || self.emptied_bytes >= engine.tables.leftover_file_bytes()? / 8 {
            self.compact(engine)?;
        }
        Ok(())
    }

    fn compact(&mut self, engine: &Engine) -> Result<(), StorageError> {
        if self.emptied_bytes > 0 {
            compact(engine)?;
            self.emptied_bytes = 0;
        }
        Ok(())
    }
}

/// Small values are stored with their keys, so no file of a pass would show the purged ones.
fn drop_purged(engine: &Engine) -> Result<(), TablesError> {
    let mut changes = Vec::new();
    for log in engine.sealed_logs() {
        let purged = LogIndex::new(0)..log.start();
        // After a reset that a crash may undo, the purge point says nothing about the stored entries.
        if !purged.is_empty() && !log.needs(EntryFamily::Leftovers, purged.start) {
            changes.push(Change::DropLeftovers(log.group, purged));
        }
    }
    if !engine.space.finds_room_for(TABLE_ROOM_BYTES) {
        return Err(TablesError::no_space());
    }
    engine.tables.write(&changes, Durability::Buffered)
}

fn compact(engine: &Engine) -> Result<(), TablesError> {
    // Only the keys of live entries are written, and they are at most about twice as large as these.
    let key_bytes = engine
        .tables
        .leftover_key_bytes()?
        .min(2 * engine.usage().leftover_bytes);
    if !engine.space.finds_room_for(key_bytes + TABLE_ROOM_BYTES) {
        return Err(TablesError::no_space());
    }
    engine.tables.compact_leftovers()
}

fn is_needed(engine: &Engine, key: EntryKey) -> bool {
    let log = engine.sealed_log(key.group);
    log.is_some_and(|log| log.needs(EntryFamily::Leftovers, key.index))
}

/// Writes the needed entries of a range again, and deletes the others, such as those that a crash has left unlisted.
fn rewrite(
    engine: &Engine,
    group: RaftGroupId,
    range: Range<LogIndex>,
) -> Result<(), StorageError> {
    let mut live = Vec::new();
    let mut dead: Vec<Range<LogIndex>> = Vec::new();
    for (key, value) in read_verified(engine, group, range)? {
        match dead.last_mut() {
            _ if is_needed(engine, key) => live.push((key, value)),
            Some(range) if range.end == key.index => range.end = key.index.next(),
            _ => dead.push(key.index..key.index.next()),
        }
    }
    engine.tables.write_leftovers(&live)?;
    engine.count_rewritten(live.iter().map(|(_, value)| value.len() as u64).sum());
    let changes: Vec<_> = dead
        .into_iter()
        .map(|range| Change::DropLeftovers(group, range))
        .collect();
    Ok(engine.tables.write(&changes, Durability::Buffered)?)
}

/// Reports damage for the group.
fn read_verified(
    engine: &Engine,
    group: RaftGroupId,
    range: Range<LogIndex>,
) -> Result<Vec<(EntryKey, Vec<u8>)>, StorageError> {
    let owner = engine.sealed_log(group).map(|log| (log.life(), log));
    let mut index = range.start;
    let scan = EntryScan {
        family: EntryFamily::Leftovers,
        group,
        range,
    };
    let mut entries = Vec::new();
    let mut verified = Ok(());
    let scanned = engine.tables.scan(&scan, &mut |key, value| {
        if let Err(error) = StoredEntry::verify(key, value) {
            verified = Err(TablesError::Corrupt(Arc::new(error)));
            return ControlFlow::Break(());
        }
        entries.push((key, value.to_vec()));
        index = key.index.next();
        ControlFlow::Continue(())
    });
    match (scanned.and(verified), owner) {
        (Ok(()), _) => Ok(entries),
        (Err(TablesError::Corrupt(source)), Some((life, log))) => {
            let error = StorageError::DamagedEntry {
                group,
                index,
                source,
            };
            engine.note_damage(&log, life, &error);
            Err(error)
        }
        (Err(error), _) => Err(error.into()),
    }
}
