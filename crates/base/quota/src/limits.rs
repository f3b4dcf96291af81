//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Time for which a principal can save up an unused rate, in milliseconds.
pub const QUOTA_BURST_MS: u64 = 1_000;
/// Maximum number of principals with metrics of their own on one node. Further ones share the label `_other`.
pub const METERED_PRINCIPALS_MAX: usize = 500;
