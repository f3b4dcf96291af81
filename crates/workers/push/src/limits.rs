//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum number of steps in the trace of one message by one subscription. The latest ones are kept.
pub(crate) const TRACE_STEPS_MAX: usize = 1_000;

/// Maximum number of messages of a subscription that are read but not finished. Then reading pauses.
pub(crate) const SUBSCRIPTION_OPEN_MAX: usize = 100_000;
/// Maximum length of the response that a dead letter contains, in bytes.
pub(crate) const RESPONSE_EXCERPT_BYTES_MAX: usize = 1 << 10;
/// Number of the latest rewinds and redrives of a subscription whose outcomes are kept.
pub(crate) const REQUEST_OUTCOMES_MAX: usize = 16;
