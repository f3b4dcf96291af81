//! Outgoing connections: TCP, client TLS, and the PEM files that TLS needs.
//!
//! The public client depends on this crate, so it must not depend on anything that only a server needs. Listeners,
//! the certificates of nodes and outbound HTTP are in `flotilla-net`.

mod client_tls;
mod error;
pub mod pem;
mod tcp;

pub use client_tls::{ClientTls, ClientTlsFiles, KeyFiles, server_name};
pub use error::TlsError;
pub use tcp::{Source, connect_tcp};
