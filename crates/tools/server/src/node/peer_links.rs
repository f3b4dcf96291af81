//! The peer port serves replication connections (links) and gRPC calls. The first byte of a connection identifies the
//! protocol. With certificates, only nodes of this cluster are accepted.

use std::io;
use std::sync::Arc;

use flotilla_net::{NodeDomain, essential};
use flotilla_raft::PeerServer;
use futures::{Stream, StreamExt};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::connections::GrpcConnection;

/// Distinguishes links and gRPC calls.
#[derive(Clone)]
pub(super) struct Sorter {
    pub(super) peers: PeerServer,
    /// The domain of the node names in certificates, if certificates are required.
    pub(super) domain: Option<Arc<NodeDomain>>,
}

/// Serves the links among these connections, and returns the connections with gRPC calls. Links end when the returned
/// stream is dropped.
pub(super) fn take_out(
    incoming: impl Stream<Item = io::Result<GrpcConnection>> + Send + 'static,
    sorter: Sorter,
) -> impl Stream<Item = io::Result<GrpcConnection>> + Send + 'static {
    let (calls, mut passed_on) = mpsc::channel(1);
    let mut accepting = JoinSet::new();
    accepting.spawn(essential(accept(incoming, sorter, calls)));
    futures::stream::poll_fn(move |context| {
        let _owned = &accepting;
        passed_on.poll_recv(context)
    })
}

async fn accept(
    incoming: impl Stream<Item = io::Result<GrpcConnection>> + Send,
    sorter: Sorter,
    calls: mpsc::Sender<io::Result<GrpcConnection>>,
) {
    let mut incoming = std::pin::pin!(incoming);
    let mut serving = JoinSet::new();
    loop {
        tokio::select! {
            Some(_) = serving.join_next() => {}
            accepted = incoming.next() => match accepted {
                Some(Ok(connection)) => {
                    serving.spawn(sorter.clone().sort(connection, calls.clone()));
                }
                Some(Err(error)) => tracing::warn!(%error, "cannot accept a connection on the peer port"),
                None => return,
            },
        }
    }
}

impl Sorter {
    async fn sort(
        self,
        mut connection: GrpcConnection,
        calls: mpsc::Sender<io::Result<GrpcConnection>>,
    ) {
        let first = match connection.first_byte().await {
            Ok(Some(first)) => first,
            Ok(None) => return,
            Err(error) => {
                return tracing::debug!(%error, "cannot read from a connection to the peer port");
            }
        };
        let proven = self.domain.map(|domain| {
            let names = connection.remote().names();
            names.and_then(|names| domain.node_in(names))
        });
        let proven = match proven {
            Some(None) => {
                let names = connection.remote().names();
                let certificate = names.and_then(|names| names.principal());
                return tracing::warn!(
                    certificate,
                    "refused a connection to the peer port: it has no certificate of a node"
                );
            }
            Some(Some(node)) if self.peers.is_removed(node) => {
                return tracing::debug!(%node, "refused a connection of a node that was removed from the cluster");
            }
            Some(node) => node,
            None => None,
        };
        match PeerServer::begins_link(first) {
            true => self.peers.serve(connection, proven).await,
            // The gRPC server reports an error for any other protocol.
            false => drop(calls.send(Ok(connection)).await),
        }
    }
}
