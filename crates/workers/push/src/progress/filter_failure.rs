//! The latest message for which the filter of a subscription has failed.

use flotilla_filter::Filter;
use flotilla_types::Timestamp;
use minicbor::{Decode, Encode};

use super::ledger::{MessagePlace, Origin};

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct FilterFailure {
    #[n(0)]
    filter_checksum: u32,
    #[n(1)]
    pub(crate) partition: u32,
    #[n(2)]
    pub(crate) offset: u64,
    #[n(3)]
    pub(crate) is_redriven: bool,
    #[n(4)]
    pub(crate) at_ms: i64,
    #[n(5)]
    pub(crate) error: String,
}

impl FilterFailure {
    pub(crate) fn new(filter: &Filter, place: MessagePlace, error: String, at: Timestamp) -> Self {
        Self {
            filter_checksum: checksum(filter),
            partition: place.source.partition.get(),
            offset: place.offset.get(),
            is_redriven: place.source.origin == Origin::DeadLetters,
            at_ms: at.as_millis(),
            error,
        }
    }

    pub(crate) fn is_of(&self, filter: &Filter) -> bool {
        self.filter_checksum == checksum(filter)
    }

    /// Whether both are of one filter in one second. A filter can fail for every message, so only the first of these is saved.
    pub(super) const fn repeats(&self, earlier: &Self) -> bool {
        self.filter_checksum == earlier.filter_checksum
            && self.at_ms / 1_000 == earlier.at_ms / 1_000
    }
}

fn checksum(filter: &Filter) -> u32 {
    crc32c::crc32c(filter.text().as_bytes())
}
