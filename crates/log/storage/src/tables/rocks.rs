//! The tables, implemented with RocksDB.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_types::{LogIndex, RaftGroupId};
use parking_lot::{MappedRwLockReadGuard, RwLock, RwLockReadGuard};
use rocksdb::{
    BottommostLevelCompaction, BoundColumnFamily, Cache, ColumnFamilyDescriptor, CompactOptions,
    DBRecoveryMode, Direction, IngestExternalFileOptions, IteratorMode, LiveFile, Options,
    ReadOptions, WriteBatch, WriteOptions,
};

use crate::config::StorageConfig;
use crate::directory_lock::lock_directory;
use crate::tables::keys::{self, EntryKey, Family, SegmentId};
use crate::tables::rocks_damage::{self, DB};
use crate::tables::rocks_files::SegmentPaths;
use crate::tables::rocks_segment::RocksSegment;
use crate::tables::segment_reader::SegmentReader;
use crate::tables::{
    Change, Durability, EntryFamily, EntryScan, EntryVisitor, KeyValue, OpenTables,
    OpenTablesError, RowFamily, SegmentFile, SegmentWriter, Tables, TablesError, blob_files,
    options,
};

/// Opens RocksDB in `tables/` of a data directory. Segments are written in `sealing/` before they are ingested.
pub(crate) struct RocksTablesFactory;

impl OpenTables for RocksTablesFactory {
    fn open(&self, dir: &Path, config: &StorageConfig) -> Result<Arc<dyn Tables>, OpenTablesError> {
        Ok(Arc::new(RocksTables::open(dir, config)?))
    }
}

/// Opens existing tables without changing a file. What opening a store writes is discarded.
pub(crate) struct ReadOnlyTablesFactory;

impl OpenTables for ReadOnlyTablesFactory {
    fn open(&self, dir: &Path, config: &StorageConfig) -> Result<Arc<dyn Tables>, OpenTablesError> {
        Ok(Arc::new(RocksTables::open_read_only(dir, config)?))
    }
}

pub(crate) struct RocksTables {
    /// `None` after the tables were closed. A call in progress keeps the database open.
    opened: RwLock<Option<Opened>>,
    segment_options: Options,
    segment_paths: SegmentPaths,
    sealing_dir: PathBuf,
    is_read_only: bool,
}

/// The fields are dropped in this order: the database closes its files before the directory is unlocked.
pub(crate) struct Opened {
    db: DB,
    _lock: File,
}

/// The open database, locked for one call.
pub(crate) type OpenedGuard<'a> = MappedRwLockReadGuard<'a, Opened>;

impl RocksTables {
    fn open(dir: &Path, config: &StorageConfig) -> Result<Self, OpenTablesError> {
        let lock = lock(dir)?;
        let sealing_dir = dir.join("sealing");
        empty_directory(&sealing_dir)?;
        let tables_dir = dir.join("tables");
        let database = options::database(config);
        rocks_damage::repair_file_list(&tables_dir);
        let shared = shared_families(&database, &tables_dir)?;
        let cache = options::block_cache(config);
        let families = || descriptors(&shared, &cache);
        let db = rocks_damage::open(&database, &tables_dir, families).map_err(failure)?;
        Ok(Self {
            opened: RwLock::new(Some(Opened { db, _lock: lock })),
            segment_options: options::family(Family::Segments, &cache),
            segment_paths: SegmentPaths::default(),
            sealing_dir,
            is_read_only: false,
        })
    }

    fn open_read_only(dir: &Path, config: &StorageConfig) -> Result<Self, OpenTablesError> {
        let lock = lock(dir)?;
        let tables_dir = dir.join("tables");
        let mut database = options::database(config);
        // An incomplete last write and a damaged segment cannot be removed here, so they are tolerated.
        database.set_paranoid_checks(false);
        database.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
        let cache = options::block_cache(config);
        let families = descriptors(&shared_families(&database, &tables_dir)?, &cache);
        let db = DB::open_cf_descriptors_read_only(&database, &tables_dir, families, false)
            .map_err(failure)?;
        Ok(Self {
            opened: RwLock::new(Some(Opened { db, _lock: lock })),
            segment_options: options::family(Family::Segments, &cache),
            segment_paths: SegmentPaths::default(),
            sealing_dir: dir.join("sealing"),
            is_read_only: true,
        })
    }

