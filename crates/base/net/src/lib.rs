//! Network connections: connection limits, TLS, certificates, and the [`Conditions`] with which a node reports its problems.
//!
//! ```text
//!   files ──► Keyring ──► Security ──► Listener ──► Connection ──► RemoteCertificate
//!               │            of a port     with a limit      of the client, if it has one
//!               └──► dial: connections to other nodes, with the same certificate
//! ```
//!
//! The [`memory`] budget is here too, because most memory is held for connections, and is reclaimed by closing them.
//!
//! [`essential()`] marks the tasks whose panic stops the node, and [`WakeGate`] spares the parts of a connection needless polls.
//!
//! Dialling and TLS for clients are re-exported from `flotilla-dial`.
//!
//! All cryptography is provided by rustls with aws-lc-rs. TLS verifies a certificate before its names are read.
//! Other crates decide what the names permit.

mod admission;
mod authority;
mod certificate;
mod client_verifier;
mod conditions;
mod connection;
mod database;
mod distinguished_name;
mod essential;
pub mod expiry;
mod keyring;
pub mod limits;
mod listener;
pub mod memory;
mod open_files;
mod outbound;
mod port;
mod stream;
#[cfg(test)]
mod tests;
mod wake_gate;

pub use admission::Admission;
pub use authority::{DevAuthority, DevAuthorityError, IssuedFor};
pub use certificate::{CertificateNames, NodeDomain, RemoteCertificate, SUBJECT_NAME_PREFIX};
pub use client_verifier::is_refused_certificate;
pub use conditions::{Condition, Conditions};
pub use connection::{ConnectionHandle, PortFullError, Role};
pub use database::{ClientIdentity, DatabaseTls, ServerCheck};
pub use essential::{essential, is_in_essential_task};
pub use flotilla_dial::{ClientTls, ClientTlsFiles, KeyFiles, Source, TlsError, connect_tcp};
pub use keyring::{ClientCertificates, Keyring, KeyringFiles, PortKind, Security};
pub use listener::{Connection, Listener, PortLimits, RefusalMessages};
pub use open_files::set_open_files_max;
pub use outbound::{
    AllowedNetworks, FoundAddresses, HostLookup, NamedPem, NetworkError, OutboundCertificates,
    OutboundClient, OutboundError, OutboundProxy, OutboundRequest, OutboundResponse, ProxyAddress,
    ProxyExceptions, ProxyLogin, SystemLookup, check_url,
};
pub use port::Port;
pub use wake_gate::{WakeGate, when_woken};
