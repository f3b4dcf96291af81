//! The fixed limits of this crate's interfaces.

/// Maximum size of the schemas in one response of the schema registry's `GET /schemas`, in bytes.
pub(crate) const SCHEMA_LIST_BYTES_MAX: usize = 16 << 20;
