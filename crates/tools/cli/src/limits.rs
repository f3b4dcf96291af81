//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum size of a topics file or a schema file, in bytes.
pub(crate) const TOPICS_FILE_BYTES_MAX: usize = 512 << 20;
/// Maximum number of versions, and of subjects, that `flotilla schema import` reads from another registry.
pub(crate) const IMPORT_VERSIONS_MAX: usize = 200_000;
/// Maximum size of the schemas that `flotilla schema import` reads from another registry, in bytes.
pub(crate) const IMPORT_BYTES_MAX: usize = 128 << 20;
/// Maximum time for which `flotilla schema import` reads another registry, in milliseconds.
pub(crate) const IMPORT_READ_MS_MAX: usize = 3_600_000;
