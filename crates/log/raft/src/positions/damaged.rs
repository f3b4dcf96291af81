//! Reads around damaged entries, in a replica that is not rebuilt because it has too few peers.
//!
//! A damaged entry says nothing about its records. They are those between the batches before and after it.

use std::ops::Range;

use flotilla_storage::{GroupLog, LogEntry};
use flotilla_types::{LogIndex, Offset};

use super::{READ_BYTES_MIN, ReadError, batch_of, hole_at, index_row, read_entries};
use crate::archive::{CommittedBatches, DamagedRecords};
use crate::blocking::blocking;
use crate::machine::PartitionCell;

/// After this many bytes without a batch, the next batch has a row in the offset index.
const SEARCH_BYTES_MAX: usize = 8 << 20;

/// The intact entries at the start of a range, or the damaged ones there.
pub(super) enum Entries {
    Intact(Vec<LogEntry>),
    Damaged(Range<LogIndex>),
}

/// Like [`read_entries`], for a reader of the appended records from `offset` on. It passes damage that is before them.
pub(crate) async fn read_appended(
    log: &GroupLog,
    cell: &PartitionCell,
    mut range: Range<LogIndex>,
    offset: Offset,
    bytes: usize,
) -> Result<Vec<LogEntry>, ReadError> {
    loop {
        let damaged = match read_or_examine(log, cell, range.clone(), bytes).await? {
            Entries::Intact(entries) => return Ok(entries),
            Entries::Damaged(damaged) => damaged,
        };
        let end = first_offset_from(log, cell, damaged.end).await?;
        if offset < end {
            return Err(unreadable(log, cell, offset..end, None));
        }
        range.start = damaged.end;
    }
}

/// Damage is an error if the replica is about to be rebuilt.
pub(super) async fn read_or_examine(
    log: &GroupLog,
    cell: &PartitionCell,
    mut range: Range<LogIndex>,
    bytes: usize,
) -> Result<Entries, ReadError> {
    loop {
        let error = match read_entries(log, range.clone(), bytes).await {
            Ok(entries) => return Ok(Entries::Intact(entries)),
            Err(error) => error,
        };
        let index = match super::damaged_entry(&error) {
            Some(index) if cell.serves_with_damage() => index,
            Some(_) | None => return Err(error.into()),
        };
        if index > range.start {
            range.end = index;
            continue;
        }
        let log = log.clone();
        let examined = blocking(move || log.damaged_around(index)).await;
        let damaged = examined.map_err(std::io::Error::other)?;
        return Ok(Entries::Damaged(damaged.map_err(std::io::Error::other)?));
    }
}

pub(super) fn unreadable(
    log: &GroupLog,
    cell: &PartitionCell,
    offsets: Range<Offset>,
    run: Option<u64>,
) -> ReadError {
    ReadError::Unreadable(DamagedRecords {
        group: log.id(),
        offsets,
        run,
        applied: cell.published().applied.unwrap_or(LogIndex::new(0)),
    })
}

/// Gets the records of a failed read from another copy, if it has failed because they are damaged.
pub(crate) async fn read_copy(
    cell: &PartitionCell,
    error: ReadError,
    bytes_max: usize,
) -> Result<CommittedBatches, ReadError> {
    match (error, &cell.copies) {
        (ReadError::Unreadable(damaged), Some(copies)) => {
            let read = copies.read(damaged, bytes_max).await;
            read.map_err(ReadError::NoCopy)
        }
        (error, _) => Err(error),
    }
}

/// Ranges of offsets that include the records of these entries.
pub(crate) async fn offsets_around(
    log: &GroupLog,
    cell: &PartitionCell,
    entries: Range<LogIndex>,
) -> Result<Vec<Range<Offset>>, ReadError> {
    let indexed = first_indexed_from(log, cell, entries.start).await?;
    let before = Offset::new(indexed.get().saturating_sub(1));
    let row = index_row(log, cell, before).await?;
    let start = row.map_or(Offset::ZERO, |row| row.base_offset);
    let end = first_offset_from(log, cell, entries.end).await?;
    let appended = start.max(cell.appended_start())..end;
    let rewritten = cell.rewritten_by(entries);
    Ok(rewritten.into_iter().chain([appended]).collect())
}

/// The base offset of the first intact batch from this entry on, or the high watermark.
async fn first_offset_from(
    log: &GroupLog,
    cell: &PartitionCell,
    mut index: LogIndex,
) -> Result<Offset, ReadError> {
    let published = cell.published();
    let end = published.applied.map_or(index, LogIndex::next);
    let mut searched_bytes = 0;
    while index < end {
        if searched_bytes > SEARCH_BYTES_MAX {
            return first_indexed_from(log, cell, index).await;
        }
        let entries = match read_or_examine(log, cell, index..end, READ_BYTES_MIN).await? {
            Entries::Intact(entries) => entries,
            Entries::Damaged(damaged) => {
                index = damaged.end;
                continue;
            }
        };
        let last = entries.last().ok_or_else(|| hole_at(index))?;
        index = last.id.index.next();
        for entry in &entries {
            if !cell.is_rejected(entry.id.index)
                && let Some(batch) = batch_of(entry)?
            {
                return Ok(batch.base_offset());
            }
            searched_bytes += entry.payload.len();
        }
    }
    Ok(published.high_watermark)
}

/// The offset of the first row of the index that is for this entry or a later one, or the high watermark.
async fn first_indexed_from(
    log: &GroupLog,
    cell: &PartitionCell,
    index: LogIndex,
) -> Result<Offset, ReadError> {
    let published = cell.published();
    let mut low = published.local_start;
    let mut high = published.high_watermark;
    while low < high {
        let middle = low.advance(high.distance_from(low) / 2);
        match index_row(log, cell, middle).await? {
            Some(row) if row.index >= index => high = middle,
            Some(_) | None => low = middle.advance(1),
        }
    }
    Ok(low)
}

/// The damaged entries around this one. `None` if it can be read, or is purged.
pub(crate) async fn damage_at(
    log: &GroupLog,
    cell: &PartitionCell,
    index: LogIndex,
) -> Result<Option<Range<LogIndex>>, ReadError> {
    match read_or_examine(log, cell, index..index.next(), 0).await? {
        Entries::Intact(_) => Ok(None),
        Entries::Damaged(damaged) => Ok(Some(damaged)),
    }
}
