//! Accepts and serves the connections of other nodes.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use flotilla_net::when_woken;
use flotilla_state::limits::NODE_REPLICAS_MAX;
use flotilla_storage::Storage;
use flotilla_types::{Defect, NodeId, RaftGroupId};
use futures::future::BoxFuture;
use openraft::raft::VoteRequest;
use rustc_hash::FxHashMap;
use tokio::sync::mpsc::error::TrySendError;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};
use tokio_util::sync::CancellationToken;

use super::affiliation::Standing;
use super::connection::{WRITE_DELAY, WriteBatcher};
use super::frame::{Frame, FrameKind, OutgoingFrame};
use super::hello::Credentials;
use super::incoming_appends::IncomingAppends;
use super::link::Links;
use super::message::{
    Reply, RequestError, decode_append, decode_claims, decode_snapshot_head, decode_transfer,
    decode_vote_request, verify_batches,
};
use super::queue::{self, FrameSender, has_priority};
use super::reception::Reception;
use super::wire::{
    self, PREFACE, PeerStream, Reader, SILENCE_MAX, SILENCE_USUAL, Stream, WireError, Writer,
};
use crate::codec::DecodeError;
use crate::disk_strain::has_strained_disk;
use crate::group::Group;
use crate::replica::{GroupTable, Replica};
use crate::type_config::{RaftLogId, Snapshot, SnapshotData, SnapshotMeta, TypeConfig, Vote};

/// With this many requests in progress on the control connection, further heartbeats are refused. Their
/// responses would be too late, and the peer repeats them anyway.
const BACKLOG_MAX: usize = 1_024;
/// Maximum number of tasks of one connection: a run of appends for each group, and other requests. With more, the
/// connection is not read.
const TASKS_MAX: usize = NODE_REPLICAS_MAX as usize + 4_096;
/// Maximum size of a received snapshot in bytes.
const SNAPSHOT_BYTES_MAX: usize = 256 << 20;

/// Serves the connections of other nodes to this node.
#[derive(Clone)]
pub struct PeerServer {
    pub(crate) groups: Arc<GroupTable>,
    pub(crate) links: Arc<Links>,
    pub(crate) credentials: Arc<Credentials>,
    pub(crate) storage: Storage,
    /// A peer that has responded within this time is running.
    pub(crate) silence_timeout: Duration,
    /// Closes every connection, so that peers detect immediately that this node has stopped.
    pub(crate) closing: CancellationToken,
}

impl PeerServer {
    /// Whether a connection that starts with this byte may be a replication connection. Otherwise it may be a gRPC
    /// call.
    pub const fn begins_link(first_byte: u8) -> bool {
        first_byte == PREFACE[0]
    }

    /// Whether the node was removed from the cluster. Its requests must be refused.
    pub fn is_removed(&self, node: NodeId) -> bool {
        self.credentials.is_removed(node)
    }

    /// Serves the connection of a peer until it ends. `proven` is the node that the certificate of the peer names,
    /// if it has one. A peer that claims to be another node is refused.
    pub async fn serve(&self, stream: impl PeerStream, proven: Option<NodeId>) {
        let served = self.run(Box::new(stream), proven);
        let closed = pin!(self.closing.cancelled());
        tokio::select! {
            biased;
            () = when_woken(closed) => {}
            () = served => {}
        }
    }