    fn opened(&self) -> Result<OpenedGuard<'_>, TablesError> {
        // The lock must be recursive, because a call may begin while this thread holds the guard of a segment.
        let guard = self.opened.read_recursive();
        RwLockReadGuard::try_map(guard, Option::as_ref).map_err(|_| TablesError::Closed)
    }
}

impl Opened {
    fn family(&self, family: Family) -> Arc<BoundColumnFamily<'_>> {
        self.db
            .cf_handle(family.name())
            .expect("all families were opened together")
    }

    fn leftovers_property(&self, name: &str) -> Result<u64, TablesError> {
        let value = self
            .db
            .property_int_value_cf(&self.family(Family::Leftovers), name);
        Ok(value.map_err(failure)?.unwrap_or(0))
    }

    fn entry_family(&self, family: EntryFamily) -> Result<Arc<BoundColumnFamily<'_>>, TablesError> {
        match family {
            EntryFamily::Segments => Ok(self.family(Family::Segments)),
            EntryFamily::Leftovers => Ok(self.family(Family::Leftovers)),
            EntryFamily::Shared(segment) => {
                let name = segment.family_name();
                let handle = self.db.cf_handle(&name);
                handle.ok_or_else(|| corrupt(format!("column family {name} is missing")))
            }
        }
    }

    pub(crate) fn ingest(&self, family: EntryFamily, path: &Path) -> Result<(), TablesError> {
        let mut ingest = IngestExternalFileOptions::default();
        ingest.set_move_files(true);
        // Entries never change, so snapshots need not be consistent. Without its own sequence number, a file never
        // has to be rewritten.
        ingest.set_snapshot_consistency(false);
        // Two segments with the same entry would be a bug. In this case the ingestion must fail.
        ingest.set_allow_global_seqno(false);
        ingest.set_allow_blocking_flush(false);
        let segments = &self.entry_family(family)?;
        self.db
            .ingest_external_file_cf_opts(segments, &ingest, vec![path])
            .map_err(failure)
    }

    fn add(&self, batch: &mut WriteBatch, change: &Change) {
        match change {
            Change::Put(family, key, value) => {
                batch.put_cf(&self.family(row_family(*family)), key, value);
            }
            Change::Delete(family, key) => batch.delete_cf(&self.family(row_family(*family)), key),
            Change::DeleteRange(family, range) => {
                if range.start < range.end {
                    let family = &self.family(row_family(*family));
                    batch.delete_range_cf(family, &range.start, &range.end);
                }
            }
            Change::DropLeftovers(group, range) => {
                let start = EntryKey::new(*group, range.start).encode();
                let end = EntryKey::new(*group, range.end).encode();
                batch.delete_range_cf(&self.family(Family::Leftovers), start, end);
            }
        }
    }

    fn segment(file: LiveFile) -> Result<SegmentFile, TablesError> {
        let first = file.start_key.as_deref().and_then(EntryKey::decode);
        let last = file.end_key.as_deref().and_then(EntryKey::decode);
        match (first, last) {
            (Some(first), Some(last)) if first.group == last.group => Ok(SegmentFile {
                first,
                last: last.index,
                bytes: file.size as u64,
            }),
            _ => Err(corrupt(format!(
                "file {} does not hold entries of exactly one group",
                file.name
            ))),
        }
    }
}

impl Tables for RocksTables {
    fn segments(&self) -> Result<Vec<SegmentFile>, TablesError> {
        let mut files = self.opened()?.db.live_files().map_err(failure)?;
        files.retain(|file| file.column_family_name == Family::Segments.name());
        let mut segments = files
            .into_iter()
            .map(Opened::segment)
            .collect::<Result<Vec<_>, TablesError>>()?;
        segments.sort_unstable_by_key(|segment| segment.first);
        Ok(segments)
    }

