//! Records that have no intact copy: the error that names them, and the gap once an operator has given them up.

use std::ops::Range;

use flotilla_raft::{CommittedBatches, CopyError};
use flotilla_state::metadata::MetadataState;
use flotilla_types::{Offset, PartitionId};

/// What one place has at the start of a range.
pub(crate) enum FoundCopy {
    Intact(CommittedBatches),
    /// It has nothing usable before this offset.
    Lacking(Offset),
}

pub(crate) fn given_up_gap(
    state: &MetadataState,
    id: PartitionId,
    offsets: &Range<Offset>,
) -> Option<CommittedBatches> {
    let repairs = state.archive_info().repairs.as_ref()?;
    let end = repairs.given_up_until(id, offsets.start)?;
    Some(CommittedBatches::gap_until(end.min(offsets.end)))
}

pub(crate) fn lost_records(
    state: &MetadataState,
    id: PartitionId,
    offsets: Range<Offset>,
    cause: &str,
) -> CopyError {
    let topic = state
        .topic(id.topic)
        .map_or("", |topic| topic.name.as_str());
    let message = format!(
        "the records at offsets {first} to {last} of partition {topic}/{partition} cannot be read: {cause}. Read from offset {end} \
         on, or give them up with `flotilla topic give-up {topic} --partition {partition} --offset {first}`",
        first = offsets.start,
        last = offsets.end.get() - 1,
        end = offsets.end,
        partition = id.index,
    );
    CopyError {
        message,
        lost: Some(offsets),
    }
}