    fn run(&self, stream: Stream, proven: Option<NodeId>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let (mut reader, mut writer) = wire::split(stream, SILENCE_MAX);
            let reception = Reception {
                credentials: &self.credentials,
                links: &self.links,
                storage: &self.storage,
                silence_timeout: self.silence_timeout,
            };
            let greeting = reception.greet(proven, &mut reader, &mut writer);
            let greeting = timeout(SILENCE_MAX, greeting);
            let (peer, founding) = match greeting.await {
                Ok(Ok(Some(hello))) => (hello.node, hello.founding),
                // Any client may connect to this port and send anything.
                ended => {
                    return tracing::debug!(
                        ?ended,
                        "closed a connection that did not come from a node of the cluster"
                    );
                }
            };
            tracing::debug!(%peer, "a peer has connected");
            let parted = pin!(self.credentials.affiliation.parted_from(founding));
            let ended = tokio::select! {
                biased;
                () = when_woken(parted) => Ok(()),
                ended = self.serve_requests(peer, reader, writer) => ended,
            };
            match ended {
                Err(error @ (WireError::Malformed(_) | WireError::TooLong(_))) => {
                    tracing::error!(%peer, %error, "received invalid data from a peer; closing the connection");
                }
                ended => tracing::debug!(%peer, ?ended, "the connection of a peer has ended"),
            }
        })
    }

    async fn serve_requests(
        &self,
        peer: NodeId,
        reader: Reader,
        mut writer: Writer,
    ) -> Result<(), WireError> {
        let (responses, mut queued) = queue::channel();
        let connection = Connection {
            peer,
            groups: self.groups.clone(),
            links: self.links.clone(),
            credentials: self.credentials.clone(),
            storage: self.storage.clone(),
            responses,
            appends: FxHashMap::default(),
            snapshot: None,
            tasks: JoinSet::new(),
        };
        let mut queued = WriteBatcher::new(&mut queued, WRITE_DELAY);
        let responding = async {
            // On a slow link, the pings of the peer wait behind its large requests.
            let mut signs_of_life = interval_at(Instant::now() + SILENCE_USUAL, SILENCE_USUAL);
            signs_of_life.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                let frames = tokio::select! {
                    biased;
                    first = queued.first() => match first {
                        Some(first) => queued.gather(first).await,
                        None => return Ok(()),
                    },
                    _ = signs_of_life.tick() => OutgoingFrame::notice(FrameKind::Reply, Bytes::new()).into(),
                };
                // A peer that does not read is treated like one that does not send.
                timeout(SILENCE_MAX, writer.send(frames))
                    .await
                    .map_err(|_| WireError::Silent)??;
            }
        };
        let receiving = connection.run(reader);
        tokio::pin!(receiving, responding);
        // No task outlives the connection.
        tokio::select! {
            ended = when_woken(receiving) => ended,
            ended = when_woken(responding) => ended,
        }
    }
}

/// One connection of a peer. Passes its requests to the groups and queues the responses.
struct Connection {
    peer: NodeId,
    groups: Arc<GroupTable>,
    links: Arc<Links>,
    credentials: Arc<Credentials>,
    storage: Storage,
    responses: FrameSender,
    appends: FxHashMap<RaftGroupId, IncomingAppends>,
    snapshot: Option<IncomingSnapshot>,
    /// The requests in progress. They end with the connection.
    tasks: JoinSet<()>,
}

async fn vote(group: &Group, request: VoteRequest<TypeConfig>) -> Reply {
    let response = group.on_vote(request).await;
    response.map_or(Reply::Refused(RequestError::Stopped), Reply::Vote)
}

impl Connection {
    async fn run(mut self, mut reader: Reader) -> Result<(), WireError> {
        while let Some(frame) = reader.next().await? {
            self.on_frame(frame)?;
            while self.tasks.try_join_next().is_some() {}
            while self.tasks.len() > TASKS_MAX {
                self.tasks.join_next().await;
            }
        }
        Ok(())
    }

    fn on_frame(&mut self, frame: Frame) -> Result<(), DecodeError> {
        match frame.kind {
            FrameKind::Ping => {
                self.on_ping(&frame);
                self.end_idle_appends();
                return Ok(());
            }
            FrameKind::Quiesce => return self.on_claims(&frame),
            _ => {}
        }
        let affiliation = &self.credentials.affiliation;
        if frame.group == RaftGroupId::METADATA && !affiliation.serves_metadata_to(self.peer) {
            self.refuse(&frame, RequestError::NoReplica);
            return Ok(());
        }
        let is_repeated = frame.kind == FrameKind::Heartbeat;
        if is_repeated && !has_priority(frame.group) && self.tasks.len() >= BACKLOG_MAX {
            self.refuse(&frame, RequestError::Stopped);
            return Ok(());
        }
        if self.continues_run(&frame) {
            return self.on_append(&frame);
        }
        let Some(replica) = self.groups.get(frame.group) else {
            return self.on_unknown_group(frame);
        };
        let group = replica.group().clone();
        match frame.kind {
            FrameKind::Append | FrameKind::Commit => self.on_append(&frame),
            FrameKind::Heartbeat => {
                let request = decode_append(frame.body.clone())?;
                self.spawn_response(frame, async move {
                    let reply = match group.raft.append_entries(request).await {
                        Ok(response) => Reply::from(response),
                        Err(_) => Reply::Refused(RequestError::Stopped),
                    };
                    if reply.accepts_leader() {
                        group.election.note_leader();
                    }
                    reply
                });
                Ok(())
            }
            FrameKind::Vote => {
                let request = decode_vote_request(frame.body.clone())?;
                self.spawn_response(frame, async move { vote(&group, request).await });
                Ok(())
            }
            FrameKind::PreVote => self.on_pre_vote(&frame, &group),
            FrameKind::TransferLeader => self.on_transfer(frame, group),
            FrameKind::Expel | FrameKind::Readmit => {
                self.on_membership_request(frame, replica);
                Ok(())
            }
            FrameKind::SnapshotHead => self.on_snapshot_head(&frame),
            FrameKind::SnapshotPiece => {
                self.on_snapshot_piece(&frame);
                Ok(())
            }
            FrameKind::SnapshotEnd => {
                self.on_snapshot_end(frame, group);
                Ok(())
            }
            FrameKind::Ping
            | FrameKind::Quiesce
            | FrameKind::Reply
            | FrameKind::Hello
            | FrameKind::Inquiry
            | FrameKind::Farewell => Err(DecodeError::Unknown {
                what: "the kind of a request",
                value: frame.kind as u64,
            }),
        }
    }

