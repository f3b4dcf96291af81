//! The network interface of openraft, implemented with the connections between nodes.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::Pieces;
use flotilla_types::{NodeId, RaftGroupId};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, stream};
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
    RaftNetworkFactory,
};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{LogIdOptionExt, RPCTypes};

use super::append_run::AppendRun;
use super::connection::{ConnectionError, PeerConnection};
use super::frame::FrameKind;
use super::hello::Credentials;
use super::link::{Links, PeerLink};
use super::message::{Reply, encode_snapshot_head, encode_transfer, encode_vote_request};
use super::opening::SLOW_CONNECT_TIMEOUT;
use super::outgoing_snapshots::OutgoingSnapshots;
use crate::config::RaftConfig;
use crate::log_store::ReplicationBarrier;
use crate::type_config::{Snapshot, SnapshotData, TypeConfig, Vote};

type RpcError = RPCError<TypeConfig>;
type AppendResults<'s> = BoxStream<'s, Result<AppendResult<TypeConfig>, RpcError>>;

/// Size of the pieces in which a snapshot is sent. Each piece is sent after the previous one was acknowledged.
const SNAPSHOT_PIECE_BYTES: usize = 4 << 20;
/// Timeout for each step of a snapshot, and for a vote. A silent peer ends the connection much sooner, so this only limits the
/// wait for a replica that hangs.
const HANG_TIMEOUT: Duration = Duration::from_secs(120);
/// Each timeout of a replication request doubles the next one, at most this many times.
const DOUBLINGS_MAX: u32 = 4;

/// Creates the clients of one group.
pub(crate) struct NetworkFactory {
    snapshots: OutgoingSnapshots,
    barrier: Arc<ReplicationBarrier>,
    group: RaftGroupId,
    links: Arc<Links>,
    credentials: Arc<Credentials>,
    replication_timeout: Duration,
    silence_timeout: Duration,
}

impl NetworkFactory {
    pub(crate) fn new(
        group: RaftGroupId,
        links: Arc<Links>,
        credentials: Arc<Credentials>,
        config: &RaftConfig,
        snapshots: OutgoingSnapshots,
        barrier: Arc<ReplicationBarrier>,
    ) -> Self {
        Self {
            snapshots,
            barrier,
            group,
            links,
            credentials,
            replication_timeout: config.replication_timeout(),
            silence_timeout: config.leadership_doubt(),
        }
    }

