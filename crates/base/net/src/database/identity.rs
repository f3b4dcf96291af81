//! The certificate of a client of a database, and its key.

use std::path::{Path, PathBuf};

use flotilla_dial::{TlsError, pem};
use pkcs8::pkcs5::pbes2::Kdf;
use pkcs8::{EncryptedPrivateKeyInfoRef, SecretDocument};
use rustls::InconsistentKeys;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use super::certificate::Certificate;

const ENCRYPTED_BEGIN: &str = "-----BEGIN ENCRYPTED PRIVATE KEY-----";
const ENCRYPTED_END: &str = "-----END ENCRYPTED PRIVATE KEY-----";
/// The key is decrypted for each connection. OpenSSL's defaults are 2,048 iterations, and 2^17 for the product of the
/// parameters of scrypt.
const ITERATIONS_MAX: u32 = 1_000_000;
const SCRYPT_COST_MAX: u128 = 1 << 19;
const CONVERT: &str = "convert it with `openssl pkcs8 -topk8 -v2 aes-256-cbc`";

/// Files in PEM or DER format.
#[derive(Clone)]
pub struct ClientIdentity {
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// For a key that is encrypted.
    pub password: Option<String>,
}

impl ClientIdentity {
    pub(super) fn load(&self) -> Result<CertifiedKey, TlsError> {
        let file = read(&self.certificate)?;
        let chain = match Certificate::parse(&file) {
            Ok(_) => vec![CertificateDer::from(file.clone())],
            Err(_) => pem::certificates_in(&self.certificate, &file)?,
        };
        let key = pem::provider().key_provider.load_private_key(self.key()?);
        let key = key.map_err(|error| self.unusable(&error.to_string()))?;
        // rustls compares the keys only for certificates of version 3.
        let own = chain.first().and_then(|der| Certificate::parse(der).ok());
        let is_pair = own
            .zip(key.public_key())
            .is_some_and(|(own, public)| own.0.public_key().raw == public.as_ref());
        if !is_pair {
            return Err(TlsError::Pair {
                certificate: self.certificate.clone(),
                key: self.key.clone(),
                source: InconsistentKeys::KeyMismatch.into(),
            });
        }
        Ok(CertifiedKey::new(chain, key))
    }

    fn key(&self) -> Result<PrivateKeyDer<'static>, TlsError> {
        let file = read(&self.key)?;
        if let Ok(encrypted) = EncryptedPrivateKeyInfoRef::try_from(file.as_slice()) {
            return self.decrypt(&encrypted);
        }
        let text = String::from_utf8_lossy(&file);
        if let (Some(start), Some(end)) = (text.find(ENCRYPTED_BEGIN), text.find(ENCRYPTED_END)) {
            let block = text.get(start..end + ENCRYPTED_END.len());
            let unknown = || self.unusable(&format!("its encryption is not supported: {CONVERT}"));
            let document = SecretDocument::from_pem(block.unwrap_or_default());
            let (_, document) = document.map_err(|_| unknown())?;
            let encrypted = EncryptedPrivateKeyInfoRef::try_from(document.as_bytes());
            return self.decrypt(&encrypted.map_err(|_| unknown())?);
        }
        if text.contains("Proc-Type: 4,ENCRYPTED") {
            return Err(self.unusable(&format!("it has OpenSSL's old encryption: {CONVERT}")));
        }
        // An ASN.1 sequence.
        if file.first() != Some(&0x30) || text.contains("-----BEGIN") {
            return pem::key_in(&self.key, &file);
        }
        let key = PrivateKeyDer::try_from(file.as_slice()).map_err(|_| {
            self.unusable(
                "it is not a private key: extract one from PKCS #12 with `openssl pkcs12 -nocerts`",
            )
        });
        Ok(key?.clone_key())
    }

    fn decrypt(
        &self,
        encrypted: &EncryptedPrivateKeyInfoRef<'_>,
    ) -> Result<PrivateKeyDer<'static>, TlsError> {
        let Some(password) = &self.password else {
            return Err(self.unusable("it is encrypted: set database.sslpassword"));
        };
        let scheme = encrypted.encryption_algorithm.pbes2();
        let is_supported = match scheme.map(|scheme| &scheme.kdf) {
            Some(Kdf::Pbkdf2(kdf)) => kdf.iteration_count <= ITERATIONS_MAX,
            Some(Kdf::Scrypt(kdf)) => {
                let blocks = u128::from(kdf.block_size) * u128::from(kdf.parallelization);
                u128::from(kdf.cost_parameter) * blocks <= SCRYPT_COST_MAX
            }
            _ => false,
        };
        if !is_supported {
            return Err(self.unusable(&format!("its encryption is not supported: {CONVERT}")));
        }
        let key = encrypted.decrypt(password);
        let key = key.map_err(|_| self.unusable("database.sslpassword does not decrypt it"))?;
        Ok(PrivateKeyDer::Pkcs8(key.as_bytes().to_vec().into()))
    }

    fn unusable(&self, reason: &str) -> TlsError {
        TlsError::Certificate {
            file: self.key.clone(),
            reason: format!("cannot use the key: {reason}"),
        }
    }
}

fn read(file: &Path) -> Result<Vec<u8>, TlsError> {
    std::fs::read(file).map_err(|source| TlsError::Read {
        file: file.to_owned(),
        source,
    })
}
