//! Finds and reads the entries in which compaction has left the older records of a partition.

use flotilla_state::partition::{RewrittenBatch, rewritten_batches};
use flotilla_storage::GroupLog;
use flotilla_types::{Offset, Timestamp};

use super::damaged::{Entries, read_or_examine, unreadable};
use super::{ReadError, hole_at};
use crate::machine::{OldestKept, PartitionCell, Place};

/// The batches that a place has. `None` if a later run has moved them in the meantime.
pub(crate) async fn batches_at(
    log: &GroupLog,
    cell: &PartitionCell,
    offset: Offset,
    place: Place,
) -> Result<Option<Vec<RewrittenBatch>>, ReadError> {
    let Some(index) = place.index else {
        return Ok(Some(Vec::new()));
    };
    let entry = match read_or_examine(log, cell, index..index.next(), usize::MAX).await {
        Ok(Entries::Intact(entries)) => entries.into_iter().next().ok_or_else(|| hole_at(index)),
        Ok(Entries::Damaged(_)) => {
            // After a run that has removed nothing, earlier copies have the same records.
            let done = cell.with_state(|state| state.compacted().copied());
            let has_cleaned = done.is_none_or(|done| done.run.clean_to > Offset::ZERO);
            Err(unreadable(
                log,
                cell,
                offset..place.end,
                has_cleaned.then_some(place.run),
            ))
        }
        Err(error) => Err(error),
    };
    let entry = match entry {
        Ok(entry) => entry,
        Err(_) if cell.place_of(offset) != Some(place) => return Ok(None),
        Err(error) => return Err(error),
    };
    match rewritten_batches(&entry.payload) {
        Ok(Some(batches)) => Ok(Some(batches)),
        _ => Err(hole_at(index)),
    }
}

/// The first batch from `offset` on that was appended at `oldest` or later. If the compacted part of the log has none,
/// returns its end, or `offset` if that is behind it.
pub(crate) async fn first_kept(
    log: &GroupLog,
    cell: &PartitionCell,
    mut offset: Offset,
    oldest: Timestamp,
) -> Result<Result<OldestKept, Offset>, ReadError> {
    offset = offset.max(cell.compacted_before(oldest));
    while let Some(place) = cell.place_of(offset) {
        let batches = match (batches_at(log, cell, offset, place).await, place.index) {
            (Ok(Some(batches)), _) => batches,
            (Ok(None), _) => continue,
            // Their age is unknown, so they do not count as expired.
            (Err(ReadError::Unreadable(_)), Some(index)) => {
                return Ok(Ok(OldestKept {
                    bound: oldest,
                    offset,
                    index,
                    appended_at: None,
                }));
            }
            (Err(error), _) => return Err(error),
        };
        let mut batches = batches.iter();
        let kept = batches.find(|one| one.appended_at >= oldest && one.batch.end_offset() > offset);
        if let (Some(kept), Some(index)) = (kept, place.index) {
            return Ok(Ok(OldestKept {
                bound: oldest,
                offset: kept.batch.base_offset().max(offset),
                index,
                appended_at: Some(kept.appended_at),
            }));
        }
        offset = place.end;
    }
    Ok(Err(offset))
}
