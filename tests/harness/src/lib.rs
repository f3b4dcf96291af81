//! The library of the integration tests.
//!
//! ```text
//!   Cluster ── real processes ◄── workload ── History ── checks of the guarantees
//! ```
//!
//! This crate does not depend on the implementation of a node. The tests use Flotilla like its users: through the
//! binary, its ports and the public client.

#![expect(
    clippy::print_stderr,
    reason = "a test that fails says on stderr where to look"
)]

pub mod cluster;
pub mod condition;
pub mod endpoint;
pub mod group_worker;
pub mod history;
pub mod http;
pub mod issuer;
pub mod phase;
pub mod postgres;
pub mod replicas;
pub mod stream;
pub mod text;
mod tls_port;
pub mod volume;
pub mod workload;
