//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Default maximum number of concurrent connections to one gRPC port.
pub(crate) const GRPC_CONNECTIONS_MAX: usize = 4_096;
/// Default time limit for the HTTP/2 handshake of a new gRPC connection, in milliseconds.
pub(crate) const GRPC_HANDSHAKE_TIMEOUT_MS: u64 = 10_000;
