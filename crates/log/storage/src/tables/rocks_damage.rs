//! Opens a database with a damaged or missing segment, or after a power failure during a write.
//!
//! RocksDB checks its files when it opens, and refuses the whole database because of one file. A segment affects
//! only some groups, so it is abandoned here. They then lack entries, which is detected and reported, and the
//! other groups continue. Any other file affects all groups and is never abandoned.
//!
//! To read the list of files, the database is opened once without its strict checks. These checks also protect its
//! write-ahead log, which is therefore checked here first.
//!
//! After a power failure, a file may already have its new size, but lack the last pages of the write in progress.
//! RocksDB accepts a file that ends early, but treats this case as damage. The write was not synced, so nothing
//! depends on it. It is cut off in the write-ahead log and in the manifest, which lists the files and is written in
//! the same way.

use std::fs::{self, OpenOptions};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use rocksdb::{ColumnFamilyDescriptor, DBWithThreadMode, MultiThreaded, Options};

use crate::tables::keys::{self, Family};

/// In this mode, column families can be created while the database is in use.
pub(super) type DB = DBWithThreadMode<MultiThreaded>;

/// A write-ahead log consists of blocks. No record extends into the next block.
const BLOCK_BYTES: usize = 32 << 10;
const RECORD_HEADER_BYTES: usize = 7;
/// The types of the first and middle parts of a batch. Further parts follow them.
const FIRST: u8 = 2;
const MIDDLE: u8 = 3;
/// The smallest unit that a file system writes.
const PAGE_BYTES: usize = 4 << 10;
/// The directory beside the database that keeps abandoned segments.
const DAMAGED: &str = "damaged";
/// Maximum number of files that are abandoned at one start. If there are more, the cause is not a damaged file.
const GIVEN_UP_MAX: usize = 64;

/// Opens the database. Abandons segments that prevent it from opening.
pub(crate) fn open(
    options: &Options,
    dir: &Path,
    families: impl Fn() -> Vec<ColumnFamilyDescriptor>,
) -> Result<DB, rocksdb::Error> {
    set_returned_aside(dir);
    let mut lenient = options.clone();
    lenient.set_paranoid_checks(false);
    for _ in 0..GIVEN_UP_MAX {
        let error = match DB::open_cf_descriptors(options, dir, families()) {
            Ok(db) => return Ok(db),
            Err(error) => error,
        };
        if !is_damage(&error) {
            return Err(error);
        }
        if drop_torn_write(dir) {
            continue;
        }
        let damaged = table_file_in(error.as_ref());
        let Some(name) = damaged.filter(|_| logs_are_sound(dir)) else {
            return Err(error);
        };
        let db = DB::open_cf_descriptors(&lenient, dir, families())?;
        if !give_up(&db, name, &error)? {
            return Err(error);
        }
        db.cancel_all_background_work(true);
    }
    DB::open_cf_descriptors(options, dir, families())
}

/// Removes the file if it is a segment. Returns false if it is not, or if there is no such file.
fn give_up(db: &DB, name: &str, reason: &rocksdb::Error) -> Result<bool, rocksdb::Error> {
    let files = db.live_files()?;
    let file = files.into_iter().find(|file| {
        let family = &file.column_family_name;
        (family == Family::Segments.name() || keys::is_shared_family(family))
            && file.name.trim_start_matches('/') == name
    });
    let Some(file) = file else {
        return Ok(false);
    };
    let (Some(first), Some(last)) = (file.start_key, file.end_key) else {
        return Ok(false);
    };
    let Some(segments) = db.cf_handle(&file.column_family_name) else {
        return Ok(false);
    };
    tracing::error!(file = name, %reason, "removed a damaged segment; its replicas must be rebuilt");
    set_aside(db, name);
    // The keys of this segment overlap with no other segment.
    db.delete_file_in_range_cf(&segments, first, last)?;
    Ok(true)
}

/// Most entries in the file may be intact, and there may be no other replica of them.
fn set_aside(db: &DB, name: &str) {
    let directory = damaged_directory(db);
    let path = directory.join(name);
    match fs::create_dir_all(directory).and_then(|()| fs::hard_link(db.path().join(name), &path)) {
        Ok(()) => {
            tracing::info!(path = %path.display(), "the damaged segment is kept until its replicas are rebuilt")
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            // The name shows later that a file was put back.
            let _ = fs::write(path, []);
        }
        Err(error) => tracing::warn!(file = name, %error, "cannot keep the damaged segment"),
    }
}

