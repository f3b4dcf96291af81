//! TLS for connections to databases. It accepts the certificates and keys that libpq accepts.

pub(crate) mod certificate;
pub(crate) mod chain;
mod identity;
mod verifier;

use std::io;
use std::path::Path;
use std::sync::Arc;

use flotilla_dial::{TlsError, pem, server_name};
use rustls::sign::SingleCertAndKey;
use rustls::{AlertDescription, CertificateError, ClientConfig, PeerMisbehaved};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

pub use self::identity::ClientIdentity;
pub use self::verifier::ServerCheck;
pub(crate) use self::verifier::{Verifier, readable};

/// TLS settings for connections to a database server.
pub struct DatabaseTls(Arc<ClientConfig>);

impl DatabaseTls {
    /// Reads the files. Without `authorities`, those of the operating system are trusted.
    pub fn load(
        check: ServerCheck,
        authorities: Option<&Path>,
        identity: Option<&ClientIdentity>,
    ) -> Result<Self, TlsError> {
        let builder = ClientConfig::builder_with_provider(pem::provider())
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Verifier::load(check, authorities)?));
        let config = match identity {
            None => builder.with_no_client_auth(),
            Some(identity) => {
                let resolver = SingleCertAndKey::from(identity.load()?);
                builder.with_client_cert_resolver(Arc::new(resolver))
            }
        };
        Ok(Self(Arc::new(config)))
    }

    /// The data with which a login proves that both ends see the same certificate of the server.
    pub fn channel_binding<S>(stream: &TlsStream<S>) -> Option<Vec<u8>> {
        let der = stream.get_ref().1.peer_certificates()?.first()?;
        certificate::Certificate::parse(der).ok()?.binding_hash()
    }

    pub async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        host: &str,
        stream: S,
    ) -> io::Result<TlsStream<S>> {
        let connector = TlsConnector::from(Arc::clone(&self.0));
        let connected = connector.connect(server_name(host)?, stream).await;
        connected.map_err(with_advice)
    }
}

/// The errors of rustls do not say what to do about algorithms that it lacks.
fn with_advice(error: io::Error) -> io::Error {
    let advice = match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            "put the authority of the certificate into database.sslrootcert. If it is there, it may have signed with SHA-1, \
             or with RSA-PSS and a salt of another length than the hash: sign the certificate again with `openssl x509 -req \
             -sha256`, and for RSA-PSS add `-sigopt rsa_pss_saltlen:digest`"
        }
        Some(
            rustls::Error::AlertReceived(AlertDescription::HandshakeFailure)
            | rustls::Error::PeerMisbehaved(PeerMisbehaved::SignedKxWithWrongAlgorithm),
        ) => {
            "allow TLS 1.3 on the server (ssl_max_protocol_version), and give it a key of the type RSA, RSA-PSS, ECDSA with \
             a NIST curve, or Ed25519"
        }
        _ => return error,
    };
    io::Error::new(error.kind(), format!("{error}: {advice}"))
}
