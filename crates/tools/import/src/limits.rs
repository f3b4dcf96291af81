//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum size of a response that `flotilla import kafka` reads, in bytes.
pub(crate) const KAFKA_IMPORT_RESPONSE_BYTES_MAX: usize = 32 << 20;
/// Maximum number of items in the lists of such a response.
pub(crate) const KAFKA_IMPORT_RESPONSE_ITEMS_MAX: usize = 500_000;
/// Maximum number of offsets of groups in one import.
pub(crate) const KAFKA_IMPORT_OFFSETS_MAX: usize = 500_000;
/// Maximum number of keys of a partition that `verify` tracks, because only one side has compacted them.
pub(crate) const KAFKA_IMPORT_COMPACTED_KEYS_MAX: usize = 800_000;
