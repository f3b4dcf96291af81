//! Searches the log for the first batch that is not older than a time.

use flotilla_state::partition::{PartitionState, append_time};
use flotilla_storage::GroupLog;
use flotilla_types::{LogIndex, Offset, Timestamp};

use super::damaged::{Entries, read_or_examine};
use super::{READ_BYTES_MIN, ReadError, batch_of, first_unpurged, hole_at};
use crate::machine::{OldestKept, PartitionCell};
use crate::rows::IndexRow;

/// A scan of the batches from `index` on, without those below `offset`.
pub(super) struct Walk {
    pub(super) index: LogIndex,
    pub(super) offset: Offset,
    /// The first of the damaged entries that were passed since the last batch.
    damaged: Option<LogIndex>,
}

impl Walk {
    pub(super) const fn new(index: LogIndex, offset: Offset) -> Self {
        Self {
            index,
            offset,
            damaged: None,
        }
    }

    /// Where the damaged records begin, if some were passed since the last batch.
    pub(super) fn damaged_offset(&self) -> Option<Offset> {
        self.damaged.map(|_| self.offset)
    }

    /// Continues at a batch that is known to be too old.
    pub(super) fn skip_to(&mut self, row: IndexRow) {
        if row.index > self.index {
            *self = Self::new(row.index, self.offset.max(row.base_offset));
        }
    }

    /// A restored log has gaps where transactions were aborted. A consumer can be there, so a gap expires with the batch after it.
    /// So do damaged records.
    pub(super) fn with_gap(&self, cell: &PartitionCell, mut kept: OldestKept) -> OldestKept {
        if self.damaged.is_some() || self.offset < cell.with_state(PartitionState::restored_end) {
            kept.offset = self.offset;
        }
        kept.index = self.damaged.unwrap_or(kept.index);
        kept
    }

    /// Searches the next few entries for one that was appended at `oldest` or later.
    pub(super) async fn advance(
        &mut self,
        log: &GroupLog,
        cell: &PartitionCell,
        applied: LogIndex,
        oldest: Timestamp,
    ) -> Result<Option<OldestKept>, ReadError> {
        let range = self.index..applied.next();
        let entries = read_or_examine(log, cell, range, READ_BYTES_MIN).await;
        // The index can lead to deleted entries, which may have been purged since. Compaction moves retained ones, too.
        let first = first_unpurged(log);
        if first > self.index
            && self.offset >= cell.published().local_start
            && cell.place_of(self.offset).is_none()
        {
            self.index = first;
            return Ok(None);
        }
        let entries = match entries? {
            Entries::Intact(entries) => entries,
            Entries::Damaged(damaged) => {
                self.damaged.get_or_insert(self.index);
                self.index = damaged.end;
                return Ok(None);
            }
        };
        let Some(last) = entries.last() else {
            return Err(hole_at(self.index));
        };
        let after = last.id.index.next();
        for entry in &entries {
            let index = entry.id.index;
            if cell.is_rejected(index) {
                continue;
            }
            let batch = batch_of(entry)?;
            let Some(batch) = batch.filter(|batch| batch.end_offset() > self.offset) else {
                continue;
            };
            let appended_at = append_time(&entry.payload).filter(|time| *time >= oldest);
            if appended_at.is_some() {
                let offset = batch.base_offset().max(self.offset);
                return Ok(Some(OldestKept {
                    bound: oldest,
                    offset,
                    index,
                    appended_at,
                }));
            }
            self.offset = batch.end_offset();
            self.damaged = None;
        }
        self.index = after;
        Ok(None)
    }
}
