//! The certificates and keys of a node. They are read from files, and reloaded when the files change.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use flotilla_dial::{KeyFiles, TlsError, pem, server_name};
use flotilla_types::{ErrorChain, NodeId};
use metrics::{Counter, counter, describe_counter};
use parking_lot::RwLock;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;

use crate::certificate::{CertificateNames, NodeDomain};
use crate::client_verifier::ClientVerifier;
use crate::conditions::Conditions;
use crate::expiry::{Bundle, Expiries, ExpiryWatch, Purpose};

const HTTP_1: &[u8] = b"http/1.1";
pub(crate) const HTTP_2: &[u8] = b"h2";
const FAILED: &str = "flotilla_tls_handshakes_failed_total";
/// Files that are still unusable and unchanged after this time are not just being written.
const WRITING_TIME: Duration = Duration::from_secs(1);
const REFUSED: &str = "certificate-refused";

/// The certificate files of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyringFiles {
    /// The certificate of this node. It is used for other nodes, and for clients unless there is a public one.
    pub node: KeyFiles,
    /// A separate certificate for clients that trust other authorities than the nodes do.
    pub public: Option<KeyFiles>,
    /// Trusted authorities for the certificates of nodes and clients.
    pub authorities: PathBuf,
}

/// Whether clients use certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientCertificates {
    /// Clients are not asked for a certificate.
    Off,
    /// Clients may use a certificate. An invalid one is refused.
    Optional,
    /// Connections without a certificate are refused.
    Required,
}

/// The protocol of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortKind {
    /// gRPC, for clients.
    Client,
    /// For the other nodes.
    Peer,
    Http,
    Text,
}

/// The current certificates of this node.
pub struct Keyring {
    node: NodeId,
    files: KeyringFiles,
    clients: ClientCertificates,
    domain: NodeDomain,
    current: RwLock<Loaded>,
}

/// TLS settings of a port. By default, connections are not encrypted.
#[derive(Clone, Default)]
pub struct Security(Option<(Arc<Keyring>, PortKind)>);

#[derive(Clone)]
struct Loaded {
    client: Arc<ServerConfig>,
    peer: Arc<ServerConfig>,
    http: Arc<ServerConfig>,
    text: Arc<ServerConfig>,
    /// For connections to other nodes.
    dial: Arc<ClientConfig>,
    dial_http_2: Arc<ClientConfig>,
    /// The certificate that clients get.
    presented: CertificateDer<'static>,
    _watches: [ExpiryWatch; 3],
    /// Modification times of the files.
    written: Vec<SystemTime>,
}

impl PortKind {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Peer => "peer",
            Self::Http => "http",
            Self::Text => "text",
        }
    }
}

impl Security {
    pub(crate) fn is_on(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn failed_handshakes(&self) -> Counter {
        match &self.0 {
            None => Counter::noop(),
            Some((_, port)) => counter!(FAILED, "port" => port.as_str()),
        }
    }

    pub fn of(keyring: &Arc<Keyring>, port: PortKind) -> Self {
        Self(Some((Arc::clone(keyring), port)))
    }

    pub(crate) fn config(&self) -> Option<Arc<ServerConfig>> {
        let (keyring, port) = self.0.as_ref()?;
        let current = keyring.current.read();
        Some(match port {
            PortKind::Client => current.client.clone(),
            PortKind::Peer => current.peer.clone(),
            PortKind::Http => current.http.clone(),
            PortKind::Text => current.text.clone(),
        })
    }
}

impl Keyring {
    /// Reads the files, and checks that certificates and keys match and that the certificate belongs to this
    /// node.
    pub fn load(
        node: NodeId,
        files: KeyringFiles,
        clients: ClientCertificates,
        domain: NodeDomain,
    ) -> Result<Self, TlsError> {
        describe_counter!(FAILED, "Connections whose TLS handshake failed");
        let loaded = Loaded::read(node, &files, clients, &domain)?;
        Ok(Self {
            node,
            files,
            clients,
            domain,
            current: RwLock::new(loaded),
        })
    }

    pub fn domain(&self) -> &NodeDomain {
        &self.domain
    }

    /// Whether the certificate for clients names this host or IP address.
    pub fn is_valid_for(&self, host: &str) -> bool {
        let current = self.current.read();
        match (
            ParsedCertificate::try_from(&current.presented),
            server_name(host),
        ) {
            (Ok(certificate), Ok(name)) => verify_server_name(&certificate, &name).is_ok(),
            _ => false,
        }
    }

