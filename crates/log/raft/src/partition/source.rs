//! Reads the records of a partition for its compaction or for a backup, without those that are aborted.

use flotilla_state::partition::{PartitionState, RewrittenBatch, append_time};
use flotilla_storage::GroupLog;
use flotilla_types::{Defect, LogIndex, Offset, Timestamp};

use crate::machine::{PartitionCell, PurgeCount};
use crate::positions::{
    ReadError, archived, batch_of, batches_at, damaged, find, first_unpurged, hole_at,
};

/// Bytes of entries that are read at a time.
const READ_BYTES: usize = 2 << 20;

/// The batches from one offset to another, in order.
pub(super) struct Source<'a> {
    pub(super) log: &'a GroupLog,
    pub(super) cell: &'a PartitionCell,
    /// The end of what was read.
    pub(super) offset: Offset,
    pub(super) until: Offset,
    /// The entry after the last one that was read.
    next: Option<LogIndex>,
    /// Whether damaged records are read from other copies.
    uses_copies: bool,
}

impl<'a> Source<'a> {
    pub(super) fn new(
        log: &'a GroupLog,
        cell: &'a PartitionCell,
        range: std::ops::Range<Offset>,
    ) -> Self {
        Self {
            log,
            cell,
            offset: range.start,
            until: range.end,
            next: None,
            uses_copies: true,
        }
    }

    pub(super) const fn without_copies(mut self) -> Self {
        self.uses_copies = false;
        self
    }

    /// The next batches, or none at the end.
    pub(super) async fn next(&mut self) -> Result<Vec<RewrittenBatch>, ReadError> {
        loop {
            // Records may have been deleted in the meantime.
            let log_start = self.cell.published().log_start;
            if log_start > self.offset {
                (self.offset, self.next) = (log_start, None);
            }
            if self.offset >= self.until {
                return Ok(Vec::new());
            }
            let (start, purges) = (self.offset, self.cell.aborts().purge_count());
            let batches = match self.read().await {
                Err(error) if self.uses_copies => {
                    let copy = damaged::read_copy(self.cell, error, READ_BYTES).await?;
                    self.next = None;
                    Some(self.wanted(copy.batches, copy.next_offset))
                }
                read => read?,
            };
            let Some(batches) = batches else { continue };
            match self.without_aborted(batches, purges).await? {
                Some(batches) if batches.is_empty() => {}
                Some(batches) => return Ok(batches),
                None => (self.offset, self.next) = (start, None),
            }
        }
    }

    /// `None` if the records have moved meanwhile.
    async fn read(&mut self) -> Result<Option<Vec<RewrittenBatch>>, ReadError> {
        if let Some(place) = self.cell.place_of(self.offset) {
            let batches = batches_at(self.log, self.cell, self.offset, place).await?;
            return Ok(batches.map(|batches| self.wanted(batches, place.end)));
        }
        match archived::batches(self.log, self.cell, self.offset, READ_BYTES).await? {
            Some(read) => Ok(Some(self.wanted(read.batches, read.next_offset))),
            None => self.read_log().await,
        }
    }

    /// `None` if the batches must be read again.
    async fn without_aborted(
        &self,
        mut batches: Vec<RewrittenBatch>,
        purges: PurgeCount,
    ) -> Result<Option<Vec<RewrittenBatch>>, ReadError> {
        let first = batches.iter().find(|one| one.batch.is_transactional());
        let first = first.filter(|_| !Defect::CompactAborted.is_planted());
        let Some(offsets) = first.map(|first| first.batch.base_offset()..self.offset) else {
            return Ok(Some(batches));
        };
        let aborted = self.cell.aborts().within(self.log, offsets, purges).await?;
        Ok(aborted.map(|aborted| {
            batches.retain(|one| !aborted.contains(&one.batch));
            batches
        }))
    }

    fn wanted(&mut self, mut batches: Vec<RewrittenBatch>, end: Offset) -> Vec<RewrittenBatch> {
        let range = self.offset..self.until;
        batches.retain(|one| {
            one.batch.end_offset() > range.start && one.batch.base_offset() < range.end
        });
        self.offset = end;
        batches
    }

    /// The batches of the next entries. `None` if these have left the log.
    async fn read_log(&mut self) -> Result<Option<Vec<RewrittenBatch>>, ReadError> {
        let Some(applied) = self.cell.published().applied else {
            return Err(hole_at(LogIndex::new(0)));
        };
        let first = match self.next {
            Some(next) => next,
            None => find(self.log, self.cell, self.offset).await?,
        };
        let restored_end = self.cell.with_state(PartitionState::restored_end);
        if first > applied && self.offset < restored_end {
            self.offset = restored_end;
            return Ok(None);
        }
        let range = first..applied.next();
        let entries =
            damaged::read_appended(self.log, self.cell, range, self.offset, READ_BYTES).await;
        let last = entries.iter().flatten().last().map(|entry| entry.id.index);
        if self.cell.published().local_start > self.offset
            || self.cell.place_of(self.offset).is_some()
            || first_unpurged(self.log) > first
        {
            self.next = None;
            return Ok(None);
        }
        let Some(last) = last else {
            return Err(entries.err().unwrap_or_else(|| hole_at(first)));
        };
        let mut batches = Vec::new();
        for entry in entries? {
            if !self.cell.is_rejected(entry.id.index)
                && let Some(batch) = batch_of(&entry)?
                && batch.end_offset() > self.offset
            {
                if batch.base_offset() >= self.until {
                    self.offset = self.offset.max(self.until);
                    break;
                }
                self.offset = batch.end_offset();
                let appended_at = append_time(&entry.payload);
                batches.push(RewrittenBatch {
                    appended_at: appended_at.unwrap_or(Timestamp::from_millis(0)),
                    settled_at: None,
                    batch,
                });
            }
        }
        self.next = Some(last.next());
        Ok(Some(batches))
    }
}
