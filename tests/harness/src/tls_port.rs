//! A port with TLS for servers of the tests. It uses the certificate of node 1, which is also valid for this machine.

use std::sync::Arc;
use std::time::Duration;

use flotilla_client::NodeId;
use flotilla_net::{
    ClientCertificates, Keyring, KeyringFiles, Listener, NodeDomain, PortKind, PortLimits,
    RefusalMessages, Security,
};
use metrics::{Counter, Gauge};
use tokio::net::TcpListener;

use crate::cluster::Certificates;

/// Opens a port for HTTP, and returns its number.
///
/// # Panics
///
/// If the certificate does not exist, or if no port is free.
pub(crate) async fn listen(
    certificates: &Certificates,
    clients: ClientCertificates,
) -> (Listener, u16) {
    let domain = NodeDomain::new(NodeDomain::DEFAULT).expect("the default is a domain");
    let files = KeyringFiles {
        node: certificates.node(NodeId::new(1)),
        public: None,
        authorities: certificates.authority(),
    };
    let keyring = Keyring::load(NodeId::new(1), files, clients, domain);
    let keyring = Arc::new(keyring.expect("certificates of this cluster"));
    let tcp = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = tcp.local_addr().expect("the port is open").port();
    let limits = PortLimits {
        connections_max: 64,
        open: Gauge::noop(),
        refused: Counter::noop(),
        refusals: RefusalMessages {
            too_many: [].into(),
            plaintext: [].into(),
        },
        handshake_limit: Duration::from_secs(10),
    };
    let security = Security::of(&keyring, PortKind::Http);
    (Listener::new(tcp, security, limits), port)
}