    /// Such an append needs no lookup, because its run has the replica. A replica that has stopped refuses it, which ends the run.
    fn continues_run(&self, frame: &Frame) -> bool {
        let current = self.appends.get(&frame.group);
        matches!(frame.kind, FrameKind::Append | FrameKind::Commit)
            && current.is_some_and(|run| run.id == frame.append_stream)
    }

    /// The first requests of a new group wait for its replica. All others are refused.
    fn on_unknown_group(&mut self, frame: Frame) -> Result<(), DecodeError> {
        let is_new = |last: Option<RaftLogId>| last.is_none_or(|id| id.index <= 1);
        match frame.kind {
            FrameKind::Append | FrameKind::Commit
                if is_new(decode_append(frame.body.clone())?.prev_log_id) =>
            {
                return self.on_append(&frame);
            }
            FrameKind::Vote => {
                let request = decode_vote_request(frame.body.clone())?;
                if is_new(request.last_log_id) {
                    let (groups, id) = (self.groups.clone(), frame.group);
                    self.spawn_response(frame, async move {
                        match groups.wait_for_new(id).await {
                            Some(replica) => vote(replica.group(), request).await,
                            None => Reply::Refused(RequestError::NoReplica),
                        }
                    });
                    return Ok(());
                }
            }
            _ => {}
        }
        self.refuse(&frame, RequestError::NoReplica);
        Ok(())
    }

    fn on_ping(&mut self, frame: &Frame) {
        let clocks = &self.links.clocks;
        clocks.on_ping(self.peer, &frame.body);
        self.links.reports.on_ping(self.peer, &frame.body);
        if let Some(link) = self.links.get(self.peer) {
            link.note_pinged();
        }
        // Earlier releases take any response to a ping as a sign of life.
        let reply = if self.credentials.affiliation.standing() != Standing::Member {
            Reply::Refused(RequestError::NoReplica)
        } else if has_strained_disk(&self.storage)
            || clocks.is_off()
            || self.links.reports.is_worse_off()
        {
            Reply::HereAndStrained
        } else {
            Reply::Here
        };
        self.respond(frame, &reply);
    }

    /// Compares the claims of a peer about idle groups with the state of the groups on this node.
    fn on_claims(&mut self, frame: &Frame) -> Result<(), DecodeError> {
        let claims = decode_claims(frame.body.clone())?;
        let disputed = claims
            .iter()
            .filter(|claim| {
                let replica = self.groups.get(claim.group);
                !replica.is_some_and(|replica| replica.group().quiesce_as_follower(claim))
            })
            .map(|claim| claim.group)
            .collect();
        self.respond(frame, &Reply::NotQuiet(disputed));
        Ok(())
    }

    fn on_pre_vote(&mut self, frame: &Frame, group: &Group) -> Result<(), DecodeError> {
        let request = decode_vote_request(frame.body.clone())?;
        if !group.is_running() {
            self.refuse(frame, RequestError::Stopped);
            return Ok(());
        }
        let is_responding = |node| {
            self.links.is_responding(node, group.lease()) || Defect::FollowUnreachable.is_planted()
        };
        let has_leader = group.has_working_leader(is_responding);
        if has_leader && group.leading_term().is_some() {
            // It tells the peer which node leads.
            group.send_heartbeat();
        }
        self.respond(frame, &Reply::Vote(group.on_pre_vote(&request, has_leader)));
        Ok(())
    }

    fn on_transfer(&mut self, frame: Frame, group: Group) -> Result<(), DecodeError> {
        let request = decode_transfer(frame.body.clone())?;
        self.spawn_response(frame, async move {
            if group.follow_transfer(request).await {
                Reply::Here
            } else {
                Reply::Refused(RequestError::Stopped)
            }
        });
        Ok(())
    }

    fn on_snapshot_head(&mut self, frame: &Frame) -> Result<(), DecodeError> {
        let (vote, meta) = decode_snapshot_head(frame.body.clone())?;
        self.snapshot = Some(IncomingSnapshot::new(frame.group, vote, meta));
        self.respond(frame, &Reply::Here);
        Ok(())
    }

