//! What has become of the messages of a subscription's topic.

use minicbor::{Decode, Encode};

/// Why a message is finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum Ending {
    #[n(0)]
    Delivered,
    #[n(1)]
    DeadLettered,
    /// The filter was false.
    #[n(2)]
    Filtered,
    /// The filter has failed, and the message was skipped.
    #[n(3)]
    Undecided,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Totals {
    #[n(0)]
    pub(crate) delivered: u64,
    #[n(1)]
    pub(crate) dead_lettered: u64,
    #[n(2)]
    pub(crate) filtered: u64,
    #[n(3)]
    pub(crate) undecided: u64,
}

impl Totals {
    pub(super) const fn add(&mut self, ending: Ending) {
        match ending {
            Ending::Delivered => self.delivered += 1,
            Ending::DeadLettered => self.dead_lettered += 1,
            Ending::Filtered => self.filtered += 1,
            Ending::Undecided => self.undecided += 1,
        }
    }
}
