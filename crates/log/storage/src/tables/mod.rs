//! The tables: all durable data outside the journal, behind one trait.
//!
//! There are two implementations. [`RocksTables`] is used in production. [`MemoryTables`](crate::MemoryTables)
//! replaces it in simulations: at a crash it loses exactly the data that RocksDB may lose. The same conformance
//! tests run on both.
//!
//! This module depends neither on Raft, nor on the journal, nor on the rules for sealing.

mod blob_files;
mod block_format;
pub(crate) mod keys;
pub(crate) mod memory;
mod options;
pub(crate) mod rocks;
mod rocks_damage;
mod rocks_files;
mod rocks_segment;
pub(crate) mod run_list;
pub(crate) mod segment_reader;
pub(crate) mod values;

pub(crate) use options::LEFTOVERS_MEMTABLE_BYTES;

use std::io;
use std::ops::{ControlFlow, Range};
use std::path::Path;
use std::sync::Arc;

use flotilla_types::{LogIndex, RaftGroupId};

use crate::config::StorageConfig;
use crate::error::StorageError;
use crate::tables::keys::{EntryKey, SegmentId};
use crate::tables::segment_reader::SegmentReader;

/// Opens the tables of a data directory, and recovers existing ones.
pub(crate) trait OpenTables: Send + Sync {
    fn open(&self, dir: &Path, config: &StorageConfig) -> Result<Arc<dyn Tables>, OpenTablesError>;
}

/// The families for log entries outside the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum EntryFamily {
    /// A file for each run. Written up to format level 3.
    Segments,
    /// Small runs in blob files. Written up to format level 3.
    Leftovers,
    Shared(SegmentId),
}

impl EntryFamily {
    /// The key as RocksDB has it.
    fn stored_key(self, key: EntryKey) -> Vec<u8> {
        match self {
            Self::Segments | Self::Leftovers => key.encode().to_vec(),
            Self::Shared(segment) => [&segment.encode()[..], &key.encode()].concat(),
        }
    }
}

/// The families for small rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RowFamily {
    Rows,
    System,
}

/// A change of a row. The changes of one call are applied atomically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Put(RowFamily, Vec<u8>, Vec<u8>),
    Delete(RowFamily, Vec<u8>),
    DeleteRange(RowFamily, Range<Vec<u8>>),
    /// Deletes leftovers of one group. Their space is freed by the next compaction of leftovers.
    DropLeftovers(RaftGroupId, Range<LogIndex>),
}

/// A request to read stored entries of one group.
#[derive(Clone, Debug)]
pub(crate) struct EntryScan {
    pub(crate) family: EntryFamily,
    pub(crate) group: RaftGroupId,
    pub(crate) range: Range<LogIndex>,
}

/// Whether a call returns before its changes are durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Durability {
    /// A power failure may undo the change, together with all later ones.
    Buffered,
    /// This change and all earlier ones are on disk.
    Synced,
}

/// An immutable sorted file of one group's entries `first` to `last`, both inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SegmentFile {
    pub(crate) first: EntryKey,
    pub(crate) last: LogIndex,
    pub(crate) bytes: u64,
}

/// A row: its key and its value.
pub type KeyValue = (Vec<u8>, Vec<u8>);

pub(crate) trait Tables: Send + Sync {
    /// All files of [`EntryFamily::Segments`], in key order.
    fn segments(&self) -> Result<Vec<SegmentFile>, TablesError>;

    /// Starts a segment. It becomes visible with [`SegmentWriter::ingest`].
    fn begin_segment(&self, first: EntryKey) -> Result<Box<dyn SegmentWriter + '_>, TablesError>;

    /// Deletes the files of the group's segments that end at or before `last`, durably.
    fn drop_segments(&self, group: RaftGroupId, last: LogIndex) -> Result<(), TablesError>;

    /// All shared segments, with the sizes of their files.
    fn shared_segments(&self) -> Result<Vec<(SegmentId, u64)>, TablesError>;

    fn begin_shared_segment(
        &self,
        id: SegmentId,
    ) -> Result<Box<dyn SegmentWriter + '_>, TablesError>;

    /// Deletes the file durably, if it exists.
    fn drop_shared_segment(&self, id: SegmentId) -> Result<(), TablesError>;

    /// Writes entries without a write-ahead log. A crash before [`Self::flush_leftovers`] loses them.
    fn write_leftovers(&self, entries: &[(EntryKey, Vec<u8>)]) -> Result<(), TablesError>;

