//! Reads the certificates of a truststore of Java, in the format JKS or PKCS #12 (RFC 7292).
//!
//! The file is trusted like a PEM file, so its checksum is not verified.

use bytes::Buf;
use pkcs8::ObjectIdentifier;
use pkcs8::der::{AnyRef, Decode};
use pkcs8::pkcs5::EncryptionScheme;
use pkcs8::pkcs5::pbes2::Kdf;

/// The magic number and the version.
const JKS_START: &[u8] = b"\xfe\xed\xfe\xed\0\0\0\x02";
const JKS_KEY: u32 = 1;
const JKS_CERTIFICATE: u32 = 2;
const PLAIN_CONTENT: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.1");
const CERTIFICATE_BAG: ObjectIdentifier =
    ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.10.1.3");
/// Java's default is 10,000.
const ITERATIONS_MAX: u32 = 1_000_000;
const CONVERT: &str = "write its certificates to a file with `keytool -list -rfc -keystore STORE > ca.pem`, and name that file";

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TruststoreError {
    #[error("it is damaged, or its format is not JKS, PKCS #12 or PEM: {CONVERT}")]
    Format,
    #[error("its encryption is not supported: {CONVERT}")]
    Encryption,
    #[error("ssl.truststore.password does not decrypt it")]
    Password,
    #[error("it has no certificates")]
    Empty,
}

/// Each is in DER format.
pub(super) fn certificates(store: &[u8], password: &str) -> Result<Vec<Vec<u8>>, TruststoreError> {
    let found = match store.strip_prefix(JKS_START) {
        Some(entries) => read_jks(entries).ok_or(TruststoreError::Format)?,
        None => read_pkcs12(store, password)?,
    };
    if found.is_empty() {
        return Err(TruststoreError::Empty);
    }
    Ok(found)
}

fn read_jks(mut entries: &[u8]) -> Option<Vec<Vec<u8>>> {
    let rest = &mut entries;
    let mut found = Vec::new();
    for _ in 0..rest.try_get_u32().ok()? {
        let kind = rest.try_get_u32().ok()?;
        let _alias = jks_field(rest, 2)?;
        let _created_at = rest.try_get_u64().ok()?;
        let chain_length = match kind {
            JKS_CERTIFICATE => 1,
            JKS_KEY => {
                let _key = jks_field(rest, 4)?;
                rest.try_get_u32().ok()?
            }
            _ => return None,
        };
        for nth in 0..chain_length {
            let _format = jks_field(rest, 2)?;
            let certificate = jks_field(rest, 4)?;
            // Java trusts the certificate of a key, but not its issuers.
            if nth == 0 {
                found.push(certificate.to_vec());
            }
        }
    }
    Some(found)
}

fn jks_field<'a>(rest: &mut &'a [u8], length_bytes: usize) -> Option<&'a [u8]> {
    let length = rest.try_get_uint(length_bytes).ok()?;
    rest.split_off(..length as usize)
}

fn read_pkcs12(store: &[u8], password: &str) -> Result<Vec<Vec<u8>>, TruststoreError> {
    let mut found = Vec::new();
    // PFX, authSafe, content, OCTET STRING, AuthenticatedSafe
    for info in elements(descend(store, &[0, 1, 1, 0, 0])?.value())? {
        let (kind, content) = typed(info)?;
        let safe = if kind == PLAIN_CONTENT.as_bytes() {
            content.value().to_vec()
        } else {
            decrypt(content, password)?
        };
        for bag in elements(descend(&safe, &[0])?.value())? {
            let (kind, content) = typed(bag)?;
            if kind == CERTIFICATE_BAG.as_bytes() {
                let (_format, certificate) = typed(content)?;
                found.push(certificate.value().to_vec());
            }
        }
    }
    Ok(found)
}

fn decrypt(encrypted_data: AnyRef<'_>, password: &str) -> Result<Vec<u8>, TruststoreError> {
    let algorithm = descend(encrypted_data.value(), &[1, 1])?;
    let ciphertext = descend(encrypted_data.value(), &[1, 2])?;
    let scheme: EncryptionScheme = algorithm
        .decode_as()
        .map_err(|_| TruststoreError::Encryption)?;
    match scheme.pbes2().map(|parameters| &parameters.kdf) {
        Some(Kdf::Pbkdf2(kdf)) if kdf.iteration_count <= ITERATIONS_MAX => {}
        _ => return Err(TruststoreError::Encryption),
    }
    match scheme.decrypt(password, ciphertext.value()) {
        // A wrong password sometimes gives a valid padding.
        Ok(safe) if AnyRef::from_der(&safe).is_ok() => Ok(safe),
        _ => Err(TruststoreError::Password),
    }
}

/// Splits a structure that has an object identifier, and then a value in an explicit tag.
fn typed(structure: AnyRef<'_>) -> Result<(&[u8], AnyRef<'_>), TruststoreError> {
    let kind = descend(structure.value(), &[0])?;
    Ok((kind.value(), descend(structure.value(), &[1, 0])?))
}

/// The path has the index of an element for each level.
fn descend<'a>(mut der: &'a [u8], path: &[usize]) -> Result<AnyRef<'a>, TruststoreError> {
    let mut element = AnyRef::NULL;
    for index in path {
        element = *elements(der)?.get(*index).ok_or(TruststoreError::Format)?;
        der = element.value();
    }
    Ok(element)
}

fn elements(mut der: &[u8]) -> Result<Vec<AnyRef<'_>>, TruststoreError> {
    let mut found = Vec::new();
    while !der.is_empty() {
        let (element, rest) = AnyRef::from_der_partial(der).map_err(|_| TruststoreError::Format)?;
        found.push(element);
        der = rest;
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jks_is_read_unless_it_is_cut_off() {
        let entries = b"\0\0\0\x01\0\0\0\x02\0\x02ca\0\0\0\0\0\0\0\0\0\x05X.509\0\0\0\x03der";
        let store = [JKS_START, entries].concat();
        assert_eq!(certificates(&store, ""), Ok(vec![b"der".to_vec()]));
        for length in 0..store.len() {
            assert_eq!(
                certificates(&store[..length], ""),
                Err(TruststoreError::Format)
            );
        }
    }
}
