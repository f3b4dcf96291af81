//! Finds, reads and releases the runs of a group, whatever kind of file they go to.

use flotilla_types::{LogIndex, invariant};

use super::pacer::Pacer;
use crate::engine::Engine;
use crate::entry::LogEntry;
use crate::error::StorageError;
use crate::read::{self, Amount};
use crate::rows::TABLE_ROOM_BYTES;
use crate::sealed::{Run, SealedLog};
use crate::tables::TablesError;
use crate::tables::keys::EntryKey;
use crate::tables::values::StoredEntry;

/// Maximum bytes that are read at a time.
const CHUNK_BYTES_MAX: u64 = 1 << 20;

/// Where the entries of a run are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// A long run is cut at [`bytes_max`].
    Journal,
    /// The run is copied whole.
    Pieces,
}

pub(super) fn next_run(engine: &Engine, log: &SealedLog) -> Option<Run> {
    let (first, _) = engine.journal.group_range(log.group)?;
    // The journal already hides entries that a purge in progress will delete. A crash may undo the purge. A segment
    // that begins above it would then leave a gap in the sealed log.
    let purge_is_durable = engine.journal.last_purged(log.group) <= log.purged();
    purge_is_durable.then(|| log.next_run(first.index))?
}

/// The next run, if it is large, or is in front of much more, or ends an interval and has `complete_bytes_min`.
pub(super) fn next_large_run(
    engine: &Engine,
    log: &SealedLog,
    complete_bytes_min: u64,
) -> Option<Run> {
    let run = next_run(engine, log)?;
    let target = engine.config.segment_bytes_target;
    let bytes = bytes_through(engine, log, run.last);
    let is_worthwhile = if run.ends_at_boundary {
        bytes >= complete_bytes_min || engine.journal.group_bytes(log.group) >= target
    } else {
        bytes >= target
    };
    is_worthwhile.then_some(run)
}

/// The size of the payloads in the journal, up to and including `last`.
pub(super) fn bytes_through(engine: &Engine, log: &SealedLog, last: LogIndex) -> u64 {
    engine.journal.bytes_before(log.group, last.next())
}

/// Before a boundary, a run may have twice the target size, so that no small rest remains.
pub(super) const fn bytes_max(engine: &Engine, run: Run) -> u64 {
    let target = engine.config.segment_bytes_target;
    if run.ends_at_boundary {
        2 * target
    } else {
        target
    }
}

/// Verifies the entries of a run and passes them to `put`. Returns the part that was copied, or `None` if the run was purged, reset
/// or found damaged on the way.
pub(super) fn copy(
    engine: &Engine,
    pacer: &mut Pacer,
    log: &SealedLog,
    run: Run,
    source: Source,
    put: &mut impl FnMut(EntryKey, &[u8]) -> Result<(), TablesError>,
) -> Result<Option<Run>, StorageError> {
    let mut value = Vec::new();
    let mut bytes = 0;
    let mut rest = run;
    loop {
        pacer.pause_in_segment(engine);
        let chunk = read_chunk(engine, log, rest, source)?;
        let Some(last) = chunk.last().map(|entry| entry.id.index) else {
            return Ok(None);
        };
        if log.life() != run.life {
            return Ok(None);
        }
        for entry in &chunk {
            StoredEntry::encode(log.group, entry, &mut value);
            put(EntryKey::new(log.group, entry.id.index), &value)?;
            bytes += entry.payload.len() as u64;
        }
        if last == run.last {
            return Ok(Some(run));
        }
        if source == Source::Journal && bytes >= bytes_max(engine, run) {
            return Ok(Some(Run {
                last,
                ends_at_boundary: false,
                ..run
            }));
        }
        rest.first = last.next();
    }
}

fn read_chunk(
    engine: &Engine,
    log: &SealedLog,
    run: Run,
    source: Source,
) -> Result<Vec<LogEntry>, StorageError> {
    let range = run.first..run.last.next();
    if source == Source::Journal {
        let bytes = engine.config.segment_bytes_min.min(CHUNK_BYTES_MAX);
        return engine.journal.read(log.group, range, bytes as usize);
    }
    // The read reports damage. One group must not keep the others from being rewritten.
    let chunk = read::read(engine, log, range, Amount::AtMost(CHUNK_BYTES_MAX as usize));
    Ok(chunk.unwrap_or_else(|error| {
        tracing::warn!(group = %log.group, error = %error.chain(), "cannot read a run to rewrite it; its file stays");
        Vec::new()
    }))
}

/// Returns an error if the disk does not have enough free space. Otherwise most of a file would be written in vain at each attempt.
pub(super) fn check_room(engine: &Engine, bytes: u64) -> Result<(), StorageError> {
    if engine.space.has_room_for(bytes + TABLE_ROOM_BYTES) {
        Ok(())
    } else {
        Err(TablesError::no_space().into())
    }
}

/// Called when readers find the run in a durable piece. From then on, it cannot be truncated.
pub(super) fn release_from_journal(engine: &Engine, log: &SealedLog, run: Run) {
    if let Some((life, applied)) = log.applied() {
        invariant!(
            6,
            life != run.life || run.last <= applied,
            "group {} is sealed up to entry {}, but applied only up to {applied}",
            log.group,
            run.last
        );
    }
    engine.journal.release_sealed(log.group, run.life, run.last);
}
