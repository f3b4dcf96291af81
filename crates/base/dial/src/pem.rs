//! Certificates and keys out of PEM files.

use std::path::Path;
use std::sync::Arc;

use flotilla_encoding::{PemError, pem_certificates, pem_private_key};
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::error::TlsError;

/// The cryptography provider of all TLS connections and signatures.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

fn read(file: &Path) -> Result<Vec<u8>, TlsError> {
    std::fs::read(file).map_err(|source| TlsError::Read {
        file: file.to_owned(),
        source,
    })
}

/// Reads a certificate followed by those of intermediate authorities.
pub fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    certificates_in(file, &read(file)?)
}

/// Like [`certificates`], for a string. Errors contain the name.
pub fn certificates_in(name: &Path, text: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let blocks = blocks(name, text)?.into_iter();
    Ok(blocks.map(|(_, found)| found).collect())
}

pub fn key(file: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    key_in(file, &read(file)?)
}

/// Like [`key`], for a string.
pub fn key_in(file: &Path, text: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    let found = pem_private_key(text).map_err(|error| unusable(file, &error))?;
    PrivateKeyDer::from_pem_slice(found.text.as_bytes()).map_err(|_| TlsError::Certificate {
        file: file.to_owned(),
        reason: format!(
            "line {}: the private key that begins here is invalid",
            found.line
        ),
    })
}

/// Reads all certificates of a file as trusted authorities.
pub fn authorities(file: &Path) -> Result<Arc<RootCertStore>, TlsError> {
    let mut roots = RootCertStore::empty();
    add_authorities(&mut roots, file, &read(file)?)?;
    Ok(Arc::new(roots))
}

/// Adds all certificates of a string as trusted authorities. Errors contain the name.
pub fn add_authorities(
    roots: &mut RootCertStore,
    file: &Path,
    text: &[u8],
) -> Result<(), TlsError> {
    for (line, authority) in blocks(file, text)? {
        roots.add(authority).map_err(|error| TlsError::Authority {
            file: file.to_owned(),
            reason: format!("line {line}: {error}"),
        })?;
    }
    Ok(())
}

/// The certificates of a file with their line numbers.
fn blocks(file: &Path, text: &[u8]) -> Result<Vec<(usize, CertificateDer<'static>)>, TlsError> {
    let found = pem_certificates(text)
        .map_err(|error| unusable(file, &error))?
        .into_iter()
        .map(|block| {
            let line = block.line;
            let read = CertificateDer::from_pem_slice(block.text.as_bytes()).map_err(|_| {
                TlsError::Certificate {
                    file: file.to_owned(),
                    reason: format!("line {line}: the certificate that begins here is invalid"),
                }
            });
            Ok((line, read?))
        });
    found.collect()
}

fn unusable(file: &Path, error: &PemError) -> TlsError {
    let file = file.to_owned();
    match error {
        PemError::NoCertificate => TlsError::NoCertificate { file },
        PemError::NoKey => TlsError::NoKey { file },
        error => TlsError::Certificate {
            file,
            reason: error.to_string(),
        },
    }
}

/// The trusted authorities of the operating system.
pub fn system_authorities() -> Result<Arc<RootCertStore>, TlsError> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if roots.is_empty() {
        Err(TlsError::NoSystemAuthorities)
    } else {
        Ok(Arc::new(roots))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A certificate of an authority in PEM form, and its key.
    fn authority() -> (String, String) {
        let key = rcgen::KeyPair::generate().unwrap();
        let params = rcgen::CertificateParams::new(Vec::new()).unwrap();
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    }

    #[test]
    fn all_authorities_of_a_file_are_read_or_an_error_is_returned() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("ca.pem");
        let ((first, key), (second, _)) = (authority(), authority());
        for text in [
            format!("{first}{second}"),
            format!("{}{second}", first.trim_end()),
            format!("\u{feff}{first}\u{feff}{second}").replace('\n', "\r\n"),
        ] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(authorities(&file).unwrap().len(), 2);
        }
        let damaged = format!("{first}{}", second.replacen("MII", "", 1));
        std::fs::write(&file, damaged).unwrap();
        let refused = authorities(&file).unwrap_err().to_string();
        let line = first.lines().count() + 1;
        assert!(refused.contains(&format!("line {line}: ")), "{refused}");

        std::fs::write(&file, key.replace('\n', "\\n")).unwrap();
        let refused = super::key(&file).unwrap_err().to_string();
        assert!(
            refused.ends_with("replace it with line breaks"),
            "{refused}"
        );
    }
}
