//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum size of a key or a value that is decoded to JSON, in bytes.
pub const DECODED_BYTES_MAX: usize = 8 << 20;
/// Maximum memory for the parsed schemas of one subscription or one reader, in bytes. A larger schema is kept alone.
pub const DECODER_CACHE_BYTES_MAX: usize = 16 << 20;
/// Maximum memory for the parsed schemas of records that are decoded together, in bytes.
pub const LOADED_SCHEMAS_BYTES_MAX: usize = 128 << 20;
