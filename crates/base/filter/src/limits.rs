//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum nesting depth of a filter expression. Each operator is a level.
pub(crate) const FILTER_DEPTH_MAX: usize = 50;
/// Maximum number of steps that a filter expression takes whatever the message is. Each operator and each value is a step.
pub(crate) const FILTER_FIXED_STEPS_MAX: u64 = 100_000;
/// Number of steps that a filter can take for a message of any size.
pub(crate) const FILTER_STEPS_BASE: u64 = 500_000;
/// Number of further steps that a filter can take for each byte of a message.
pub(crate) const FILTER_STEPS_PER_BYTE: u64 = 100;
/// Maximum number of steps that a filter can take for one message.
pub(crate) const FILTER_STEPS_MAX: u64 = 20_000_000;
/// Maximum size of the values that a filter builds and copies for one message at a time, in bytes.
pub(crate) const FILTER_MEMORY_BYTES_MAX: u64 = 64 << 20;
