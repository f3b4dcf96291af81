//! Searches the log for the first batch that is not older than a time.

use flotilla_state::partition::{PartitionState, append_time};
use flotilla_storage::GroupLog;
use flotilla_types::{LogIndex, Offset, Timestamp};

use super::{READ_BYTES_MIN, ReadError, batch_of, first_unpurged, hole_at, read_entries};
use crate::machine::{OldestKept, PartitionCell};

/// A scan of the batches from `index` on, without those below `offset`.
pub(super) struct Walk {
    pub(super) index: LogIndex,
    pub(super) offset: Offset,
}

impl Walk {
    /// A restored log has gaps where transactions were aborted. A consumer can be there, so a gap expires with the batch after it.
    pub(super) fn with_gap(&self, cell: &PartitionCell, mut kept: OldestKept) -> OldestKept {
        if self.offset < cell.with_state(PartitionState::restored_end) {
            kept.offset = self.offset;
        }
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
        let entries = read_entries(log, range, READ_BYTES_MIN).await;
        // The index can lead to deleted entries, which may have been purged since. Compaction moves retained ones, too.
        let first = first_unpurged(log);
        if first > self.index
            && self.offset >= cell.published().local_start
            && cell.place_of(self.offset).is_none()
        {
            self.index = first;
            return Ok(None);
        }
        let entries = entries?;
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
        }
        self.index = after;
        Ok(None)
    }
}
