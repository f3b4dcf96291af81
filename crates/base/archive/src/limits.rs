//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum size of a recovery point, or of the metadata that it refers to, in bytes before compression.
pub const POINT_BYTES_MAX: usize = 256 << 20;
/// Maximum number of deleted topics that a restore finds without being given a time.
pub const DELETED_TOPICS_MAX: usize = 1_000;
