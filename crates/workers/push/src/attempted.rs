//! An attempt that has ended: a request to the endpoint, or a lease.

use std::time::Duration;

use flotilla_client::Timestamp;

use crate::backlog::{Message, Operation};
use crate::endpoint::Ended;

pub(crate) struct Attempted {
    pub(crate) operation: Operation,
    pub(crate) message: Message,
    /// The number of the attempt, from 1.
    pub(crate) attempt: u32,
    pub(crate) started_at: Timestamp,
    pub(crate) duration: Duration,
    pub(crate) ended: Ended,
    /// See [`Attempts::is_outdated`](crate::attempts::Attempts::is_outdated).
    pub(crate) corrections: u64,
}
