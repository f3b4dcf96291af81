//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Default maximum number of concurrent connections to one gRPC port. It is lower on a node with less than 512 MiB.
pub(crate) const GRPC_CONNECTIONS_MAX: usize = 4_096;
/// Default time limit for the HTTP/2 handshake of a new gRPC connection, in milliseconds.
pub(crate) const GRPC_HANDSHAKE_TIMEOUT_MS: u64 = 10_000;
/// Minimum memory of a node, in bytes: its own, and that for one record of the largest size in each stage.
pub(crate) const NODE_MEMORY_BYTES_MIN: u64 = 128 << 20;