/// RocksDB would delete an abandoned segment that an operator has put back, which may be its last copy.
fn set_returned_aside(dir: &Path) {
    let abandoned = fs::read_dir(dir.with_file_name(DAMAGED))
        .into_iter()
        .flatten()
        .flatten();
    for file in abandoned {
        let (returned, path) = (dir.join(file.file_name()), file.path());
        // A link, because the whole database may have been put back.
        if returned.exists()
            && fs::remove_file(&path).is_ok()
            && fs::hard_link(returned, &path).is_ok()
        {
            tracing::warn!(path = %path.display(), "a segment that was removed as damaged has been put back: it is kept, but not used");
        }
    }
}

pub(super) fn damaged_directory(db: &DB) -> PathBuf {
    db.path().with_file_name(DAMAGED)
}

/// Whether the file has changed or is missing. Other errors may be temporary: too many open files, a failing disk.
fn is_damage(error: &rocksdb::Error) -> bool {
    let is_readable = !error.as_ref().contains("IO error");
    let is_gone = error.as_ref().contains("No such file");
    error.kind() == rocksdb::ErrorKind::Corruption && (is_readable || is_gone)
}

/// The name of the table file in an error message.
fn table_file_in(message: &str) -> Option<&str> {
    let end = message.find(".sst")?;
    let digits = message[..end].bytes().rev();
    let count = digits.take_while(u8::is_ascii_digit).count();
    (count > 0).then(|| &message[end - count..end + ".sst".len()])
}

/// Cuts off the last change of the list of files if a power failure interrupted it.
pub(crate) fn repair_file_list(dir: &Path) {
    let current = fs::read_to_string(dir.join("CURRENT")).unwrap_or_default();
    let path = dir.join(current.trim_end());
    // RocksDB reports an error if the file cannot be read.
    if let Ok(list) = fs::read(&path)
        && let LogEnd::Torn { at } = end_of_log(&list)
    {
        cut_off(&path, at);
    }
}

/// Cuts off the last write if a power failure interrupted it. Returns false if it was complete, or if it cannot be
/// cut off.
fn drop_torn_write(dir: &Path) -> bool {
    let logs = logs(dir).unwrap_or_default();
    // A new log is created before the previous one is synced.
    let last = logs.into_iter().rev().find_map(|path| {
        let log = fs::read(&path).ok()?;
        let is_used = log.iter().any(|byte| *byte != 0);
        is_used.then(|| (path, end_of_log(&log)))
    });
    match last {
        Some((path, LogEnd::Torn { at })) => cut_off(&path, at),
        _ => false,
    }
}

/// Cuts off the file at this position. Returns whether this succeeded.
fn cut_off(path: &Path, at: usize) -> bool {
    let cut = || -> io::Result<()> {
        let file = OpenOptions::new().write(true).open(path)?;
        file.set_len(at as u64)?;
        file.sync_all()
    };
    let (done, path) = (cut(), path.display());
    match &done {
        Ok(()) => {
            tracing::warn!(%path, at, "removed an incomplete last write after a power failure")
        }
        Err(error) => {
            tracing::error!(%path, %error, "cannot remove an incomplete last write")
        }
    }
    done.is_ok()
}

/// The write-ahead logs, the newest last.
fn logs(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(dir)?.filter_map(|entry| entry.ok().map(|entry| entry.path()));
    let mut logs: Vec<PathBuf> = paths
        .filter(|path| path.extension().is_some_and(|end| end == "log"))
        .collect();
    logs.sort();
    Ok(logs)
}

