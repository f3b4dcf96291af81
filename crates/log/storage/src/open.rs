//! Opens a data directory: checks its owner, its version and whether it is complete.
//!
//! Nothing is deleted or overwritten if it is not understood. A directory that is locked, written by a newer
//! release, incomplete or damaged is refused. The error says what to do.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use flotilla_types::{ErrorChain, LogId, LogIndex};
use parking_lot::Mutex;

use crate::config::StorageConfig;
use crate::denied::Denied;
use crate::engine::{Engine, Groups, removal_rows};
use crate::error::{FileError, OpenError, StorageError};
use crate::health::ballast::Ballast;
use crate::health::damage::Damage;
use crate::health::failure::FailureLatch;
use crate::health::scrub_meter::ScrubMeter;
use crate::health::sealing_failures::SealingFailures;
use crate::health::space::Space;
use crate::health::write_pressure::PressureGauge;
use crate::holes::lost_pieces;
use crate::journal::{Journal, JournalConfig, Recovered, RecoveredGroup, Writer};
use crate::pieces::Piece;
use crate::recent_reads::RecentReads;
use crate::rows::{RowQueue, RowWork};
use crate::sealed::SealedLog;
use crate::sealer_queue::SealerQueue;
use crate::seams::Seams;
use crate::stored::{Stored, damaged, drop_leftovers, select_pieces, write_version};
use crate::tables::{EntryFamily, OpenTablesError, RowFamily, Tables, TablesError, keys, values};
use crate::volumes::{Volumes, journal_files};

/// A log without a purge point begins at index 0 or 1.
const LOG_START_MAX: LogIndex = LogIndex::new(1);

pub(crate) fn open(
    config: StorageConfig,
    seams: &Seams,
) -> Result<(Arc<Engine>, Writer), OpenError> {
    let directories = [config.data_dir.clone(), config.journal_directory()];
    open_directory(config, seams).map_err(|error| {
        // RocksDB reports this case only in the text of its error.
        let is_denied = ErrorChain(&error).to_string().contains("Permission denied");
        let denied = is_denied
            .then(|| directories.iter().find_map(|dir| Denied::find(dir)))
            .flatten();
        denied.map_or(error, OpenError::Denied)
    })
}

fn open_directory(
    config: StorageConfig,
    seams: &Seams,
) -> Result<(Arc<Engine>, Writer), OpenError> {
    config.validate()?;
    let dir = config.data_dir.clone();
    seams
        .disk
        .create_dir_all(&dir)
        .map_err(|e| FileError::new("create", &dir, e))?;
    let ballast = Ballast::open(&config, Arc::clone(&seams.disk));
    let start_ballast = Ballast::open_for_start(&config, Arc::clone(&seams.disk));
    let free = free_bytes(&dir, seams)?;
    if free < ballast.bytes() && (ballast.release() || start_ballast.release()) {
        tracing::warn!(
            free_bytes = free,
            "the disk is full; starting the node with the reserved space"
        );
    }
    let tables = seams
        .tables
        .0
        .open(&dir, &config)
        .map_err(|error| tables_error(&dir, error))?;
    let version = check_version(&dir, tables.as_ref())?;
    let is_fresh = version.is_none();
    let stored = Stored::read(tables.as_ref()).map_err(|error| failed(&dir, error))?;
    let volumes = Volumes::open(&config, seams, is_fresh)?;
    let journal_dir = volumes.journal().to_owned();
    if !is_fresh && journal_files(seams.disk.as_ref(), &journal_dir)?.is_empty() {
        return Err(OpenError::Incomplete {
            missing: journal_dir,
        });
    }
    let (journal, writer, recovered) = Journal::open(
        journal_config(&config, &journal_dir, seams),
        Arc::clone(&seams.disk),
        Arc::clone(&seams.clock),
    )?;
    if is_fresh && !recovered.groups.is_empty() {
        return Err(OpenError::Incomplete {
            missing: dir.join("tables"),
        });
    }
    // From here on, a directory without a journal file has lost it.
    match journal.prepare_spare() {
        Ok(()) => {}
        Err(StorageError::Journal(failure)) if is_fresh => return Err(OpenError::Io(failure)),
        Err(error) => {
            tracing::warn!(error = %error.chain(), "cannot allocate a spare journal file; trying again later");
        }
    }
    let synced = seams.disk.sync_dir(&journal_dir);
    synced.map_err(|error| FileError::new("sync", &journal_dir, error))?;
    if is_fresh {
        // Written last: it means that both parts of the directory exist.
        write_version(tables.as_ref(), values::FORMAT_VERSION)
            .map_err(|error| failed(&dir, error))?;
    }
    let free = free_bytes(&dir, seams)?;
    let pressure = Arc::new(PressureGauge::new(&config, Arc::clone(&seams.clock)));
    let space = Space::new(
        &config,
        Arc::clone(&seams.disk),
        pressure,
        [ballast, start_ballast],
        free,
    );
    let engine = assemble(config, space, seams, journal, tables, volumes);
    let has_shared_segments = version == Some(values::SHARED_FORMAT_VERSION);
    engine
        .may_share_segments
        .store(has_shared_segments, Ordering::Relaxed);
    engine.identity.lock().clone_from(&stored.identity);
    reconcile(&engine, stored, &recovered).map_err(|error| failed(&dir, error))?;
    Ok((engine, writer))
}

