//! Network connections: connection limits, TLS, and certificates.
//!
//! ```text
//!   files ──► Keyring ──► Security ──► Listener ──► Connection ──► RemoteCertificate
//!               │            of a port     with a limit      of the client, if it has one
//!               └──► dial: connections to other nodes, with the same certificate
//!
//!   ClientTls: TLS for clients
//! ```
//!
//! All cryptography is provided by rustls with aws-lc-rs. TLS verifies a certificate before its names are read.
//! Other crates decide what the names permit.

mod authority;
mod certificate;
mod client;
mod database;
mod dial;
mod error;
mod keyring;
mod listener;
mod outbound;
mod pem;
mod stream;

pub use authority::{DevAuthority, DevAuthorityError, IssuedFor};
pub use certificate::{CertificateNames, NodeDomain, RemoteCertificate};
pub use client::{ClientTls, ClientTlsFiles};
pub use database::{DatabaseTls, ServerCheck};
pub use dial::{Source, connect_tcp};
pub use error::TlsError;
pub use keyring::{ClientCertificates, KeyFiles, Keyring, KeyringFiles, PortKind, Security};
pub use listener::{Connection, Listener, PortLimits, RefusalMessages};
pub use outbound::{
    AllowedNetworks, FoundAddresses, HostLookup, NamedPem, NetworkError, OutboundCertificates,
    OutboundClient, OutboundError, OutboundRequest, OutboundResponse, SystemLookup, check_url,
};
