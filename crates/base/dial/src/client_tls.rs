//! TLS for clients.

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::error::TlsError;
use crate::pem;

/// The certificate files of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientTlsFiles {
    /// Trusted certificate authorities, in PEM format. Default: those of the operating system.
    pub authorities: Option<PathBuf>,
    /// The client certificate and its key. Default: none.
    pub own: Option<KeyFiles>,
}

/// A certificate, followed by those of intermediate authorities, and its private key. Both are in PEM format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyFiles {
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// TLS settings for connections to nodes. Cheap to clone.
#[derive(Clone)]
pub struct ClientTls(Arc<ClientConfig>);

impl ClientTls {
    /// Reads the files. They are not read again later.
    pub fn load(files: &ClientTlsFiles) -> Result<Self, TlsError> {
        let roots = match &files.authorities {
            Some(file) => pem::authorities(file)?,
            None => pem::system_authorities()?,
        };
        let builder = ClientConfig::builder_with_provider(pem::provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        let mut config = match &files.own {
            None => builder.with_no_client_auth(),
            Some(own) => {
                let (chain, key) = (pem::certificates(&own.certificate)?, pem::key(&own.key)?);
                let config = builder.with_client_auth_cert(chain, key);
                config.map_err(|source| TlsError::Pair {
                    certificate: own.certificate.clone(),
                    key: own.key.clone(),
                    source,
                })?
            }
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Self(Arc::new(config)))
    }

    /// The same settings for protocols other than gRPC.
    #[must_use]
    pub fn without_http_2(&self) -> Self {
        let mut config = ClientConfig::clone(&self.0);
        config.alpn_protocols = Vec::new();
        Self(Arc::new(config))
    }

    /// Performs the handshake. The certificate of the other end must contain `host`, which may be an IP
    /// address.
    pub async fn connect(&self, host: &str, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let connector = TlsConnector::from(Arc::clone(&self.0));
        connector.connect(server_name(host)?, stream).await
    }
}

impl fmt::Debug for ClientTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClientTls")
    }
}

/// The name that the certificate of the other end must contain.
pub fn server_name(host: &str) -> io::Result<ServerName<'static>> {
    ServerName::try_from(host.to_owned())
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, format!("{host:?}: {error}")))
}
