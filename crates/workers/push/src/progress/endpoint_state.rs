//! What is known about the health of the endpoint, as it is stored. The numbers of fields are permanent.

use minicbor::{Decode, Encode};

/// Times are milliseconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(array)]
pub(crate) struct EndpointState {
    /// The version of the configuration to which this state and the times of the retries belong.
    #[n(0)]
    pub(crate) version: u64,
    /// Start of an accepted attempt.
    #[n(1)]
    pub(crate) accepted_ms: Option<i64>,
    /// Present while the endpoint refuses all messages.
    #[n(2)]
    pub(crate) down_since_ms: Option<i64>,
    /// The endpoint has asked for no requests before this time.
    #[n(3)]
    pub(crate) quiet_until_ms: Option<i64>,
}
