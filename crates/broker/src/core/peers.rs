//! Connections to other nodes for forwarded calls: one per peer, which is reused.
//!
//! Fetches use separate connections. Responses that a client does not read fill the flow control window of
//! their connection, which would block all other calls on it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::limits::{GRPC_CONNECTION_WINDOW_BYTES, GRPC_STREAM_WINDOW_BYTES};
use flotilla_protocol::{ApiError, Method, Rpc, WireMessage, call_unary, decode_response};
use flotilla_raft::RaftNode;
use flotilla_types::{ClusterId, ErrorCode, NodeId};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::core::cluster_identity::ClusterIdentity;

/// Time after a failed connection attempt during which no new one is made, so that many waiting calls do not
/// cause as many attempts.
const REDIAL_AFTER: Duration = Duration::from_millis(200);

/// Number of fetches per connection: as many as fit into its window if no client reads its responses.
const FETCHES_MAX: usize = (GRPC_CONNECTION_WINDOW_BYTES / GRPC_STREAM_WINDOW_BYTES) as usize;

/// The connections of this node to its peers.
pub(crate) struct Peers {
    raft: Arc<RaftNode>,
    cluster: ClusterId,
    dials: Mutex<HashMap<NodeId, Arc<tokio::sync::Mutex<Dial>>>>,
    for_fetches: Mutex<HashMap<NodeId, Arc<tokio::sync::Mutex<Vec<FetchChannel>>>>>,
}

/// A connection for one fetch. Its slot is released when this is dropped.
#[derive(Clone)]
pub(crate) struct FetchChannel {
    pub(crate) channel: Channel,
    /// Counts the users of the connection: one reference per fetch, and one for the list.
    places: Arc<()>,
}

#[derive(Default)]
enum Dial {
    #[default]
    Never,
    Connected(Channel),
    Failed(Instant),
}

impl Peers {
    pub(crate) fn new(raft: Arc<RaftNode>, cluster: ClusterId) -> Self {
        Self {
            raft,
            cluster,
            dials: Mutex::default(),
            for_fetches: Mutex::default(),
        }
    }

    pub(crate) fn cluster(&self) -> ClusterIdentity {
        ClusterIdentity {
            id: self.cluster,
            founding: self.raft.founding(),
        }
    }

    /// Returns the connection to `peer`, and creates it if necessary. If this fails, nothing was sent.
    pub(crate) fn channel(&self, peer: NodeId) -> BoxFuture<'_, Result<Channel, ApiError>> {
        Box::pin(async move {
            let dial = self.dials.lock().entry(peer).or_default().clone();
            let mut dial = dial.lock().await;
            match &*dial {
                Dial::Connected(channel) => return Ok(channel.clone()),
                Dial::Failed(at) if at.elapsed() < REDIAL_AFTER => return Err(unreachable(peer)),
                Dial::Never | Dial::Failed(_) => {}
            }
            match self.raft.connect(peer).await {
                Some(channel) => {
                    *dial = Dial::Connected(channel.clone());
                    Ok(channel)
                }
                None => {
                    *dial = Dial::Failed(Instant::now());
                    Err(unreachable(peer))
                }
            }
        })
    }

    /// Returns a connection to `peer` with a free slot for a fetch.
    pub(crate) async fn channel_for_fetch(&self, peer: NodeId) -> Result<FetchChannel, ApiError> {
        let known = self.for_fetches.lock().entry(peer).or_default().clone();
        // Concurrent callers share a new connection.
        let mut known = known.lock().await;
        if let Some(free) = known.iter().find(|one| one.fetches() < FETCHES_MAX) {
            return Ok(free.clone());
        }
        // Fails quickly if the node was unreachable a moment ago.
        self.channel(peer).await?;
        let channel = self.raft.connect(peer).await;
        let fresh = FetchChannel {
            channel: channel.ok_or_else(|| unreachable(peer))?,
            places: Arc::default(),
        };
        known.retain(|one| one.fetches() > 0);
        known.push(fresh.clone());
        Ok(fresh)
    }

    /// Closes the connection to a peer. The next call creates a new one.
    pub(crate) fn forget(&self, peer: NodeId) {
        self.dials.lock().remove(&peer);
        self.for_fetches.lock().remove(&peer);
    }

    /// Converts the status of a failed call to `peer`. Closes the connection if it has caused the failure, or
    /// if the node is shutting down.
    pub(crate) fn failed(&self, peer: NodeId, status: &Status) -> ApiError {
        let error = ApiError::from_status(status);
        if is_transport_failure(status) || error.code == ErrorCode::ShuttingDown {
            self.forget(peer);
        }
        error
    }

    /// Like [`Self::failed`], for a read-only call, which can always be retried.
    pub(crate) fn failed_to_read(&self, peer: NodeId, status: &Status) -> ApiError {
        let error = self.failed(peer, status);
        if is_transport_failure(status) {
            return unreachable(peer);
        }
        error
    }
}

impl FetchChannel {
    fn fetches(&self) -> usize {
        Arc::strong_count(&self.places) - 1
    }
}

/// Sends a unary call to another node once. Pass an error to [`Peers::failed`] or [`Peers::failed_to_read`].
pub(crate) async fn call_peer<C>(
    channel: Channel,
    request: Request<C>,
) -> Result<Response<C::Response>, Status>
where
    C: Rpc<Response: WireMessage> + WireMessage,
{
    let request = request.map(|message| message.to_bytes());
    decode_response(call_encoded(channel, C::METHOD, request).await?)
}

/// Like [`call_peer`], with encoded messages.
pub(crate) fn call_encoded(
    channel: Channel,
    method: Method,
    request: Request<Bytes>,
) -> BoxFuture<'static, Result<Response<Bytes>, Status>> {
    Box::pin(call_unary(channel, method, request))
}

/// Whether the transport has created this status. The services of the nodes always add details.
fn is_transport_failure(status: &Status) -> bool {
    status.details().is_empty()
}

fn unreachable(peer: NodeId) -> ApiError {
    ApiError::new(
        ErrorCode::LeaderNotAvailable,
        format!("node {peer}, which must process the request, is unreachable: retry the request"),
    )
}
