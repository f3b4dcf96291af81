//! Converts between offsets and log indexes. No other module does this.
//!
//! Offsets bound half-open ranges and count records. Log indexes identify entries, are inclusive, and also count
//! blank entries and membership changes. A read starts at the entry from the sparse index and scans forward. A
//! consumer that continues to read keeps a [`Cursor`] and needs no lookup.

pub(crate) mod archived;
mod compacted;
pub(crate) mod damaged;
mod lent;
mod scan;
mod walk;

use std::io;

use bytes::Bytes;
use flotilla_batch::{Record, RecordBatch};
use flotilla_compute::Share;
use flotilla_state::partition::PartitionState;
use flotilla_storage::{GroupLog, LogEntry, StorageError};
use flotilla_types::{LogIndex, Offset, Timestamp, debug_invariant, invariant};

pub(crate) use self::archived::{log_start, read};
pub(crate) use self::compacted::batches_at;
use self::compacted::first_kept;
pub use self::lent::LentBatches;
pub(crate) use self::lent::lend;
use self::scan::Scan;
pub(crate) use self::scan::batch_of;
use self::walk::Walk;
use crate::archive::{CopyError, DamagedRecords};
use crate::blocking::blocking;
use crate::machine::{IndexBound, OldestKept, PartitionCell, Published};
use crate::rows::{IndexRow, all_offset_index_keys, offset_index_key};

/// Minimum and maximum bytes of entries that are read from storage at a time.
const READ_BYTES_MIN: usize = 64 << 10;
const READ_BYTES_MAX: usize = 4 << 20;

/// The position where a read continues: the batch that starts at `offset` is at `index` or after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cursor {
    offset: Offset,
    index: LogIndex,
}

impl Cursor {
    pub const fn offset(self) -> Offset {
        self.offset
    }
}

/// Stored batches, in order. Compaction and aborted transactions leave gaps between them.
#[derive(Clone, Debug)]
pub struct Batches {
    /// The first batch contains the requested offset, and may start below it. If compaction has removed that record, it has
    /// the next one that is left.
    pub batches: Vec<Bytes>,
    /// The offset after the last record of the batches, or after the gap that follows them.
    pub next_offset: Offset,
    /// There may be gaps, between the batches and in them.
    pub has_gaps: bool,
    pub cursor: Option<Cursor>,
}

/// Why a read failed.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error(
        "offset {offset} is out of range: the log contains the offsets from {log_start} up to, but not including, \
         {high_watermark}"
    )]
    OutOfRange {
        offset: Offset,
        log_start: Offset,
        high_watermark: Offset,
    },
    /// Data that this replica should have is damaged or missing. The replica will be parked soon. Other replicas
    /// have the data.
    #[error("this replica is damaged")]
    Damaged(#[source] io::Error),
    #[error("the log cannot be read")]
    Storage(#[source] io::Error),
    /// This replica has not received all older records of a compacted log yet. Other replicas have them.
    #[error("this replica has not received all records yet")]
    Incomplete,
    #[error("these records are only in the archive, which cannot be read: {0}")]
    Archive(CopyError),
    /// This replica serves although it is damaged, and other copies were not tried.
    #[error("the records from offset {} up to {} are damaged in this replica", .0.offsets.start, .0.offsets.end)]
    Unreadable(DamagedRecords),
    /// The same after they were tried.
    #[error(transparent)]
    NoCopy(CopyError),
}

impl ReadError {
    /// The records that certainly have no intact copy.
    pub fn lost(&self) -> Option<std::ops::Range<Offset>> {
        match self {
            Self::Archive(error) | Self::NoCopy(error) => error.lost.clone(),
            _ => None,
        }
    }
}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> Self {
        match damaged_entry(&error) {
            Some(_) => Self::Damaged(error),
            None => Self::Storage(error),
        }
    }
}

/// The entry, if the error of a read means that one is damaged or missing.
pub(crate) fn damaged_entry(error: &io::Error) -> Option<LogIndex> {
    let cause = error.get_ref()?.downcast_ref::<StorageError>()?;
    cause.damaged_entry()
}

/// The offset of the first record on the disk that was appended at `oldest` or later.
async fn local_start(
    log: &GroupLog,
    cell: &PartitionCell,
    oldest: Option<Timestamp>,
) -> Result<Offset, ReadError> {
    let Some(oldest) = oldest else {
        return Ok(cell.published().local_start);
    };
    loop {
        let scope = cell.search_scope();
        // A result for a later time cannot be used, because records before it may qualify now.
        let known = cell
            .oldest_kept(scope)
            .filter(|known| known.bound <= oldest);
        if let Some(known) = known
            && known.appended_at.is_some_and(|time| time >= oldest)
        {
            return Ok(known.offset.max(scope.start));
        }
        let found = find_kept(log, cell, known, oldest).await;
        let current = cell.search_scope();
        if !scope.covers(current) {
            continue;
        }
        return match found {
            Ok(kept) => {
                cell.note_oldest_kept(scope, kept);
                Ok(kept.offset.max(current.start))
            }
            // Retention may have deleted the entries during the search.
            Err(_) if current.start > scope.start => Ok(current.start),
            Err(error) => Err(error),
        };
    }
}

