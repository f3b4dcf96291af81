//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Default time for which a message id is remembered, in milliseconds.
pub const DEDUPLICATION_WINDOW_MS_DEFAULT: u32 = 10 * 60 * 1_000;
/// Maximum time for which a message id can be remembered, in milliseconds.
pub const DEDUPLICATION_WINDOW_MS_MAX: u32 = 24 * 60 * 60 * 1_000;

/// Default minimum delay of a scheduled message, in milliseconds.
pub const SCHEDULED_DELAY_MIN_MS_DEFAULT: u64 = 5 * 60 * 1_000;
/// Maximum delay of a scheduled message, in milliseconds.
pub const SCHEDULED_DELAY_MS_MAX: u64 = 366 * 24 * 60 * 60 * 1_000;
