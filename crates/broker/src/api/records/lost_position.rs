//! Detects readers whose position refers to records that were lost with a majority.

use flotilla_protocol::{ApiError, OffsetSpec};
use flotilla_state::metadata::MetadataState;
use flotilla_types::{ErrorCode, PartitionId};

use super::fetch_request::FetchOptions;
use crate::core::router::Located;

/// New records may have reached such a position. The reader would then skip them without an error.
pub(super) fn refuse(
    state: &MetadataState,
    located: &Located,
    options: &FetchOptions,
) -> Result<(), ApiError> {
    let (Some(known), OffsetSpec::Offset(start)) = (options.last_recovery, options.start) else {
        return Ok(());
    };
    let (topic, index) = (located.topic, located.index);
    let later = state.recoveries().iter();
    let later = later.filter(|recovery| u64::from(recovery.number) > known);
    let ends = later.map(|recovery| recovery.end_of(PartitionId { topic, index }));
    let Some(end) = ends.min().filter(|end| *end < start) else {
        return Ok(());
    };
    let message = format!(
        "the records of {}/{index} from offset {end} on were lost with a majority of the nodes, and their offsets \
         are assigned again: continue at offset {end} instead of {start}",
        located.name
    );
    Err(ApiError::new(ErrorCode::OffsetOutOfRange, message))
}