    /// Makes all leftovers durable.
    fn flush_leftovers(&self) -> Result<(), TablesError>;

    /// Deletes the files in which all leftovers were deleted or written again. Rewrites only keys.
    fn compact_leftovers(&self) -> Result<(), TablesError>;

    /// The size of the files with leftovers, including deleted ones whose space is not freed.
    fn leftover_file_bytes(&self) -> Result<u64, TablesError>;

    /// The part of that size which a compaction reads: the keys, and the smallest values.
    fn leftover_key_bytes(&self) -> Result<u64, TablesError> {
        Ok(0)
    }

    /// Deletes the damaged segments that a start has set aside.
    fn drop_damaged_files(&self) -> Result<(), TablesError> {
        Ok(())
    }

    /// The numbers of the files with leftovers, oldest first.
    fn leftover_files(&self) -> Result<Vec<u64>, TablesError>;

    /// The keys in a file of leftovers, deleted or not, in order and with the sizes of their values.
    fn leftover_keys(&self, file: u64) -> Result<Vec<(EntryKey, u64)>, TablesError>;

    /// Passes the stored values of one group to `visit` in index order, until it returns `Break`.
    fn scan(&self, scan: &EntryScan, visit: &mut EntryVisitor<'_>) -> Result<(), TablesError>;

    /// The file of the run that ends with `last`, if it is at hand.
    fn open_segment(&self, _family: EntryFamily, _last: EntryKey) -> Option<Arc<SegmentReader>> {
        None
    }

    /// Applies changes in order and atomically. `Synced` also syncs earlier changes, even if `changes` is empty.
    fn write(&self, changes: &[Change], durability: Durability) -> Result<(), TablesError>;

    /// Writes the memtables to files, so that the write-ahead logs are deleted. A quiet node would keep them for months.
    fn flush(&self) -> Result<(), TablesError> {
        Ok(())
    }

    fn row(&self, family: RowFamily, key: &[u8]) -> Result<Option<Vec<u8>>, TablesError>;

    /// The first `count_max` rows of a range, in key order.
    fn rows(
        &self,
        family: RowFamily,
        range: Range<Vec<u8>>,
        count_max: usize,
    ) -> Result<Vec<KeyValue>, TablesError>;

    /// The row with the greatest key that is at most `key` and at least `floor`.
    fn last_row_at_or_before(
        &self,
        family: RowFamily,
        key: &[u8],
        floor: &[u8],
    ) -> Result<Option<KeyValue>, TablesError>;

    /// Makes everything durable and stops background work. Later calls may fail.
    fn close(&self) -> Result<(), TablesError>;
}

/// Receives a stored value and returns whether to continue.
pub(crate) type EntryVisitor<'a> = dyn FnMut(EntryKey, &[u8]) -> ControlFlow<()> + 'a;

/// A segment that is being written. If it is dropped without `ingest`, nothing remains.
pub(crate) trait SegmentWriter {
    /// Adds a stored value. Keys must increase.
    fn put(&mut self, key: EntryKey, value: &[u8]) -> Result<(), TablesError>;

    /// Makes the segment durable and visible in one step. Returns the size of its file.
    fn ingest(self: Box<Self>) -> Result<u64, TablesError>;
}

/// Why an operation on the tables failed. It is cheap to clone, because one failure can affect many callers.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum TablesError {
    #[error("the disk is full")]
    NoSpace(#[source] Cause),
    #[error("stored data is damaged")]
    Corrupt(#[source] Cause),
    #[error("a column family was not created completely, and cannot be used until the next start")]
    UnusableFamily(#[source] Cause),
    #[error("the tables are closed")]
    Closed,
    #[error("reading or writing the tables failed")]
    Failed(#[source] Cause),
}

impl TablesError {
    /// The error for an operation that was not started because the disk has too little space.
    pub(crate) fn no_space() -> Self {
        Self::NoSpace(Arc::new(io::Error::from(io::ErrorKind::StorageFull)))
    }
}

pub(crate) type Cause = Arc<dyn std::error::Error + Send + Sync>;

#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum OpenTablesError {
    #[error("the directory is in use")]
    InUse,
    #[error("column family {0:?} is of a newer version")]
    NewerFormat(String),
    #[error(transparent)]
    Tables(#[from] TablesError),
}

impl From<TablesError> for StorageError {
    fn from(error: TablesError) -> Self {
        match error {
            TablesError::Closed => Self::Closed,
            error => Self::Tables(Arc::new(error)),
        }
    }
}
