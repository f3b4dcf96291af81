//! Finds the first record from an offset on, and the time at which it was appended.

use flotilla_storage::GroupLog;
use flotilla_types::{Offset, Timestamp};

use super::{ReadError, Walk, archived, find, first_kept};
use crate::machine::PartitionCell;

/// `None` if no record is left from `offset` on.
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
    let mut walk = Walk { index, offset };
    while walk.index <= applied {
        if let Some(kept) = walk.advance(log, cell, applied, ever).await? {
            return Ok(kept.appended_at.map(|time| (kept.offset, time)));
        }
    }
    Ok(None)
}
