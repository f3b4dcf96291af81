//! Errors of certificates and keys.

use std::io;
use std::path::PathBuf;

/// Why certificate or key files cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("cannot read {}", .file.display())]
    Read { file: PathBuf, source: io::Error },
    #[error("{} contains no certificate in PEM format (-----BEGIN CERTIFICATE-----)", .file.display())]
    NoCertificate { file: PathBuf },
    #[error("{} contains no private key in PEM format (-----BEGIN PRIVATE KEY-----)", .file.display())]
    NoKey { file: PathBuf },
    #[error("{}: {reason}", .file.display())]
    Certificate { file: PathBuf, reason: String },
    #[error("the certificate in {} does not match the key in {}", .certificate.display(), .key.display())]
    Pair {
        certificate: PathBuf,
        key: PathBuf,
        source: rustls::Error,
    },
    #[error("{} does not contain a usable certificate authority: {reason}", .file.display())]
    Authority { file: PathBuf, reason: String },
    #[error(
        "the operating system has no trusted certificate authorities: install the package ca-certificates, or \
         specify a file with them"
    )]
    NoSystemAuthorities,
    #[error(
        "{} is not a certificate for this node only: it must have the DNS name {expected}, and no name of \
         another node",
        .file.display()
    )]
    NotANode { file: PathBuf, expected: String },
    #[error(transparent)]
    Rustls(#[from] rustls::Error),
}