    /// Reloads changed files, periodically and when `look` is notified, until it is cancelled. Open connections
    /// keep their certificates.
    pub async fn keep_fresh(
        self: Arc<Self>,
        interval: Duration,
        look: Arc<Notify>,
        conditions: Conditions,
        stop: CancellationToken,
    ) {
        // While files are being written, they may be incomplete.
        let mut unusable = None;
        let mut delay = interval;
        while stop
            .run_until_cancelled(tokio::time::timeout(delay, look.notified()))
            .await
            .is_some()
        {
            delay = interval;
            let keyring = self.clone();
            let reading = tokio::task::spawn_blocking(move || keyring.read_changed());
            match reading.await {
                // The files may have been put back.
                Ok(None) => conditions.clear(REFUSED, ""),
                Ok(Some((_, Ok(loaded)))) => {
                    *self.current.write() = loaded;
                    conditions.clear(REFUSED, "");
                    tracing::info!("certificates reloaded: new connections use them");
                }
                Ok(Some((written, Err(error)))) if unusable.as_ref() == Some(&written) => {
                    let message = format!(
                        "the changed certificates cannot be used: the previous ones stay in use, and a restart would fail: {}",
                        ErrorChain(&error)
                    );
                    conditions.raise(REFUSED, "", message);
                }
                Ok(Some((written, Err(_)))) => {
                    unusable = Some(written);
                    delay = interval.min(WRITING_TIME);
                }
                Err(_) => {}
            }
        }
    }

    /// Reads the files if they have changed, and returns their modification times and content.
    fn read_changed(&self) -> Option<(Vec<SystemTime>, Result<Loaded, TlsError>)> {
        let written = self.files.written();
        if written == self.current.read().written {
            return None;
        }
        let loaded = Loaded::read(self.node, &self.files, self.clients, &self.domain);
        Some((written, loaded))
    }

    /// Performs the handshake with another node. Both ends verify each other's certificate. `node` is the
    /// expected node, or `None` for any node of the cluster.
    pub async fn dial(
        &self,
        node: Option<NodeId>,
        is_http_2: bool,
        stream: TcpStream,
    ) -> io::Result<TlsStream<TcpStream>> {
        let config = {
            let current = self.current.read();
            if is_http_2 {
                current.dial_http_2.clone()
            } else {
                current.dial.clone()
            }
        };
        let name = match node {
            Some(node) => self.domain.name_of(node),
            None => self.domain.any_node().to_owned(),
        };
        let connector = TlsConnector::from(config);
        let stream = connector.connect(server_name(&name)?, stream).await?;
        // The name may have matched a wildcard, which is not accepted for nodes.
        let presented = stream.get_ref().1.peer_certificates();
        let names = presented.and_then(|chain| CertificateNames::read(chain.first()?));
        let found = names.and_then(|names| self.domain.node_in(&names));
        if found.is_some() && (node.is_none() || found == node) {
            Ok(stream)
        } else {
            Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!("the other end has no certificate whose only node name is {name}"),
            ))
        }
    }
}

impl KeyringFiles {
    fn all(&self) -> impl Iterator<Item = &Path> {
        let pairs = [Some(&self.node), self.public.as_ref()]
            .into_iter()
            .flatten();
        let files = pairs.flat_map(|pair| [pair.certificate.as_path(), pair.key.as_path()]);
        files.chain([self.authorities.as_path()])
    }

    /// A missing file has no modification time.
    fn written(&self) -> Vec<SystemTime> {
        let written = |file| std::fs::metadata(file).and_then(|metadata| metadata.modified());
        self.all()
            .map(|file| written(file).unwrap_or(SystemTime::UNIX_EPOCH))
            .collect()
    }
}

/// A certificate and its key.
struct Pair<'a> {
    files: &'a KeyFiles,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    names: CertificateNames,
}

impl<'a> Pair<'a> {
    fn read(files: &'a KeyFiles) -> Result<Self, TlsError> {
        let chain = pem::certificates(&files.certificate)?;
        let names = CertificateNames::read(&chain[0]).ok_or_else(|| TlsError::Certificate {
            file: files.certificate.clone(),
            reason: "the certificate cannot be parsed".to_owned(),
        })?;
        Ok(Self {
            files,
            chain,
            key: pem::key(&files.key)?,
            names,
        })
    }

    fn mismatch(&self, source: rustls::Error) -> TlsError {
        TlsError::Pair {
            certificate: self.files.certificate.clone(),
            key: self.files.key.clone(),
            source,
        }
    }

    /// Checks that other nodes will accept the certificate, both as a client and as a server certificate.
    fn check_as_node(
        &self,
        clients: &Arc<dyn ClientCertVerifier>,
        roots: &Arc<RootCertStore>,
        names: &[String],
    ) -> Result<(), TlsError> {
        let unfit = |reason: String| TlsError::Certificate {
            file: self.files.certificate.clone(),
            reason: format!("the other nodes would refuse this certificate: {reason}"),
        };
        let (now, own, chain) = (UnixTime::now(), &self.chain[0], &self.chain[1..]);
        let as_client = clients.verify_client_cert(own, chain, now);
        as_client.map_err(|error| unfit(error.to_string()))?;
        let servers =
            WebPkiServerVerifier::builder_with_provider(Arc::clone(roots), pem::provider());
        let servers = servers.build().map_err(|error| unfit(error.to_string()))?;
        for name in names {
            let server = server_name(name).map_err(|error| unfit(error.to_string()))?;
            let as_server = servers.verify_server_cert(own, chain, &server, &[], now);
            as_server.map_err(|error| unfit(error.to_string()))?;
        }
        Ok(())
    }

