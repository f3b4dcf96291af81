//! A lease that a node hands to the next owner of a queue. The numbers of fields are permanent.

use minicbor::{Decode, Encode};

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct HandedLease {
    /// The random number in the receipt.
    #[n(0)]
    pub(crate) nonce: u64,
    #[n(1)]
    pub(crate) worker: String,
    /// Milliseconds since 1970.
    #[n(2)]
    pub(crate) leased_ms: i64,
    #[n(3)]
    pub(crate) expires_ms: i64,
}