/// Whether all records of the write-ahead logs are valid, except possibly the last one.
fn logs_are_sound(dir: &Path) -> bool {
    let Ok(logs) = logs(dir) else {
        return false;
    };
    let last = logs.len().saturating_sub(1);
    let mut numbered = logs.iter().enumerate();
    numbered.all(|(number, path)| {
        fs::read(path).is_ok_and(|log| match end_of_log(&log) {
            LogEnd::Whole => true,
            LogEnd::CutShort => number == last,
            LogEnd::Torn { .. } | LogEnd::Damaged => false,
        })
    })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LogEnd {
    Whole,
    /// The last record extends beyond the end of the file.
    CutShort,
    /// The last pages of the file are missing. They begin within the record at this position.
    Torn {
        at: usize,
    },
    Damaged,
}

/// Determines how a write-ahead log ends. Format of its records: crc u32 · length u16 · type u8 · payload.
fn end_of_log(log: &[u8]) -> LogEnd {
    let mut is_within_batch = false;
    for (number, block) in log.chunks(BLOCK_BYTES).enumerate() {
        let mut rest = block;
        // A rest that is too short for a header is padding.
        while let Some((header, after)) = rest.split_first_chunk::<RECORD_HEADER_BYTES>() {
            let [c0, c1, c2, c3, l0, l1, kind] = *header;
            let length = usize::from(u16::from_le_bytes([l0, l1]));
            let at = number * BLOCK_BYTES + block.len() - rest.len();
            let unsound = || {
                if is_torn(log, at..at + RECORD_HEADER_BYTES + length) {
                    LogEnd::Torn { at }
                } else {
                    LogEnd::Damaged
                }
            };
            if kind == 0 && length == 0 {
                return match log[at..].iter().all(|byte| *byte == 0) {
                    // All existing pages of the record contain earlier parts of it.
                    true if is_within_batch => LogEnd::Torn { at },
                    true => LogEnd::Whole,
                    false => unsound(),
                };
            }
            // Whole, first, middle and last part of a batch. No other types are used.
            if !(1..=4).contains(&kind) {
                return unsound();
            }
            let Some((payload, next)) = after.split_at_checked(length) else {
                let is_last = block.len() < BLOCK_BYTES;
                return if is_last {
                    LogEnd::CutShort
                } else {
                    LogEnd::Damaged
                };
            };
            let crc = crc32c::crc32c_append(crc32c::crc32c(&[kind]), payload);
            if u32::from_le_bytes([c0, c1, c2, c3]) != masked(crc) {
                return unsound();
            }
            is_within_batch = matches!(kind, FIRST | MIDDLE);
            rest = next;
        }
    }
    LogEnd::Whole
}

/// Whether the log contains only zeros from a page within this record on.
fn is_torn(log: &[u8], record: Range<usize>) -> bool {
    let last = log.iter().rposition(|byte| *byte != 0);
    let end = last.map_or(0, |last| last + 1).next_multiple_of(PAGE_BYTES);
    record.start < end && end < record.end.min(log.len())
}

/// The encoding of a checksum in RocksDB.
const fn masked(crc: u32) -> u32 {
    crc.rotate_right(15).wrapping_add(0xa282_ead8)
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;
    use crate::config::StorageConfig;
    use crate::tables::options;

    fn record(kind: u8, payload: &[u8]) -> Vec<u8> {
        let crc = crc32c::crc32c_append(crc32c::crc32c(&[kind]), payload);
        let mut record = masked(crc).to_le_bytes().to_vec();
        record.extend_from_slice(&(payload.len() as u16).to_le_bytes());
        record.push(kind);
        record.extend_from_slice(payload);
        record
    }

    #[test]
    fn write_ahead_log_is_classified_as_whole_truncated_or_damaged() {
        let log = [record(1, b"one"), record(2, b"two"), record(4, b"three")].concat();
        assert_eq!(end_of_log(&log), LogEnd::Whole);
        assert_eq!(end_of_log(&[]), LogEnd::Whole);
        for bytes in 1..12 {
            // Less than a header is taken for padding, which RocksDB does as well.
            let end = end_of_log(&log[..log.len() - bytes]);
            let expected = if bytes < 6 {
                LogEnd::CutShort
            } else {
                LogEnd::Whole
            };
            assert_eq!(end, expected, "{bytes} bytes are missing");
        }
        for position in 0..log.len() {
            let mut damaged = log.clone();
            damaged[position] ^= 0x10;
            assert_ne!(end_of_log(&damaged), LogEnd::Whole, "byte {position}");
        }
        let unused = [log.clone(), vec![0; 100]].concat();
        assert_eq!(end_of_log(&unused), LogEnd::Whole);
        let begun = [log, vec![0; 50], vec![1]].concat();
        assert_eq!(end_of_log(&begun), LogEnd::Damaged);
    }

    fn copy_files(from: &Path, to: &Path) {
        for entry in fs::read_dir(from).unwrap() {
            let entry = entry.unwrap();
            fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
        }
    }

    /// The directory after a crash: its files are unchanged, except that the newest log contains only zeros from
    /// `end` on.
    fn crashed_copy(dir: &Path, end: usize) -> TempDir {
        let copy = TempDir::new().unwrap();
        copy_files(dir, copy.path());
        let log = logs(copy.path()).unwrap().pop().unwrap();
        let mut bytes = fs::read(&log).unwrap();
        bytes[end..].fill(0);
        fs::write(log, bytes).unwrap();
        copy
    }

    #[test]
    fn database_opens_after_a_torn_write() {
        let dir = TempDir::new().unwrap();
        let options = options::database(&StorageConfig::new(dir.path()));
        let db = open(&options, dir.path(), Vec::new).unwrap();
        db.put(b"synced", [1; 10_000]).unwrap();
        db.flush_wal(true).unwrap();
        db.put(b"under way", [2; 50_000]).unwrap();
        let mut refused_count = 0;
        for end in (12 << 10..60_000).step_by(PAGE_BYTES) {
            let copy = crashed_copy(dir.path(), end);
            let refused = DB::open_cf_descriptors(&options, copy.path(), Vec::new());
            refused_count += usize::from(refused.is_err_and(|error| is_damage(&error)));

            let copy = crashed_copy(dir.path(), end);
            let db = open(&options, copy.path(), Vec::new).unwrap();
            assert_eq!(db.get(b"synced").unwrap().unwrap(), [1; 10_000]);
            assert_eq!(db.get(b"under way").unwrap(), None);
        }
        assert_eq!(refused_count, 12, "RocksDB itself takes none of them");

        let copy = crashed_copy(dir.path(), 60_000);
        let log = logs(copy.path()).unwrap().pop().unwrap();
        let mut bytes = fs::read(&log).unwrap();
        bytes[5_000] ^= 1;
        fs::write(log, bytes).unwrap();
        assert!(open(&options, copy.path(), Vec::new).is_err());
    }

    /// The list of files, and its length.
    fn file_list(dir: &Path) -> (PathBuf, usize) {
        let current = fs::read_to_string(dir.join("CURRENT")).unwrap();
        let path = dir.join(current.trim_end());
        let bytes = fs::metadata(&path).unwrap().len();
        (path, bytes as usize)
    }

    #[test]
    fn database_opens_after_a_torn_change_of_the_file_list() {
        let dir = TempDir::new().unwrap();
        let mut options = options::database(&StorageConfig::new(dir.path()));
        options.set_disable_auto_compactions(true);
        let db = open(&options, dir.path(), Vec::new).unwrap();
        let mut tried = 0;
        while tried < 3 {
            let (_, before) = file_list(dir.path());
            db.put(b"key", [1; 100]).unwrap();
            db.flush().unwrap();
            let (_, after) = file_list(dir.path());
            let border = after / PAGE_BYTES * PAGE_BYTES;
            // At least a part of the change must exist on both sides, and the remaining part must be longer than
            // its header.
            if border < before + RECORD_HEADER_BYTES || border == after {
                continue;
            }
            tried += 1;
            let copy = TempDir::new().unwrap();
            copy_files(dir.path(), copy.path());
            let (list, _) = file_list(copy.path());
            let mut bytes = fs::read(&list).unwrap();
            bytes[border..].fill(0);
            fs::write(list, bytes).unwrap();
            let refused = DB::open_cf_descriptors(&options, copy.path(), Vec::new());
            assert!(refused.is_err_and(|error| is_damage(&error)));
            repair_file_list(copy.path());
            open(&options, copy.path(), Vec::new).unwrap();
        }
    }

    #[test]
    fn table_file_is_found_in_an_error_message() {
        let message = "Corruption: block checksum mismatch in /data/tables/000009.sst offset 4";
        assert_eq!(table_file_in(message), Some("000009.sst"));
        assert_eq!(table_file_in("IO error: no space"), None);
        assert_eq!(table_file_in("what.sst"), None);
    }
}
