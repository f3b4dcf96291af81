//! Completes a recovery with several survivors, before the node opens a Raft group.

use std::pin::pin;
use std::sync::Arc;

use flotilla_net::{Keyring, PortKind};
use flotilla_raft::TcpConnector;
use flotilla_raft::recovery::{self, RecoveryError};
use flotilla_storage::Storage;
use futures::StreamExt;
use tokio::task::JoinSet;

use super::connections::{self, GrpcConnection};
use super::error::NodeError;
use super::ports::ReservedPort;
use super::running::{PEER_PORT, peer_source, security};
use crate::config::ServerConfig;

/// The peer addresses of other nodes in the settings.
pub(crate) fn peer_addresses(config: &ServerConfig) -> Vec<String> {
    let cluster = &config.cluster;
    let others = cluster.nodes.iter().filter(|node| node.id != config.node);
    let addresses = others.map(|node| &node.peer).chain(&cluster.join);
    addresses.map(ToString::to_string).collect()
}

pub(crate) fn peer_connector(
    config: &ServerConfig,
    keyring: Option<&Arc<Keyring>>,
) -> TcpConnector {
    TcpConnector::new(peer_source(config), keyring.cloned())
}

/// Every node asks this when it starts, so a directory that cannot be read is not reported as a failed recovery.
pub(super) async fn is_recovery_pending(
    config: &ServerConfig,
    storage: &Storage,
) -> Result<bool, NodeError> {
    let pending = recovery::is_pending(storage).await;
    pending.map_err(|error| match error {
        RecoveryError::Storage(source) => NodeError::Read {
            directory: config.storage.data_dir.clone(),
            source,
        },
        RecoveryError::DamagedMetadata => NodeError::DamagedMetadata,
        other => other.into(),
    })
}

/// Serves the other survivors on the peer port until the directory is recovered. Returns the port, reserved again.
pub(super) async fn complete_recovery(
    config: &ServerConfig,
    storage: &Storage,
    port: ReservedPort,
    keyring: Option<&Arc<Keyring>>,
    stop: impl Future<Output = ()>,
) -> Result<ReservedPort, NodeError> {
    let again = port.reserve_again();
    {
        let security = security(keyring, PortKind::Peer);
        let incoming = connections::accept(PEER_PORT, port.listen()?, security, config.connections);
        let (mut incoming, mut stop) = (pin!(incoming), pin!(stop));
        let (addresses, connector) = (peer_addresses(config), peer_connector(config, keyring));
        let mut completing = recovery::complete(storage, &addresses, &connector);
        let mut serving = JoinSet::new();
        loop {
            tokio::select! {
                completed = &mut completing => break completed?,
                () = &mut stop => return Err(NodeError::StoppedInRecovery),
                Some(_) = serving.join_next() => {}
                Some(Ok(connection)) = incoming.next() => {
                    serving.spawn(serve(storage.clone(), connection, keyring.cloned()));
                }
            }
        }
    }
    again.await
}

async fn serve(storage: Storage, mut connection: GrpcConnection, keyring: Option<Arc<Keyring>>) {
    // The certificate is known after the first read.
    if !matches!(connection.first_byte().await, Ok(Some(_))) {
        return;
    }
    let is_node = keyring.is_none_or(|keyring| {
        let names = connection.remote().names();
        names.is_some_and(|names| keyring.domain().node_in(names).is_some())
    });
    if is_node {
        recovery::serve_inquiry(storage, connection).await;
    }
}
