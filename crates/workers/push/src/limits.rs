//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum number of steps in the trace of one message by one subscription. The latest ones are kept.
pub(crate) const TRACE_STEPS_MAX: usize = 1_000;

/// Maximum number of messages of a subscription that are read but not finished. Then reading pauses.
pub(crate) const SUBSCRIPTION_OPEN_MAX: usize = 100_000;
/// Maximum length of the response that a dead letter contains, in bytes.
pub(crate) const RESPONSE_EXCERPT_BYTES_MAX: usize = 1 << 10;
/// Number of the latest rewinds and redrives of a subscription whose outcomes are kept.
pub(crate) const REQUEST_OUTCOMES_MAX: usize = 16;
/// Maximum number of calls that wait for the messages of one queue. Further ones are refused with `OVERLOADED`.
pub(crate) const QUEUE_RECEIVERS_MAX: usize = 1_000;
/// Maximum size of the leased messages of a queue, in bytes. It is a quarter of this while the node is short of memory.
pub(crate) const QUEUE_LEASED_BYTES_MAX: usize = 128 << 20;
/// Maximum time for which renewals keep a message of a queue leased, in milliseconds.
pub(crate) const QUEUE_LEASE_MS_MAX: u64 = 12 * 60 * 60 * 1_000;
/// Maximum number of attempts beyond `max_attempts`, for a message of a queue whose last attempt was lost together with others.
pub(crate) const QUEUE_EXTRA_ATTEMPTS_MAX: u32 = 5;
/// Maximum size of the messages of a queue whose expired leases can still be accepted, in bytes. The oldest are forgotten.
pub(crate) const QUEUE_EXPIRED_BYTES_MAX: usize = 32 << 20;
