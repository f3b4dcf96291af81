//! A lease that a node saves for the next owner of a queue. The numbers of fields are permanent.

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
    /// Needs format level 4.
    #[n(4)]
    pub(crate) details: Option<(LeaseState, Grant)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum LeaseState {
    #[n(0)]
    Held,
    /// Its node has crashed, so it may have reached no worker. Its expiry uses no attempt.
    #[n(1)]
    Unconfirmed,
    /// The last attempt has expired, and the dead letter waits for a grace period.
    #[n(2)]
    Overdue,
    /// The message waits for its next attempt. Until then, the lease can be accepted or renewed.
    #[n(3)]
    Expired,
}

/// How a lease was given out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Grant {
    /// From 1.
    #[n(0)]
    pub(crate) attempt: u32,
    #[n(1)]
    pub(crate) call_id: Option<u64>,
    /// The number of messages in the response.
    #[n(2)]
    pub(crate) batch_size: u16,
    /// Whether the name of the worker stands for one process.
    #[n(3)]
    pub(crate) is_named: bool,
    /// Whether the worker was asked to run nothing else.
    #[n(4)]
    pub(crate) is_alone: bool,
}