    fn network(&self, target: u64, purpose: Purpose) -> Network {
        Network {
            snapshots: self.snapshots.clone(),
            barrier: self.barrier.clone(),
            group: self.group,
            target: NodeId::new(target),
            links: self.links.clone(),
            credentials: self.credentials.clone(),
            replication_timeout: self.replication_timeout,
            silence_timeout: self.silence_timeout,
            purpose,
            timeouts: AtomicU32::new(0),
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for NetworkFactory {
    type Network = Network;

    async fn new_client(&mut self, target: u64, _: &()) -> Network {
        self.network(target, Purpose::Replication)
    }

    async fn new_heartbeat_client(&mut self, target: u64, _: &()) -> Network {
        self.network(target, Purpose::Heartbeat)
    }
}

/// The purpose of a client. It determines the connection for its entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Replication,
    Heartbeat,
}

/// The client for one replica of one group.
pub(crate) struct Network {
    snapshots: OutgoingSnapshots,
    barrier: Arc<ReplicationBarrier>,
    group: RaftGroupId,
    target: NodeId,
    links: Arc<Links>,
    credentials: Arc<Credentials>,
    replication_timeout: Duration,
    silence_timeout: Duration,
    purpose: Purpose,
    /// The number of appends that have timed out in this leadership.
    timeouts: AtomicU32,
}

impl Network {
    fn link(&self) -> Result<Arc<PeerLink>, RpcError> {
        let link = self.links.get(self.target);
        link.ok_or_else(|| unreachable(&ConnectionError::NotConnected(self.target)))
    }

    /// Sends a request on the control connection and waits for the response.
    async fn ask(&self, kind: FrameKind, body: Bytes) -> Result<Reply, RpcError> {
        let link = self.link()?;
        self.ask_over(&link.control, kind, body, RPCTypes::Vote)
            .await
    }

    async fn ask_over(
        &self,
        connection: &PeerConnection,
        kind: FrameKind,
        body: impl Into<Pieces>,
        action: RPCTypes,
    ) -> Result<Reply, RpcError> {
        let response = connection
            .send(kind, self.group, 0, body)
            .await
            .map_err(|error| unreachable(&error))?;
        let body = response
            .within(HANG_TIMEOUT)
            .await
            .map_err(|error| self.rpc_error(error, action, HANG_TIMEOUT))?;
        Reply::decode(body).map_err(|error| RpcError::Network(NetworkError::new(&error)))
    }

    fn rpc_error(&self, error: ConnectionError, action: RPCTypes, timeout: Duration) -> RpcError {
        match error {
            ConnectionError::Timeout(target) => RpcError::Timeout(Timeout {
                action,
                id: self.credentials.node.get(),
                target: target.get(),
                timeout,
            }),
            ConnectionError::NotConnected(_) | ConnectionError::Broken(_) => unreachable(&error),
        }
    }
}

fn unreachable(error: &(impl std::error::Error + 'static)) -> RpcError {
    RpcError::Unreachable(Unreachable::new(error))
}

fn unexpected(reply: &Reply) -> RpcError {
    // With `Unreachable`, openraft waits before it tries again.
    RpcError::Unreachable(Unreachable::from_string(format!(
        "unexpected response of the peer: {reply:?}"
    )))
}

impl NetBackoff<TypeConfig> for Network {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}

impl NetVote<TypeConfig> for Network {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let body = encode_vote_request(&request);
        match self.ask(FrameKind::Vote, body).await? {
            Reply::Vote(response) => Ok(response),
            other => Err(unexpected(&other)),
        }
    }
}

impl NetTransferLeader<TypeConfig> for Network {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let body = encode_transfer(&request);
        let reply = self.ask(FrameKind::TransferLeader, body);
        match reply.await? {
            Reply::Here => Ok(Ok(())),
            other => Err(unexpected(&other)),
        }
    }
}

impl NetStreamAppend<TypeConfig> for Network {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Result<AppendResults<'s>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        Box::pin(async move {
            let link = self.link()?;
            let kind = match self.purpose {
                // The heartbeat would prevent the peer from electing another leader, although this leader cannot
                // hear it.
                Purpose::Heartbeat if !link.is_responding(self.silence_timeout) => {
                    return Err(unreachable(&ConnectionError::NotConnected(self.target)));
                }
                Purpose::Heartbeat => FrameKind::Heartbeat,
                Purpose::Replication => FrameKind::Append,
            };
            let doublings = self.timeouts.load(Ordering::Relaxed).min(DOUBLINGS_MAX);
            let timeout = self.replication_timeout * (1 << doublings);
            let run = AppendRun::new(input, link, kind, self.group, timeout);
            let network = &*self;
            let results = stream::unfold(Some(run), move |run| async move {
                let mut run = run?;
                let result = run.next().await?;
                match result {
                    Ok(Reply::Matched(matched)) => Some((Ok(Ok(matched)), Some(run))),
                    Ok(Reply::Conflict(log_id)) => {
                        Some((Ok(Err(AppendError::Conflict { log_id, hint: None })), None))
                    }
                    Ok(Reply::HigherVote(vote)) => {
                        Some((Ok(Err(AppendError::HigherVote(vote))), None))
                    }
                    Ok(other) => Some((Err(unexpected(&other)), None)),
                    Err(error) => {
                        if matches!(error, ConnectionError::Timeout(_)) {
                            network.timeouts.fetch_add(1, Ordering::Relaxed);
                        }
                        let error = network.rpc_error(error, RPCTypes::AppendEntries, timeout);
                        Some((Err(error), None))
                    }
                }
            });
            // openraft purges no entry that a running stream still has to send. It must get the acknowledgement first, or it
            // would repeat a probe that begins in the damage.
            let results = results.flat_map(move |result| {
                let is_at_damage = kind == FrameKind::Append
                    && matches!(&result, Ok(Ok(matched)) if network.barrier.is_at(matched.next_index()));
                let end = is_at_damage.then(|| Unreachable::from_string("the next entry is damaged"));
                let end = end.map(|error| Err(RpcError::Unreachable(error)));
                stream::iter([result].into_iter().chain(end))
            });
            Ok(results.boxed())
        })
    }
}

impl NetSnapshot<TypeConfig> for Network {
    type SnapshotData = SnapshotData;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let link = self.link()?;
        let (connection, serving) = link.separate_connection();
        let not_connected = unreachable(&ConnectionError::NotConnected(self.target));
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_snapshot(&connection, vote, snapshot) => Ok(sent?),
            () = serving => Err(not_connected.into()),
        }
    }
}

impl Network {
    /// Sends the metadata of the snapshot, then its image in pieces, and waits for the result.
    async fn send_snapshot(
        &self,
        connection: &PeerConnection,
        vote: Vote,
        snapshot: Snapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, RpcError> {
        // If it is not up by then, the first request fails.
        let _ = tokio::time::timeout(SLOW_CONNECT_TIMEOUT, connection.wait_up()).await;
        let head = encode_snapshot_head(&vote, &snapshot.meta);
        let action = RPCTypes::InstallSnapshot;
        match self
            .ask_over(connection, FrameKind::SnapshotHead, head, action)
            .await?
        {
            Reply::HigherVote(vote) => return Ok(SnapshotResponse::new(vote)),
            Reply::Here => {}
            refused => return Err(unexpected(&refused)),
        }
        let _turn = self.snapshots.wait_turn().await;
        let completed = self
            .snapshots
            .complete(snapshot.snapshot.into_inner())
            .await;
        let mut image = completed.map_err(|error| {
            tracing::error!(group = %self.group, %error, "cannot prepare a snapshot");
            unreachable(&error)
        })?;
        loop {
            let piece = image.split_to(image.len().min(SNAPSHOT_PIECE_BYTES));
            let kind = if piece.is_empty() {
                FrameKind::SnapshotEnd
            } else {
                FrameKind::SnapshotPiece
            };
            match self.ask_over(connection, kind, piece, action).await? {
                Reply::HigherVote(vote) => return Ok(SnapshotResponse::new(vote)),
                Reply::Here if kind == FrameKind::SnapshotPiece => {}
                refused => return Err(unexpected(&refused)),
            }
        }
    }
}