/// Continues the search from the last result. First it checks the next few batches, because usually the batches
/// expire one after the other. Then it uses the index.
async fn find_kept(
    log: &GroupLog,
    cell: &PartitionCell,
    known: Option<OldestKept>,
    oldest: Timestamp,
) -> Result<OldestKept, ReadError> {
    let published = cell.published();
    let start = published
        .local_start
        .max(known.map_or(Offset::ZERO, |known| known.offset));
    let start = match first_kept(log, cell, start, oldest).await? {
        Ok(kept) => return Ok(kept),
        Err(offset) => offset,
    };
    let Some(applied) = published
        .applied
        .filter(|_| start < published.high_watermark)
    else {
        let index = published.applied.map_or(LogIndex::new(0), LogIndex::next);
        return Ok(nothing_kept(published, index, oldest));
    };
    let first = match known {
        // The entry at the last result may have been purged since then.
        Some(known) if known.offset == start => known.index.max(first_unpurged(log)),
        _ => find(log, cell, start).await.map_err(ReadError::Storage)?,
    };
    let mut walk = Walk::new(first, start);
    if first <= applied
        && let Some(kept) = walk.advance(log, cell, applied, oldest).await?
    {
        return Ok(walk.with_gap(cell, kept));
    }
    if let Some(row) =
        last_row_before(log, cell, walk.offset..published.high_watermark, oldest).await?
    {
        walk.skip_to(row);
    }
    while walk.index <= applied && walk.offset < published.high_watermark {
        if let Some(kept) = walk.advance(log, cell, applied, oldest).await? {
            return Ok(walk.with_gap(cell, kept));
        }
    }
    Ok(walk.with_gap(cell, nothing_kept(published, walk.index, oldest)))
}

/// The offset of the first record that was appended at `oldest` or later.
pub(crate) async fn first_since(
    log: &GroupLog,
    cell: &PartitionCell,
    oldest: Timestamp,
) -> Result<Offset, ReadError> {
    Ok(find_kept(log, cell, None, oldest).await?.offset)
}

fn nothing_kept(published: Published, index: LogIndex, bound: Timestamp) -> OldestKept {
    OldestKept {
        bound,
        offset: published.high_watermark,
        index,
        appended_at: None,
    }
}

/// Finds the last index row whose batch was appended before `oldest`, by binary search.
async fn last_row_before(
    log: &GroupLog,
    cell: &PartitionCell,
    range: std::ops::Range<Offset>,
    oldest: Timestamp,
) -> Result<Option<IndexRow>, ReadError> {
    let (mut low, mut high) = (range.start, range.end);
    let mut last = None;
    while low < high {
        let middle = low.advance(high.distance_from(low) / 2);
        match index_row(log, cell, middle).await? {
            Some(row) if row.appended_at >= oldest => high = middle,
            row => {
                last = row.or(last);
                low = middle.advance(1);
            }
        }
    }
    Ok(last)
}

pub(crate) fn hole_at(index: LogIndex) -> ReadError {
    ReadError::Storage(io::Error::other(format!(
        "the log entry at index {index} is missing"
    )))
}