    /// The server configuration of a port: its certificate, and whether clients are asked for theirs.
    fn server(&self, verifier: &Arc<dyn ClientCertVerifier>) -> Result<ServerConfig, TlsError> {
        let mut config = ServerConfig::builder_with_provider(pem::provider())
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(Arc::clone(verifier))
            .with_single_cert(self.chain.clone(), self.key.clone_key())
            .map_err(|source| self.mismatch(source))?;
        if verifier.offer_client_auth() {
            // Sessions are not resumed, because the client certificate would not be verified again.
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
        }
        Ok(config)
    }

    fn dial(&self, roots: &Arc<RootCertStore>) -> Result<ClientConfig, TlsError> {
        ClientConfig::builder_with_provider(pem::provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(Arc::clone(roots))
            .with_client_auth_cert(self.chain.clone(), self.key.clone_key())
            .map_err(|source| self.mismatch(source))
    }
}

impl Loaded {
    fn read(
        node: NodeId,
        files: &KeyringFiles,
        clients: ClientCertificates,
        domain: &NodeDomain,
    ) -> Result<Self, TlsError> {
        // Read before the files, so that a change in between is detected.
        let written = files.written();
        let roots = pem::authorities(&files.authorities)?;
        let own = Pair::read(&files.node)?;
        if domain.node_in(&own.names) != Some(node) {
            return Err(TlsError::NotANode {
                file: files.node.certificate.clone(),
                expected: domain.name_of(node),
            });
        }
        let public = files.public.as_ref().map(Pair::read).transpose()?;
        let nodes = verifier(&files.authorities, &roots, ClientCertificates::Required)?;
        own.check_as_node(
            &nodes,
            &roots,
            &[domain.name_of(node), domain.any_node().to_owned()],
        )?;
        let clients = verifier(&files.authorities, &roots, clients)?;
        let trusted = pem::certificates(&files.authorities)?;
        let clients: Arc<dyn ClientCertVerifier> = Arc::new(ClientVerifier::new(clients, trusted));
        let presented = public.as_ref().unwrap_or(&own);
        let text = presented.server(&clients)?;
        let with = |config: &ServerConfig, protocols: &[&[u8]]| {
            let mut config = config.clone();
            config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
            Arc::new(config)
        };
        let dial = own.dial(&roots)?;
        let mut dial_http_2 = dial.clone();
        dial_http_2.alpn_protocols = vec![HTTP_2.to_owned()];
        Ok(Self {
            client: with(&text, &[HTTP_2]),
            peer: with(&own.server(&nodes)?, &[HTTP_2]),
            http: with(&text, &[HTTP_2, HTTP_1]),
            text: Arc::new(text),
            dial: Arc::new(dial),
            dial_http_2: Arc::new(dial_http_2),
            presented: presented.chain[0].clone(),
            _watches: watch_expiry(own, public, &files.authorities)?,
            written,
        })
    }
}

fn watch_expiry(
    own: Pair<'_>,
    public: Option<Pair<'_>>,
    authorities: &Path,
) -> Result<[ExpiryWatch; 3], TlsError> {
    let authorities = Bundle::new("tls.ca_file", pem::certificates(authorities)?);
    let own = Bundle::new("tls.certificate_file", own.chain);
    let public = public.map(|public| public.chain).unwrap_or_default();
    let public = Bundle::new("tls.public_certificate_file", public);
    let own_path = Expiries::of_path(&own, &authorities);
    let public_path = Expiries::of_path(&public, &authorities);
    let others = Expiries::of_others(&[&own, &public, &authorities], &[&own_path, &public_path]);
    Ok([
        ExpiryWatch::new(Purpose::Node, own_path),
        ExpiryWatch::new(Purpose::Public, public_path),
        ExpiryWatch::new(Purpose::Authority, others),
    ])
}

fn verifier(
    file: &Path,
    roots: &Arc<RootCertStore>,
    clients: ClientCertificates,
) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::clone(roots), pem::provider());
    let built = match clients {
        ClientCertificates::Off => return Ok(WebPkiClientVerifier::no_client_auth()),
        ClientCertificates::Optional => builder.allow_unauthenticated().build(),
        ClientCertificates::Required => builder.build(),
    };
    built.map_err(|error| TlsError::Authority {
        file: file.to_owned(),
        reason: error.to_string(),
    })
}
