//! TLS for connections to databases.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_dial::{TlsError, pem, server_name};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, SignatureScheme};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// What is checked about the certificate of a database server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerCheck {
    /// Nothing. The connection is encrypted, but the server can be anyone.
    Off,
    /// That a trusted authority has signed it.
    Authority,
    /// Also that it contains the name of the host.
    AuthorityAndName,
}

/// TLS settings for connections to a database server.
pub struct DatabaseTls(Arc<ClientConfig>);

impl DatabaseTls {
    /// Reads the files. `own` is the certificate of the client and its key.
    pub fn load(
        check: ServerCheck,
        authorities: Option<&Path>,
        own: Option<(&PathBuf, &PathBuf)>,
    ) -> Result<Self, TlsError> {
        let verifier = Verifier {
            check,
            provider: pem::provider(),
            authorities: match check {
                ServerCheck::Off => None,
                ServerCheck::Authority | ServerCheck::AuthorityAndName => {
                    let roots = match authorities {
                        Some(file) => pem::authorities(file)?,
                        None => pem::system_authorities()?,
                    };
                    let builder =
                        WebPkiServerVerifier::builder_with_provider(roots, pem::provider());
                    let verifier = builder.build().map_err(|error| TlsError::Authority {
                        file: authorities.map(Path::to_owned).unwrap_or_default(),
                        reason: error.to_string(),
                    })?;
                    Some(verifier)
                }
            },
        };
        let builder = ClientConfig::builder_with_provider(pem::provider())
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let config = match own {
            None => builder.with_no_client_auth(),
            Some((certificate, key)) => {
                let (chain, private_key) = (pem::certificates(certificate)?, pem::key(key)?);
                let config = builder.with_client_auth_cert(chain, private_key);
                config.map_err(|source| TlsError::Pair {
                    certificate: certificate.clone(),
                    key: key.clone(),
                    source,
                })?
            }
        };
        Ok(Self(Arc::new(config)))
    }

    pub async fn connect(&self, host: &str, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let connector = TlsConnector::from(Arc::clone(&self.0));
        connector.connect(server_name(host)?, stream).await
    }
}

#[derive(Debug)]
struct Verifier {
    check: ServerCheck,
    authorities: Option<Arc<WebPkiServerVerifier>>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(authorities) = &self.authorities else {
            return Ok(ServerCertVerified::assertion());
        };
        // The name is checked last, so all other checks have succeeded if it is the reason for the refusal.
        let verified = authorities.verify_server_cert(certificate, intermediates, name, ocsp, now);
        match verified {
            Err(rustls::Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.check == ServerCheck::Authority => Ok(ServerCertVerified::assertion()),
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}