/// Like [`read`], for records on the disk.
async fn read_local(
    log: &GroupLog,
    cell: &PartitionCell,
    from: (Offset, Option<Cursor>),
    bytes_max: usize,
) -> Result<Batches, ReadError> {
    let (offset, cursor) = from;
    let published = cell.published();
    check_range(offset, published)?;
    let mut scan = Scan::new(offset, bytes_max);
    let Some(applied) = published.applied else {
        return Ok(scan.finish(None));
    };
    if let Err(error) = scan.take_compacted(log, cell).await {
        return scan.finish_before(error);
    }
    if scan.is_nearly_full() {
        return Ok(scan.finish(None));
    }
    let offset = scan.next_offset;
    if offset == published.high_watermark {
        return Ok(scan.finish(cursor));
    }
    let mut index = match (cursor, cell.index_bound(offset)) {
        // Since the last read, compaction may have written entries without new records.
        (Some(cursor), IndexBound::At(known)) if cursor.offset == offset => cursor.index.max(known),
        (Some(cursor), IndexBound::Stored) if cursor.offset == offset => cursor.index,
        _ => find(log, cell, offset).await.map_err(ReadError::Storage)?,
    };
    while index <= applied && scan.next_offset < published.high_watermark && !scan.is_nearly_full()
    {
        let range = index..applied.next();
        // Only as much as is missing, because the rest would be discarded.
        let missing = scan.bytes_max.saturating_sub(scan.bytes);
        let bytes = missing.clamp(READ_BYTES_MIN, READ_BYTES_MAX);
        let entries = damaged::read_appended(log, cell, range, scan.next_offset, bytes).await;
        // The records may have left the disk since their entry was looked up.
        check_range(offset, cell.published())?;
        if !matches!(&entries, Ok(entries) if !entries.is_empty()) {
            // Compaction may have moved them.
            if cell.place_of(scan.next_offset).is_some() {
                return match scan.take_compacted(log, cell).await {
                    Ok(()) => Ok(scan.finish(None)),
                    Err(error) => scan.finish_before(error),
                };
            }
            // If the records are still there, only entries before them can be purged. A cursor at the end of the log
            // points to such an entry after all earlier records were deleted.
            let first = first_unpurged(log);
            if first > index {
                index = first;
                continue;
            }
        }
        let entries = match entries {
            Ok(entries) => entries,
            Err(error) => return scan.finish_before(error),
        };
        let Some(last) = entries.last() else {
            return Err(hole_at(index));
        };
        invariant!(
            6,
            last.id.index <= applied,
            "a read of group {} reaches entry {}, but only {applied} is applied",
            log.id(),
            last.id.index
        );
        index = last.id.index.next();
        let before = scan.next_offset;
        for entry in entries {
            if scan.is_full() {
                index = entry.id.index;
                break;
            }
            if !cell.is_rejected(entry.id.index) {
                scan.take(&entry)?;
            }
        }
        if scan.next_offset == before {
            let next = find(log, cell, before).await.map_err(ReadError::Storage)?;
            index = index.max(next);
        }
    }
    if index > applied && scan.next_offset < published.high_watermark {
        scan.skip_to(cell.with_state(PartitionState::restored_end));
    }
    let next_offset = scan.next_offset;
    // The offsets of batches come from the disk, so this must not stop a node in production.
    debug_invariant!(
        6,
        next_offset <= cell.with_state(PartitionState::next_offset),
        "a read of group {} reaches offset {next_offset}, above the high watermark",
        log.id()
    );
    Ok(scan.finish(Some(Cursor {
        offset: next_offset,
        index,
    })))
}

/// The partition does not know its callers, so all of them have one share of the pool.
async fn decode_in_background(batch: RecordBatch) -> Result<Vec<Record>, ReadError> {
    let share = Share::for_purpose("timestamps");
    let decoded = flotilla_compute::run(&share, move || batch.records()).await;
    let records = decoded.map_err(|error| ReadError::Storage(io::Error::other(error)))?;
    records.map_err(corrupt)
}

/// The first offset whose record has this timestamp or a later one, or the log end if there is none.
pub(crate) async fn offset_at(
    log: &GroupLog,
    cell: &PartitionCell,
    timestamp: Timestamp,
) -> Result<Offset, ReadError> {
    let published = cell.published();
    let mut offset = match archived::seek(log, cell, timestamp).await? {
        Some(archived) => archived,
        None => start_for(log, cell, timestamp, published).await?,
    };
    let mut cursor = None;
    while offset < published.high_watermark {
        let read = read(log, cell, (offset, cursor), READ_BYTES_MAX).await?;
        for bytes in &read.batches {
            let batch = RecordBatch::parse_trusted(bytes.clone()).map_err(corrupt)?;
            if batch.max_timestamp() < timestamp {
                continue;
            }
            let records = match batch.records_briefly() {
                Some(records) => records.map_err(corrupt)?,
                None => decode_in_background(batch).await?,
            };
            let found = records
                .iter()
                .find(|record| record.timestamp >= timestamp && record.offset >= offset);
            if let Some(record) = found {
                return Ok(record.offset);
            }
        }
        if read.next_offset == offset {
            break;
        }
        offset = read.next_offset;
        cursor = read.cursor;
    }
    Ok(offset.max(published.log_start))
}

fn check_range(offset: Offset, published: Published) -> Result<(), ReadError> {
    if offset < published.local_start || offset > published.high_watermark {
        return Err(ReadError::OutOfRange {
            offset,
            log_start: published.log_start,
            high_watermark: published.high_watermark,
        });
    }
    Ok(())
}

pub(crate) fn corrupt(error: flotilla_batch::BatchError) -> ReadError {
    ReadError::Storage(io::Error::other(error))
}