fn free_bytes(dir: &Path, seams: &Seams) -> Result<u64, FileError> {
    let free = seams.disk.free_bytes(dir);
    free.map_err(|error| FileError::new("inspect", dir, error))
}

/// Connects the parts of a store, with the callbacks between them.
fn assemble(
    config: StorageConfig,
    space: Space,
    seams: &Seams,
    journal: Journal,
    tables: Arc<dyn Tables>,
    volumes: Volumes,
) -> Arc<Engine> {
    let pressure = Arc::clone(space.pressure());
    let shared_bytes = usize::try_from(config.tail_cache_bytes / 2).unwrap_or(usize::MAX);
    let engine = Arc::new(Engine {
        recent_reads: RecentReads::new(shared_bytes),
        config,
        clock: Arc::clone(&seams.clock),
        journal,
        tables,
        volumes,
        groups: Mutex::new(Groups::default()),
        catalog: Mutex::default(),
        classes: Mutex::default(),
        may_share_segments: AtomicBool::new(false),
        identity: Mutex::new(None),
        random: (seams.journal_salt ^ (seams.journal_salt >> 32)) as u32,
        rows: Arc::new(RowQueue::default()),
        sealer_queue: Arc::new(SealerQueue::default()),
        failure: Arc::new(FailureLatch::default()),
        space: Arc::new(space),
        pressure,
        damage: Damage::default(),
        scrub: ScrubMeter::default(),
        dead_space: Mutex::default(),
        erasure_delay: Mutex::default(),
        sealing_failures: SealingFailures::default(),
        sealed_bytes_written: AtomicU64::new(0),
        rewritten_bytes: AtomicU64::new(0),
    });
    let pressure = Arc::clone(&engine.pressure);
    pressure.observe_journal(engine.journal.bytes());
    let space = Arc::clone(&engine.space);
    engine.journal.on_growth(Box::new(move |bytes| {
        pressure.observe_journal(bytes);
        // The next regular check may be too late: the disk could become full within one file.
        space.look();
    }));
    let space = Arc::clone(&engine.space);
    let shares_volume = engine.config.journal_dir.is_none();
    engine.journal.on_full(Box::new(move || {
        space.look();
        shares_volume && space.release_ballast()
    }));
    let failure = Arc::clone(&engine.failure);
    engine
        .journal
        .on_failure(Box::new(move |error| failure.report(error)));
    engine
}

fn journal_config(config: &StorageConfig, directory: &Path, seams: &Seams) -> JournalConfig {
    // The whole journal limit, so that no file is created or deleted while the size of the journal varies.
    let files_max = config.journal_bytes_max / config.journal_file_bytes;
    JournalConfig {
        directory: directory.to_owned(),
        file_bytes: config.journal_file_bytes,
        spare_files_max: usize::try_from(files_max).unwrap_or(usize::MAX),
        cache_bytes: usize::try_from(config.tail_cache_bytes).unwrap_or(usize::MAX),
        salt: seams.journal_salt,
    }
}

/// The version of the directory, or `None` if it is new. A newer version is refused.
fn check_version(dir: &Path, tables: &dyn Tables) -> Result<Option<u32>, OpenError> {
    let stored = tables.row(RowFamily::System, &keys::format_version());
    let Some(value) = stored.map_err(|error| failed(dir, error))? else {
        return Ok(None);
    };
    match values::decode_format_version(&value) {
        Ok(version) if version < values::FORMAT_VERSION => Err(OpenError::OlderVersion {
            directory: dir.to_path_buf(),
            found: version,
        }),
        Ok(version) if version > values::SHARED_FORMAT_VERSION => Err(OpenError::NewerVersion {
            directory: dir.to_path_buf(),
            detail: format!(
                "format {version}; this release supports formats up to {}",
                values::SHARED_FORMAT_VERSION
            ),
        }),
        Ok(version) => Ok(Some(version)),
        Err(error) => Err(failed(dir, damaged(error))),
    }
}