    fn on_snapshot_piece(&mut self, frame: &Frame) {
        let incoming = self.snapshot.as_mut();
        let Some(incoming) = incoming.filter(|incoming| incoming.group == frame.group) else {
            return self.refuse(frame, RequestError::StreamEnded);
        };
        if incoming.image.len() + frame.body.len() > SNAPSHOT_BYTES_MAX {
            self.snapshot = None;
            return self.refuse(frame, RequestError::TooLarge);
        }
        incoming.image.extend_from_slice(&frame.body);
        self.respond(frame, &Reply::Here);
    }

    fn on_snapshot_end(&mut self, frame: Frame, group: Group) {
        let incoming = self.snapshot.take();
        let Some(incoming) = incoming.filter(|incoming| incoming.group == frame.group) else {
            return self.refuse(&frame, RequestError::StreamEnded);
        };
        self.spawn_response(frame, async move { incoming.install(&group).await });
    }

    /// A peer may only ask for its own replica.
    fn on_membership_request(&mut self, frame: Frame, replica: Replica) {
        let (peer, leaves) = (self.peer, frame.kind == FrameKind::Expel);
        self.spawn_response(frame, async move {
            Reply::RemovalProgress(if leaves {
                replica.remove_voter(peer).await
            } else {
                replica.readmit(peer).await
            })
        });
    }

    fn on_append(&mut self, frame: &Frame) -> Result<(), DecodeError> {
        let request = decode_append(frame.body.clone())?;
        if let Err(refusal) = verify_batches(frame.group, &request) {
            tracing::error!(group = %frame.group, "refused entries from a peer: wrong checksum");
            self.refuse(frame, refusal);
            return Ok(());
        }
        let current = self.appends.get(&frame.group);
        if current.is_none_or(|current| current.id < frame.append_stream) {
            self.start_appends(frame);
        }
        let current = self.appends.get(&frame.group);
        if !current.is_some_and(|run| run.id == frame.append_stream && run.push(frame, request)) {
            self.refuse(frame, RequestError::StreamEnded);
        }
        Ok(())
    }

    /// Starts a run of appends, and ends the previous one.
    fn start_appends(&mut self, frame: &Frame) {
        let (run, serving) =
            IncomingAppends::start(frame, self.groups.clone(), self.responses.clone());
        self.appends.insert(frame.group, run);
        self.tasks.spawn(serving);
    }

    /// Frees the runs of idle and removed groups. The next append starts its run again.
    fn end_idle_appends(&mut self) {
        let groups = &self.groups;
        let is_active = |id| {
            groups
                .get(id)
                .is_some_and(|replica| !replica.group().is_quiet())
        };
        self.appends
            .retain(|id, run| is_active(*id) || !run.is_drained());
    }

    fn spawn_response(
        &mut self,
        frame: Frame,
        reply: impl Future<Output = Reply> + Send + 'static,
    ) {
        let (responses, frame) = (self.responses.clone(), frame.address());
        self.tasks.spawn(async move {
            let body = reply.await.encode();
            // If the connection is closed, the peer has already cancelled the request.
            let _ = responses.send(frame.reply_to(body)).await;
        });
    }

    fn refuse(&mut self, frame: &Frame, refusal: RequestError) {
        self.respond(frame, &Reply::Refused(refusal));
    }

    fn respond(&mut self, frame: &Frame, reply: &Reply) {
        let reply = frame.reply_to(reply.encode());
        if let Err(TrySendError::Full(reply)) = self.responses.try_send(reply) {
            let responses = self.responses.clone();
            self.tasks.spawn(async move {
                let _ = responses.send(reply).await;
            });
        }
    }
}

/// A snapshot that has not been received completely yet.
struct IncomingSnapshot {
    group: RaftGroupId,
    vote: Vote,
    meta: SnapshotMeta,
    image: BytesMut,
}

impl IncomingSnapshot {
    fn new(group: RaftGroupId, vote: Vote, meta: SnapshotMeta) -> Self {
        Self {
            group,
            vote,
            meta,
            image: BytesMut::new(),
        }
    }

    /// Installs the snapshot in the replica. Called when all pieces were received.
    async fn install(self, group: &Group) -> Reply {
        if let Some(last) = self.meta.last_log_id
            && group.contradicts_committed(last)
        {
            tracing::error!(group = %group.id, %last, "refused a snapshot from a peer: it contradicts committed entries");
            return Reply::Refused(RequestError::Corrupt);
        }
        let snapshot = Snapshot {
            meta: self.meta,
            snapshot: SnapshotData::new(self.image.freeze()),
        };
        match group.raft.install_full_snapshot(self.vote, snapshot).await {
            Ok(installed) => Reply::HigherVote(installed.vote),
            Err(_) => Reply::Refused(RequestError::Stopped),
        }
    }
}
