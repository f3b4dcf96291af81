//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Number of connections that a port for clients accepts beyond its limit, for administrators and health checks.
pub(crate) const RESERVED_CONNECTIONS_MAX: usize = 64;
/// Maximum number of these connections from one address.
pub(crate) const RESERVED_CONNECTIONS_PER_ADDRESS_MAX: usize = 16;

/// Time for which a client can hold memory without sending or reading while other requests wait for it, in milliseconds.
pub(crate) const MEMORY_STALL_MS_MAX: u64 = 3_000;
/// Time for which a client can hold the memory of one request or response while other requests wait for it, in milliseconds.
pub(crate) const MEMORY_HOLD_MS_MAX: u64 = 120_000;