    fn begin_segment(&self, first: EntryKey) -> Result<Box<dyn SegmentWriter + '_>, TablesError> {
        let name = format!("{}-{}.sst", first.group, first.index);
        let path = self.sealing_dir.join(name);
        let opened = self.opened()?;
        Ok(Box::new(RocksSegment::create(
            opened,
            &self.segment_options,
            path,
            EntryFamily::Segments,
        )?))
    }

    fn drop_segments(&self, group: RaftGroupId, last: LogIndex) -> Result<(), TablesError> {
        if self.is_read_only {
            return Ok(());
        }
        let from = EntryKey::new(group, LogIndex::new(0)).encode();
        let to = EntryKey::new(group, last).encode();
        let opened = self.opened()?;
        let segments = &opened.family(Family::Segments);
        let dropped = opened.db.delete_file_in_range_cf(segments, from, to);
        self.segment_paths.forget(group, last);
        dropped.map_err(failure)
    }

    fn shared_segments(&self) -> Result<Vec<(SegmentId, u64)>, TablesError> {
        let mut files = self.opened()?.db.live_files().map_err(failure)?;
        files.retain(|file| keys::is_shared_family(&file.column_family_name));
        let segment = |file: LiveFile| match file.start_key.as_deref().and_then(SegmentId::of_key) {
            Some(id) => Ok((id, file.size as u64)),
            None => Err(corrupt(format!(
                "file {} is not a shared segment",
                file.name
            ))),
        };
        files.into_iter().map(segment).collect()
    }

    fn begin_shared_segment(
        &self,
        id: SegmentId,
    ) -> Result<Box<dyn SegmentWriter + '_>, TablesError> {
        let opened = self.opened()?;
        let options = &self.segment_options;
        let family = id.family_name();
        if opened.db.cf_handle(&family).is_none() {
            opened
                .db
                .create_cf(family, options)
                .map_err(|error| match error.kind() {
                    // It exists, but the attempt that created it has failed afterwards, and returned no handle.
                    rocksdb::ErrorKind::InvalidArgument => {
                        TablesError::UnusableFamily(Arc::new(error))
                    }
                    _ => failure(error),
                })?;
        }
        let path = self.sealing_dir.join(format!("{}.sst", id.number()));
        let segment = RocksSegment::create(opened, options, path, EntryFamily::Shared(id))?;
        Ok(Box::new(segment))
    }

    fn drop_shared_segment(&self, id: SegmentId) -> Result<(), TablesError> {
        if self.is_read_only {
            return Ok(());
        }
        let opened = self.opened()?;
        let Some(family) = opened.db.cf_handle(&id.family_name()) else {
            return Ok(());
        };
        let Range { start, end } = id.keys();
        let dropped = opened.db.delete_file_in_range_cf(&family, start, end);
        self.segment_paths.forget_shared(id);
        dropped.map_err(failure)
    }

    fn write_leftovers(&self, entries: &[(EntryKey, Vec<u8>)]) -> Result<(), TablesError> {
        let opened = self.opened()?;
        let leftovers = &opened.family(Family::Leftovers);
        let mut batch = WriteBatch::default();
        for (key, value) in entries {
            batch.put_cf(leftovers, key.encode(), value);
        }
        let mut unlogged = WriteOptions::default();
        unlogged.disable_wal(true);
        opened.db.write_opt(batch, &unlogged).map_err(failure)
    }

    fn flush_leftovers(&self) -> Result<(), TablesError> {
        let opened = self.opened()?;
        opened
            .db
            .flush_cf(&opened.family(Family::Leftovers))
            .map_err(failure)
    }

    fn compact_leftovers(&self) -> Result<(), TablesError> {
        self.flush_leftovers()?;
        let opened = self.opened()?;
        // The binding discards the result of a compaction.
        let error_count = || {
            opened
                .db
                .property_int_value("rocksdb.background-errors")
                .map_err(failure)
        };
        let before = error_count()?;
        // Otherwise a file that has only deletions would be moved to the last level, and stay there.
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        opened.db.compact_range_cf_opt(
            &opened.family(Family::Leftovers),
            None::<&[u8]>,
            None::<&[u8]>,
            &options,
        );
        if error_count()? > before {
            let error = io::Error::other("a compaction has failed; see tables/LOG");
            return Err(TablesError::Failed(Arc::new(error)));
        }
        Ok(())
    }

    fn leftover_file_bytes(&self) -> Result<u64, TablesError> {
        let blob_bytes = self
            .opened()?
            .leftovers_property("rocksdb.live-blob-file-size")?;
        Ok(blob_bytes + self.leftover_key_bytes()?)
    }

    fn leftover_key_bytes(&self) -> Result<u64, TablesError> {
        self.opened()?
            .leftovers_property("rocksdb.live-sst-files-size")
    }

    fn drop_damaged_files(&self) -> Result<(), TablesError> {
        match fs::remove_dir_all(rocks_damage::damaged_directory(&self.opened()?.db)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(TablesError::Failed(Arc::new(error)))
            }
            _ => Ok(()),
        }
    }

    fn leftover_files(&self) -> Result<Vec<u64>, TablesError> {
        blob_files::list(self.opened()?.db.path())
            .map_err(|error| TablesError::Failed(Arc::new(error)))
    }

    fn leftover_keys(&self, file: u64) -> Result<Vec<(EntryKey, u64)>, TablesError> {
        blob_files::keys(self.opened()?.db.path(), file)
            .map_err(|error| TablesError::Failed(Arc::new(error)))
    }

    fn scan(&self, scan: &EntryScan, visit: &mut EntryVisitor<'_>) -> Result<(), TablesError> {
        let opened = self.opened()?;
        let family = &opened.entry_family(scan.family)?;
        let key_of = |index| scan.family.stored_key(EntryKey::new(scan.group, index));
        let start = key_of(scan.range.start);
        let mut options = bounded(&start, &key_of(scan.range.end));
        // Bulk reads would displace the indexes in the cache. The data is in the page cache anyway.
        options.fill_cache(false);
        // No `readahead_size`: RocksDB would copy each block through a buffer, and read more than is needed.
        let mut entries = opened.db.raw_iterator_cf_opt(family, options);
        entries.seek(start);
        while let Some((key, value)) = entries.item() {
            let key = EntryKey::of_key(key)
                .ok_or_else(|| corrupt("a key is not a valid entry key".to_owned()))?;
            // The next block may belong to another group, and so would its damage.
            if visit(key, value).is_break() || key.index.next() >= scan.range.end {
                return Ok(());
            }
            entries.next();
        }
        entries.status().map_err(failure)
    }

    fn open_segment(&self, family: EntryFamily, last: EntryKey) -> Option<Arc<SegmentReader>> {
        self.segment_paths
            .open(&self.opened().ok()?.db, family, last)
    }

    fn write(&self, changes: &[Change], durability: Durability) -> Result<(), TablesError> {
        if self.is_read_only {
            return Ok(());
        }
        let opened = self.opened()?;
        if changes.is_empty() {
            return match durability {
                Durability::Buffered => Ok(()),
                Durability::Synced => opened.db.flush_wal(true).map_err(failure),
            };
        }
        let mut batch = WriteBatch::default();
        for change in changes {
            opened.add(&mut batch, change);
        }
        let mut options = WriteOptions::default();
        options.set_sync(durability == Durability::Synced);
        opened.db.write_opt(batch, &options).map_err(failure)
    }

    fn flush(&self) -> Result<(), TablesError> {
        let opened = self.opened()?;
        for family in Family::ALL {
            opened
                .db
                .flush_cf(&opened.family(family))
                .map_err(failure)?;
        }
        Ok(())
    }

    fn row(&self, family: RowFamily, key: &[u8]) -> Result<Option<Vec<u8>>, TablesError> {
        let opened = self.opened()?;
        opened
            .db
            .get_cf(&opened.family(row_family(family)), key)
            .map_err(failure)
    }

    fn rows(
        &self,
        family: RowFamily,
        range: Range<Vec<u8>>,
        count_max: usize,
    ) -> Result<Vec<KeyValue>, TablesError> {
        if range.start >= range.end {
            return Ok(Vec::new());
        }
        let options = bounded(&range.start, &range.end);
        let mode = IteratorMode::From(&range.start, Direction::Forward);
        let opened = self.opened()?;
        opened
            .db
            .iterator_cf_opt(&opened.family(row_family(family)), options, mode)
            .take(count_max)
            .map(|row| {
                row.map(|(key, value)| (key.into_vec(), value.into_vec()))
                    .map_err(failure)
            })
            .collect()
    }

    fn last_row_at_or_before(
        &self,
        family: RowFamily,
        key: &[u8],
        floor: &[u8],
    ) -> Result<Option<KeyValue>, TablesError> {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(floor);
        let opened = self.opened()?;
        let mut rows = opened
            .db
            .raw_iterator_cf_opt(&opened.family(row_family(family)), options);
        rows.seek_for_prev(key);
        let found = rows
            .item()
            .map(|(key, value)| (key.to_vec(), value.to_vec()));
        rows.status().map_err(failure)?;
        Ok(found)
    }

    fn close(&self) -> Result<(), TablesError> {
        // Waits for calls in progress.
        let Some(opened) = self.opened.write().take() else {
            return Ok(());
        };
        if self.is_read_only {
            return Ok(());
        }
        let synced = opened.db.flush_wal(true).map_err(failure);
        opened.db.cancel_all_background_work(true);
        synced
    }
}