/// The entry at which the search for `offset` starts.
pub(crate) async fn find(
    log: &GroupLog,
    cell: &PartitionCell,
    offset: Offset,
) -> io::Result<LogIndex> {
    if let IndexBound::At(index) = cell.index_bound(offset) {
        // In a restored partition, the batch before a gap may be purged.
        return Ok(index.max(first_unpurged(log)));
    }
    let row = stored_row(log, offset).await?;
    let first = first_unpurged(log);
    Ok(row.map_or(first, |row| row.index.max(first)))
}

pub(crate) fn first_unpurged(log: &GroupLog) -> LogIndex {
    let last_purged = log.bounds().last_purged;
    last_purged.map_or(LogIndex::new(0), |id| id.index.next())
}

/// The row at or before the offset, saved or not.
async fn index_row(
    log: &GroupLog,
    cell: &PartitionCell,
    offset: Offset,
) -> Result<Option<IndexRow>, ReadError> {
    match cell.unsaved_row(offset) {
        Some(row) => Ok(Some(row)),
        None => stored_row(log, offset).await.map_err(ReadError::Storage),
    }
}

async fn stored_row(log: &GroupLog, offset: Offset) -> io::Result<Option<IndexRow>> {
    let log = log.clone();
    let row = blocking(move || {
        let floor = all_offset_index_keys().start;
        log.last_row_at_or_before(&offset_index_key(offset), &floor)
    });
    let row = row
        .await
        .map_err(io::Error::other)?
        .map_err(io::Error::other)?;
    Ok(row.and_then(|(key, value)| IndexRow::decode(&key, &value)))
}

/// Finds the last index row up to which all records are older than `timestamp`, by binary search. The first record
/// that is not older is behind this row.
async fn start_for(
    log: &GroupLog,
    cell: &PartitionCell,
    timestamp: Timestamp,
    published: Published,
) -> Result<Offset, ReadError> {
    let compacted = cell.compacted_older_than(timestamp);
    if cell.place_of(compacted).is_some() {
        return Ok(compacted.max(published.log_start));
    }
    let (mut low, mut high) = (
        published.local_start.max(compacted),
        published.high_watermark,
    );
    let mut start = low;
    while high.distance_from(low) > 1 {
        let middle = low.advance(high.distance_from(low) / 2);
        match index_row(log, cell, middle).await? {
            Some(row) if row.max_timestamp >= timestamp => high = middle,
            Some(row) => {
                start = row.base_offset;
                low = middle;
            }
            None => low = middle,
        }
    }
    Ok(start.max(published.local_start))
}

/// Reads about `bytes`, and at least one entry if the first one exists.
pub(crate) async fn read_entries(
    log: &GroupLog,
    range: std::ops::Range<LogIndex>,
    bytes: usize,
) -> io::Result<Vec<LogEntry>> {
    if let Some(entries) = log.read_quickly(range.clone(), bytes) {
        return Ok(entries);
    }
    let log = log.clone();
    let read = blocking(move || log.read_at_least(range, bytes));
    let entries: Result<_, StorageError> = read.await.map_err(io::Error::other)?;
    entries.map_err(io::Error::other)
}

/// The first record from `offset` on, and when it was appended. `None` if no record is left.
pub(crate) async fn first_record(
    log: &GroupLog,
    cell: &PartitionCell,
    mut offset: Offset,
) -> Result<Option<(Offset, Timestamp)>, ReadError> {
    offset = offset.max(cell.published().log_start);
    while let Some(read) = archived::batches(log, cell, offset, 1).await? {
        if let Some(first) = read.batches.first() {
            return Ok(Some((
                first.batch.base_offset().max(offset),
                first.appended_at,
            )));
        }
        offset = read.next_offset;
    }
    let (published, ever) = (cell.published(), Timestamp::from_millis(0));
    let offset = match first_kept(log, cell, offset.max(published.log_start), ever).await? {
        Ok(kept) => return Ok(kept.appended_at.map(|time| (kept.offset, time))),
        Err(offset) => offset,
    };
    let Some(applied) = published
        .applied
        .filter(|_| offset < published.high_watermark)
    else {
        return Ok(None);
    };
    let index = find(log, cell, offset).await.map_err(ReadError::Storage)?;
    let mut walk = Walk::new(index, offset);
    while walk.index <= applied {
        if let Some(kept) = walk.advance(log, cell, applied, ever).await? {
            let first = walk.damaged_offset().unwrap_or(kept.offset);
            return Ok(kept.appended_at.map(|time| (first, time)));
        }
    }
    // Damaged records are not later than the clock of the partition.
    let damaged = walk
        .damaged_offset()
        .filter(|first| *first < published.high_watermark);
    Ok(damaged.map(|first| (first, cell.with_state(PartitionState::now))))
}