/// Combines the contents of the tables and of the journal, and schedules operations that a crash interrupted.
fn reconcile(engine: &Engine, stored: Stored, recovered: &Recovered) -> Result<(), TablesError> {
    let mut stored = stored;
    let mut groups = engine.groups.lock();
    groups.removed.extend(stored.removed.drain(..));
    for (id, known) in &recovered.groups {
        if known.removed {
            groups.removed.insert(*id);
            // Some data may remain, so the removal starts again.
            engine.rows.push(
                removal_rows(*id, Arc::clone(&engine.sealer_queue)),
                engine.clock.now(),
            );
            groups.open(*id).set_removed();
        } else {
            let tables = engine.tables.as_ref();
            let pieces = stored.take_pieces(tables, *id, known.life)?;
            let start = known
                .last_purged
                .map_or(LogIndex::new(0), |purged| purged.index.next());
            let (kept, unneeded) = select_pieces(pieces, start);
            for piece in unneeded.iter().filter(|piece| piece.first < start) {
                match piece.family {
                    EntryFamily::Segments => tables.drop_segments(*id, piece.last)?,
                    EntryFamily::Leftovers => {
                        let obsolete = stored.obsolete.entry(*id).or_default();
                        obsolete.extend(drop_leftovers(*id, piece));
                    }
                    EntryFamily::Shared(_) => {}
                }
            }
            kept.iter().for_each(|piece| stored.catalog.retain(piece));
            join(engine, &groups.open(*id), kept, known);
        }
    }
    let obsolete: Vec<_> = std::mem::take(&mut stored.obsolete)
        .into_values()
        .flatten()
        .collect();
    if !obsolete.is_empty() {
        engine.rows.push(
            RowWork {
                changes: obsolete,
                done: None,
            },
            engine.clock.now(),
        );
    }
    // Every existing group is in the journal. Any other group with pieces has lost its part of the journal.
    for (id, pieces) in std::mem::take(&mut stored.pieces) {
        if !groups.removed.contains(&id) {
            let log = groups.open(id);
            log.recovered(stored.life(id));
            pieces.iter().for_each(|piece| stored.catalog.retain(piece));
            miss(engine, &log, LogIndex::new(0), pieces, Vec::new());
        }
    }
    *engine.catalog.lock() = stored.catalog;
    Ok(())
}

/// Combines both parts of the log of one group. If an entry that should exist is in neither of them, the group is
/// closed.
fn join(engine: &Engine, log: &SealedLog, pieces: Vec<Piece>, known: &RecoveredGroup) {
    let life = known.life;
    log.recovered(life);
    if let Some(purged) = known.last_purged {
        log.set_purged(life, purged);
    }
    if let Some(missing) = first_missing(known, &pieces) {
        let lost = lost_files(known, &pieces);
        return miss(engine, log, missing, pieces, lost);
    }
    for piece in pieces {
        log.put(life, piece);
    }
    if let Some(last) = log.last_sealed() {
        engine.journal.release_sealed(log.group, life, last);
    }
}

/// What stands for the missing sealed entries. Empty if the journal has lost entries.
fn lost_files(known: &RecoveredGroup, pieces: &[Piece]) -> Vec<Piece> {
    let after = |id: Option<LogId>| id.map_or(LogIndex::new(0), |id| id.index.next());
    let sealed_end = after(known.sealed);
    let (journal_start, journal_end) = match known.range {
        Some((first, last)) => (first.index, last.index.next()),
        None => (sealed_end, sealed_end),
    };
    let pieces_end = pieces.last().map(|last| last.last.next());
    if pieces_end > Some(journal_end.max(sealed_end)) {
        return Vec::new();
    }
    let sealed = after(known.last_purged)..sealed_end.max(journal_start);
    lost_pieces(pieces, sealed)
}

/// Closes a group until it is reset, or opened with its holes.
fn miss(
    engine: &Engine,
    log: &SealedLog,
    index: LogIndex,
    remaining: Vec<Piece>,
    lost: Vec<Piece>,
) {
    log.set_missing(index, remaining, lost);
    let group = log.group;
    engine.note_damage(
        log,
        log.life(),
        &StorageError::MissingEntry { group, index },
    );
}

