//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum size of a topics file or a schema file, in bytes.
pub(crate) const TOPICS_FILE_BYTES_MAX: usize = 512 << 20;
