//! Ids of scheduled messages.

use flotilla_protocol::ApiError;
use flotilla_types::{ErrorCode, Offset, PartitionIndex};

/// Where a scheduled message was stored first, or where a dead letter is. Clients see it as `PARTITION-OFFSET`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) partition: PartitionIndex,
    pub(super) offset: Offset,
}

impl Place {
    pub(super) fn parse(id: &str) -> Result<Self, ApiError> {
        let read = || {
            let (partition, offset) = id.split_once('-')?;
            Some(Self {
                partition: PartitionIndex::new(partition.parse().ok()?),
                offset: Offset::new(offset.parse().ok()?),
            })
        };
        read().ok_or_else(|| unknown(id))
    }

    pub(super) const fn start_of(partition: PartitionIndex) -> Self {
        Self {
            partition,
            offset: Offset::ZERO,
        }
    }

    pub(super) fn id(self) -> String {
        format!("{}-{}", self.partition, self.offset)
    }
}

pub(super) fn invalid_page() -> ApiError {
    let message = "the page is not valid: use `next_page` of the previous response of this call";
    ApiError::new(ErrorCode::InvalidArgument, message)
}

pub(super) fn unknown(id: &str) -> ApiError {
    let message = format!(
        "there is no waiting message {id}: it was already published or canceled, it has failed, or the id is wrong"
    );
    ApiError::new(ErrorCode::UnknownScheduledMessage, message)
}
