//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum size of the headers of a record after `HeaderFrom`, of its key after `ValueToKey`, and of the names that `Flatten`
/// makes for it, in bytes.
pub const TRANSFORM_GROWTH_BYTES_MAX: usize = 16 << 20;
/// Maximum depth of the objects that `Flatten` resolves.
pub const FLATTEN_DEPTH_MAX: usize = 64;