const fn row_family(family: RowFamily) -> Family {
    match family {
        RowFamily::Rows => Family::Rows,
        RowFamily::System => Family::System,
    }
}

fn bounded(start: &[u8], end: &[u8]) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_iterate_lower_bound(start);
    options.set_iterate_upper_bound(end);
    options.set_total_order_seek(true);
    options
}

fn lock(dir: &Path) -> Result<File, OpenTablesError> {
    let locked = lock_directory(dir).map_err(|error| TablesError::Failed(Arc::new(error)))?;
    locked.ok_or(OpenTablesError::InUse)
}

/// Deletes segments that were being written during a crash. Their entries are still in the journal.
fn empty_directory(dir: &Path) -> Result<(), OpenTablesError> {
    let emptied = fs::create_dir_all(dir)
        .and_then(|()| fs::read_dir(dir)?.try_for_each(|entry| fs::remove_file(entry?.path())));
    emptied.map_err(|error| TablesError::Failed(Arc::new(error)).into())
}

/// The names of the existing families of shared segments. A family that this release does not know is an error.
fn shared_families(options: &Options, dir: &Path) -> Result<Vec<String>, OpenTablesError> {
    if !dir.join("CURRENT").exists() {
        return Ok(Vec::new());
    }
    let mut names = DB::list_cf(options, dir).map_err(failure)?;
    names
        .retain(|name| name != "default" && Family::ALL.iter().all(|family| family.name() != name));
    match names.iter().find(|name| !keys::is_shared_family(name)) {
        Some(unknown) => Err(OpenTablesError::NewerFormat(unknown.clone())),
        None => Ok(names),
    }
}

fn descriptors(shared: &[String], cache: &Cache) -> Vec<ColumnFamilyDescriptor> {
    let fixed = Family::ALL.map(|family| (family.name(), family));
    let shared = shared.iter().map(|name| (name.as_str(), Family::Segments));
    let describe = |(name, like)| ColumnFamilyDescriptor::new(name, options::family(like, cache));
    fixed.into_iter().chain(shared).map(describe).collect()
}

/// Classifies the errors of RocksDB by the required reaction. The binding reports them only as text.
pub(crate) fn failure(error: rocksdb::Error) -> TablesError {
    let full = error.as_ref().contains("No space left on device");
    match error.kind() {
        rocksdb::ErrorKind::Corruption => TablesError::Corrupt(Arc::new(error)),
        _ if full => TablesError::NoSpace(Arc::new(error)),
        _ => TablesError::Failed(Arc::new(error)),
    }
}

fn corrupt(what: String) -> TablesError {
    TablesError::Corrupt(Arc::new(io::Error::other(what)))
}
