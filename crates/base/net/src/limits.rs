//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Number of connections that a port for clients accepts beyond its limit, for administrators and health checks.
pub(crate) const RESERVED_CONNECTIONS_MAX: usize = 64;
/// Maximum number of these connections from one address.
pub(crate) const RESERVED_CONNECTIONS_PER_ADDRESS_MAX: usize = 16;

/// Time for which a client can hold memory without sending or reading while other requests wait for it, in milliseconds.
pub(crate) const MEMORY_STALL_MS_MAX: u64 = 3_000;
/// Time for which a client can hold the memory of one request or response while other requests wait for it, in milliseconds.
pub(crate) const MEMORY_HOLD_MS_MAX: u64 = 120_000;

/// Time after which a connection is closed if it has not authenticated, in milliseconds.
pub const UNAUTHENTICATED_MS_MAX: u64 = 60_000;
/// Maximum size of a request, or of all data of an HTTP/2 connection, that is read before the connection has authenticated,
/// in bytes.
pub const UNAUTHENTICATED_BYTES_MAX: usize = 64 << 10;
/// Maximum number of concurrent gRPC calls that need no credentials, such as health checks, on a connection that has not
/// authenticated.
pub const UNAUTHENTICATED_CALLS_MAX: usize = 8;

/// Age from which a connection to an endpoint gets no more requests after its next one, in milliseconds. It is also closed
/// after this time without a request. A change of DNS therefore takes effect within twice this time.
pub const OUTBOUND_CONNECTION_AGE_MS_MAX: u64 = 25_000;
/// Maximum number of headers in a request to an endpoint.
pub const OUTBOUND_HEADERS_MAX: usize = 4_096;
