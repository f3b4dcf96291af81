//! Collects the batches of one read.

use bytes::Bytes;
use flotilla_batch::RecordBatch;
use flotilla_state::partition::batch_bytes;
use flotilla_storage::{EntryKind, GroupLog, LogEntry};
use flotilla_types::Offset;

use super::compacted::batches_at;
use super::{Batches, Cursor, ReadError, corrupt};
use crate::machine::PartitionCell;

/// Selects the batches of a range from the entries that contain them.
pub(crate) struct Scan {
    pub(crate) batches: Vec<Bytes>,
    pub(crate) bytes: usize,
    pub(crate) bytes_max: usize,
    pub(crate) next_offset: Offset,
    /// Some of the batches come from the compacted part of the log, or have had gaps in a backup.
    has_gaps: bool,
}

/// The record batch in an entry, if it contains one.
pub(crate) fn batch_of(entry: &LogEntry) -> Result<Option<RecordBatch>, ReadError> {
    let payload = Some(&entry.payload).filter(|_| entry.kind == EntryKind::Command);
    let batch = payload
        .and_then(batch_bytes)
        .map(RecordBatch::parse_trusted);
    batch.transpose().map_err(corrupt)
}

impl Scan {
    pub(crate) fn new(offset: Offset, bytes_max: usize) -> Self {
        Self {
            batches: Vec::new(),
            bytes: 0,
            // At least one batch is returned, regardless of the limit.
            bytes_max: bytes_max.max(1),
            next_offset: offset,
            has_gaps: false,
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= self.bytes_max
    }

    /// Whether to stop reading: the next batch would probably exceed the remaining bytes.
    pub(crate) fn is_nearly_full(&self) -> bool {
        self.bytes > self.bytes_max / 4 * 3
    }

    pub(crate) fn take(&mut self, entry: &LogEntry) -> Result<(), ReadError> {
        if let Some(batch) = batch_of(entry)? {
            self.take_batch(batch);
        }
        Ok(())
    }

    pub(crate) fn take_batch(&mut self, batch: RecordBatch) {
        if batch.end_offset() > self.next_offset {
            self.has_gaps |= batch.has_gaps() || batch.base_offset() > self.next_offset;
            self.bytes += batch.len();
            self.next_offset = batch.end_offset();
            self.batches.push(batch.into_bytes());
        }
    }

    pub(crate) fn skip_to(&mut self, offset: Offset) {
        self.has_gaps |= offset > self.next_offset;
        self.next_offset = self.next_offset.max(offset);
    }

    /// Takes the next batches as long as the log is compacted there.
    pub(crate) async fn take_compacted(
        &mut self,
        log: &GroupLog,
        cell: &PartitionCell,
    ) -> Result<(), ReadError> {
        while !self.is_nearly_full()
            && let Some(place) = cell.place_of(self.next_offset)
        {
            let Some(left) = batches_at(log, cell, self.next_offset, place).await? else {
                continue;
            };
            self.has_gaps = true;
            for stored in left {
                if self.is_full() {
                    return Ok(());
                }
                self.take_batch(stored.batch);
            }
            self.next_offset = self.next_offset.max(place.end);
        }
        Ok(())
    }

    /// The records before damaged ones are returned, and the next read meets the damage at its start.
    pub(crate) fn finish_before(self, error: ReadError) -> Result<Batches, ReadError> {
        if matches!(error, ReadError::Unreadable(_)) && !self.batches.is_empty() {
            return Ok(self.finish(None));
        }
        Err(error)
    }

    pub(crate) fn finish(self, cursor: Option<Cursor>) -> Batches {
        Batches {
            batches: self.batches,
            next_offset: self.next_offset,
            has_gaps: self.has_gaps,
            cursor,
        }
    }
}