/// The first acknowledged entry that cannot be found.
fn first_missing(known: &RecoveredGroup, pieces: &[Piece]) -> Option<LogIndex> {
    let mut end = known
        .last_purged
        .map_or(LOG_START_MAX, |purged| purged.index.next());
    for (number, piece) in pieces.iter().enumerate() {
        // A purge may have removed the start of the first piece.
        let adjoins = if number == 0 {
            piece.first <= end
        } else {
            piece.first == end
        };
        if !adjoins {
            return Some(end);
        }
        end = piece.last.next();
    }
    let given_up_end = known
        .sealed
        .map_or(LogIndex::new(0), |sealed| sealed.index.next());
    let (journal_start, journal_end) = match known.range {
        Some((first, last)) => (first.index, last.index.next()),
        None => (end, given_up_end),
    };
    if given_up_end > end || journal_start > end {
        return Some(end);
    }
    // The journal was synced beyond the end of each piece before the piece was written.
    let journal_end = journal_end.max(given_up_end);
    (!pieces.is_empty() && journal_end < end).then_some(journal_end)
}

fn tables_error(dir: &Path, error: OpenTablesError) -> OpenError {
    let directory = dir.to_path_buf();
    match error {
        OpenTablesError::Tables(TablesError::NoSpace(_)) => OpenError::DiskFull {
            directory: dir.to_owned(),
        },
        OpenTablesError::InUse => OpenError::InUse { directory },
        OpenTablesError::NewerFormat(detail) => OpenError::NewerVersion { directory, detail },
        OpenTablesError::Tables(error) => failed(dir, error),
    }
}

fn failed(dir: &Path, error: TablesError) -> OpenError {
    OpenError::Tables {
        directory: dir.join("tables"),
        source: Arc::new(error),
    }
}

#[cfg(test)]
mod tests {
    use flotilla_types::Term;

    use super::*;

    const fn id(index: u64) -> LogId {
        LogId::new(Term::new(1), LogIndex::new(index))
    }

    fn piece(first: u64, last: u64) -> Piece {
        Piece {
            first: LogIndex::new(first),
            last: LogIndex::new(last),
            bytes: 1,
            family: EntryFamily::Segments,
            closed: true,
        }
    }

    /// The first missing entry of a log with these pieces, purge point, end of the released entries, and range in
    /// the journal.
    fn missing(
        pieces: &[(u64, u64)],
        last_purged: Option<u64>,
        sealed: Option<u64>,
        range: Option<(u64, u64)>,
    ) -> Option<u64> {
        let known = RecoveredGroup {
            last_purged: last_purged.map(id),
            sealed: sealed.map(id),
            range: range.map(|(first, last)| (id(first), id(last))),
            ..RecoveredGroup::default()
        };
        let pieces: Vec<_> = pieces
            .iter()
            .copied()
            .map(|(first, last)| piece(first, last))
            .collect();
        first_missing(&known, &pieces).map(LogIndex::get)
    }

    #[test]
    fn complete_logs_miss_nothing() {
        assert_eq!(missing(&[], None, None, None), None);
        assert_eq!(missing(&[], None, None, Some((0, 5))), None);
        assert_eq!(missing(&[], Some(40), None, Some((41, 50))), None);
        assert_eq!(missing(&[], Some(40), Some(20), None), None);
        assert_eq!(missing(&[(0, 0), (1, 7)], None, Some(7), None), None);
        assert_eq!(missing(&[(1, 7)], None, None, Some((1, 9))), None);
        assert_eq!(missing(&[(1, 7)], None, Some(7), Some((8, 9))), None);
        assert_eq!(
            missing(&[(1, 7), (8, 30)], Some(5), Some(30), Some((31, 31))),
            None
        );
    }

    #[test]
    fn first_missing_entry_is_reported() {
        assert_eq!(missing(&[(2, 7)], None, Some(7), None), Some(1));
        assert_eq!(missing(&[], None, None, Some((3, 5))), Some(1));
        assert_eq!(missing(&[(9, 20)], Some(7), Some(20), None), Some(8));
        assert_eq!(missing(&[(1, 7), (9, 20)], None, Some(20), None), Some(8));
        assert_eq!(missing(&[(1, 7)], None, Some(9), Some((10, 12))), Some(8));
        assert_eq!(missing(&[(1, 7)], None, Some(7), Some((9, 12))), Some(8));
        assert_eq!(missing(&[], None, Some(4), None), Some(1));
    }

    #[test]
    fn a_journal_that_ends_before_a_segment_has_lost_its_end() {
        assert_eq!(missing(&[(1, 7)], None, None, Some((1, 5))), Some(6));
        assert_eq!(missing(&[(1, 7)], None, None, None), Some(0));
    }
}
