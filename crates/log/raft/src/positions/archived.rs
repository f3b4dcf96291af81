//! Joins the records that are only in the archive with those on the disk.

use std::ops::Range;

use bytes::{Bytes, BytesMut};
use flotilla_batch::RecordBatch;
use flotilla_state::partition::RewrittenBatch;
use flotilla_storage::GroupLog;
use flotilla_types::{LeaderEpoch, Offset, Term, Timestamp};

use super::damaged::read_copy;
use super::{Batches, Cursor, ReadError, local_start, read_local};
use crate::archive::{Archive, CommittedBatches, CopyError};
use crate::machine::PartitionCell;

/// The offset of the first record that was appended at `oldest` or later. With `None`, returns the log start offset.
///
/// Records in the archive count until retention deletes them. Otherwise every reader would depend on the archive.
pub(crate) async fn log_start(
    log: &GroupLog,
    cell: &PartitionCell,
    oldest: Option<Timestamp>,
) -> Result<Offset, ReadError> {
    let before = cell.published();
    if before.local_start > before.log_start {
        return Ok(before.log_start);
    }
    let local = local_start(log, cell, oldest).await?;
    let published = cell.published();
    Ok(if published.local_start > published.log_start {
        published.log_start
    } else {
        local
    })
}

/// Reads batches from `offset` on, at least one if there is one, up to about `bytes_max`.
pub(crate) async fn read(
    log: &GroupLog,
    cell: &PartitionCell,
    from: (Offset, Option<Cursor>),
    bytes_max: usize,
) -> Result<Batches, ReadError> {
    // Records can leave the disk during a read, so it is tried first.
    let error = match read_local(log, cell, from, bytes_max).await {
        Err(error) => error,
        read => return read,
    };
    let read = match batches(log, cell, from.0, bytes_max).await? {
        Some(read) => read,
        None => read_copy(cell, error, bytes_max).await?,
    };
    let epoch = cell.published().applied_term.map(Term::to_leader_epoch);
    let served = |stored: RewrittenBatch| with_epoch_at_most(stored.batch, epoch);
    Ok(Batches {
        batches: read.batches.into_iter().map(served).collect(),
        next_offset: read.next_offset,
        has_gaps: true,
        cursor: None,
    })
}

/// A restored topic has the archived records of an earlier one. Kafka's clients would wait for a leader with their epoch.
fn with_epoch_at_most(batch: RecordBatch, epoch: Option<LeaderEpoch>) -> Bytes {
    let Some(epoch) = epoch.filter(|epoch| batch.leader_epoch() > *epoch) else {
        return batch.into_bytes();
    };
    let mut stamped = BytesMut::new();
    batch.stamp_into(batch.base_offset(), epoch, &mut stamped);
    stamped.freeze()
}

/// `None` unless the record is only in the archive.
pub(crate) async fn batches(
    log: &GroupLog,
    cell: &PartitionCell,
    offset: Offset,
    bytes_max: usize,
) -> Result<Option<CommittedBatches>, ReadError> {
    let Some(offsets) = offsets_from(cell, offset) else {
        return Ok(None);
    };
    let read = archive_of(cell)?.read(log.id(), offsets, bytes_max).await;
    read.map(Some).map_err(ReadError::Archive)
}

/// Where the search for a timestamp begins. `None` if that is on the disk.
pub(super) async fn seek(
    log: &GroupLog,
    cell: &PartitionCell,
    timestamp: Timestamp,
) -> Result<Option<Offset>, ReadError> {
    let Some(offsets) = offsets_from(cell, cell.published().log_start) else {
        return Ok(None);
    };
    let found = archive_of(cell)?
        .seek(log.id(), offsets.clone(), timestamp)
        .await;
    Ok(Some(found.map_err(ReadError::Archive)?).filter(|found| offsets.contains(found)))
}

/// From this offset to the first one on the disk. `None` unless the record is only in the archive.
pub(crate) fn offsets_from(cell: &PartitionCell, offset: Offset) -> Option<Range<Offset>> {
    let published = cell.published();
    (published.log_start..published.local_start)
        .contains(&offset)
        .then_some(offset..published.local_start)
}

fn archive_of(cell: &PartitionCell) -> Result<&dyn Archive, ReadError> {
    let unset = || {
        ReadError::Archive(CopyError::unavailable(
            "archive.url is not set on this node",
        ))
    };
    cell.archive.as_deref().ok_or_else(unset)
}
