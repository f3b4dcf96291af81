//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum nesting depth of a filter expression. Each operator is a level.
pub(crate) const FILTER_DEPTH_MAX: usize = 50;
