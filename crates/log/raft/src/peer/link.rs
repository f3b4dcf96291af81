//! All connections of a node, by peer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_net::{Conditions, essential};
use flotilla_types::{NodeId, RaftGroupId};
use openraft::raft::{VoteRequest, VoteResponse};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tonic::transport::Channel;

use super::absence::Absences;
use super::clocks::Clocks;
use super::connection::{ConnectionError, ConnectionKind, Dialer, LinkState, PeerConnection};
use super::connector::{ConnectError, Connector, Destination};
use super::frame::FrameKind;
use super::hello::Credentials;
use super::message::{Reply, encode_claims, encode_vote_request};
use super::opening::{SLOW_CONNECT_TIMEOUT, open};
use super::reports::Reports;
use super::wire::SILENCE_MAX;
use crate::group::{QuietClaim, RemovalProgress};
use crate::type_config::TypeConfig;

/// After a peer has reported a slow or full disk, no leadership is transferred to it for this long.
const STRAIN_MEMORY: Duration = Duration::from_secs(10);

/// A peer that has not responded to pings for this long has been away.
const ABSENCE_MIN: Duration = Duration::from_secs(1);

/// The connections to one peer.
pub(crate) struct PeerLink {
    pub(crate) peer: NodeId,
    pub(crate) control: PeerConnection,
    pub(crate) data: PeerConnection,
    address: watch::Sender<String>,
    dialer: Dialer,
    pings: Mutex<Pings>,
}

/// What the pings have shown.
#[derive(Default)]
struct Pings {
    /// When the peer last responded, unless the link loses packets.
    heard_at: Option<Instant>,
    /// When it first responded after its last absence.
    returned_at: Option<Instant>,
    /// When the peer last reported that others should lead instead of it.
    strained_at: Option<Instant>,
    /// When the last ping was sent that has a response.
    last_answered: Option<Instant>,
    /// When the peer last sent a ping to this node.
    pinged_at: Option<Instant>,
    /// Large packets to the peer are lost. Such a link counts as down, because it carries no entries.
    loses_packets: bool,
}

impl PeerLink {
    pub(crate) fn is_up(&self) -> bool {
        *self.state().borrow() == LinkState::Up
    }

    pub(crate) fn address(&self) -> String {
        self.address.borrow().clone()
    }

    /// Whether the process of the peer has responded within `timeout`.
    pub(crate) fn is_responding(&self, timeout: Duration) -> bool {
        let heard_at = self.pings.lock().heard_at;
        self.is_up() && heard_at.is_some_and(|at| at.elapsed() < timeout)
    }

    /// Whether the process of the peer has ever responded on this link.
    pub(crate) fn has_responded(&self) -> bool {
        self.pings.lock().heard_at.is_some()
    }

    /// The time since the last response. `None` if there was none.
    pub(crate) fn silent_for(&self) -> Option<Duration> {
        self.pings.lock().heard_at.map(|at| at.elapsed())
    }

    /// The time of the last response, or of the creation of this link.
    pub(crate) fn reached_at(&self) -> Instant {
        let heard_at = self.pings.lock().heard_at;
        heard_at.unwrap_or(self.control.created_at)
    }

    /// Whether the peer has sent a ping within `timeout`.
    pub(crate) fn has_pinged(&self, timeout: Duration) -> bool {
        let pinged_at = self.pings.lock().pinged_at;
        pinged_at.is_some_and(|at| at.elapsed() < timeout)
    }

    pub(super) fn note_pinged(&self) {
        self.pings.lock().pinged_at = Some(Instant::now());
    }

    pub(crate) fn last_answered_ping(&self) -> Option<Instant> {
        self.pings.lock().last_answered
    }

    pub(crate) fn loses_packets(&self) -> bool {
        self.pings.lock().loses_packets
    }

    pub(crate) fn set_loses_packets(&self, loses_packets: bool) {
        self.pings.lock().loses_packets = loses_packets;
    }

    /// The time since the peer came back after its last absence.
    pub(crate) fn responding_for(&self) -> Duration {
        let returned_at = self.pings.lock().returned_at;
        returned_at.map_or(Duration::ZERO, |at| at.elapsed())
    }

    /// Records the response to a ping. Returns whether the peer takes part in the metadata group, or `None` if the response
    /// does not count.
    pub(crate) fn on_ping_response(&self, body: Bytes, sent_at: Instant) -> Option<bool> {
        let reply = Reply::decode(body);
        let now = Instant::now();
        let mut pings = self.pings.lock();
        pings.last_answered = Some(sent_at);
        if pings.loses_packets {
            return None;
        }
        if let Ok(Reply::HereAndStrained) = reply {
            pings.strained_at = Some(now);
        }
        if pings.heard_at.is_none_or(|at| now - at >= ABSENCE_MIN) {
            pings.returned_at = Some(now);
        }
        pings.heard_at = Some(now);
        Some(!matches!(reply, Ok(Reply::Refused(_))))
    }

    /// Asks whether the replica of the peer would vote for this node.
    pub(crate) async fn pre_vote(
        &self,
        group: RaftGroupId,
        request: &VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, ConnectionError> {
        let body = encode_vote_request(request);
        let response = self.control.send(FrameKind::PreVote, group, 0, body);
        match Reply::decode(response.await?.within(SILENCE_MAX).await?) {
            Ok(Reply::Vote(response)) => Ok(response),
            Ok(_) | Err(_) => Err(ConnectionError::Broken(self.peer)),
        }
    }

    /// Whether the disk of the peer was slow or full recently. The condition is remembered, because an overloaded
    /// disk is fast from time to time.
    pub(crate) fn has_strained_disk(&self) -> bool {
        let strained_at = self.pings.lock().strained_at;
        strained_at.is_some_and(|at| at.elapsed() < STRAIN_MEMORY)
    }

    /// Sends claims about idle groups to the peer. Returns the groups for which the peer does not agree.
    pub(crate) async fn claim_quiet(
        &self,
        claims: &[QuietClaim],
        timeout: Duration,
    ) -> Result<Vec<RaftGroupId>, ConnectionError> {
        let (group, body) = (RaftGroupId::METADATA, encode_claims(claims));
        let response = self.control.send(FrameKind::Quiesce, group, 0, body);
        match Reply::decode(response.await?.within(timeout).await?) {
            Ok(Reply::NotQuiet(groups)) => Ok(groups),
            Ok(_) | Err(_) => Err(ConnectionError::Broken(self.peer)),
        }
    }

    /// Opens a separate connection for forwarded requests.
    pub(crate) async fn connect(&self) -> Result<Channel, ConnectError> {
        let address = self.address();
        let to = Destination {
            node: Some(self.peer),
            address: &address,
        };
        self.dialer.connector.connect(to).await
    }

    /// Returns a separate connection for a snapshot or for probes, and the future that serves it.
    pub(crate) fn separate_connection(
        &self,
    ) -> (PeerConnection, impl Future<Output = ()> + Send + use<>) {
        PeerConnection::new(self.dialer.clone())
    }

    /// Asks the peer, as the leader of a group, to remove the replica of this node from the group or to add it
    /// again.
    pub(crate) async fn request_membership_change(
        &self,
        kind: FrameKind,
        group: RaftGroupId,
        timeout: Duration,
    ) -> Result<RemovalProgress, ConnectionError> {
        let response = self.control.send(kind, group, 0, Bytes::new()).await?;
        match Reply::decode(response.within(timeout).await?) {
            Ok(Reply::RemovalProgress(removal)) => Ok(removal),
            Ok(Reply::Refused(_)) => Ok(RemovalProgress::NotLeader),
            Ok(_) | Err(_) => Err(ConnectionError::Broken(self.peer)),
        }
    }

    pub(crate) fn state(&self) -> watch::Receiver<LinkState> {
        self.control.state()
    }
}

/// The connections of one node to all other nodes.
pub(crate) struct Links {
    credentials: Arc<Credentials>,
    connector: Arc<dyn Connector>,
    pub(crate) clocks: Clocks,
    pub(crate) reports: Reports,
    pub(crate) absences: Arc<Absences>,
    pub(crate) conditions: Conditions,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    links: BTreeMap<NodeId, Arc<PeerLink>>,
    /// The tasks that serve the connections. They end with the node.
    tasks: JoinSet<()>,
}

impl Links {
    pub(crate) fn new(credentials: Arc<Credentials>, connector: Arc<dyn Connector>) -> Self {
        Self {
            credentials,
            connector,
            clocks: Clocks::default(),
            reports: Reports::default(),
            absences: Arc::default(),
            conditions: Conditions::default(),
            inner: Mutex::default(),
        }
    }

    /// Connects to a peer, or changes the address of existing connections. Returns the link if it is new.
    pub(crate) fn set_address(&self, peer: NodeId, address: &str) -> Option<Arc<PeerLink>> {
        if peer == self.credentials.node {
            return None;
        }
        let mut inner = self.inner.lock();
        if let Some(link) = inner.links.get(&peer) {
            link.address.send_if_modified(|current| {
                let moved = current != address;
                if moved {
                    address.clone_into(current);
                }
                moved
            });
            return None;
        }
        let (sender, receiver) = watch::channel(address.to_owned());
        let dialer = |kind| Dialer {
            peer,
            kind,
            address: receiver.clone(),
            conditions: self.conditions.clone(),
            connector: self.connector.clone(),
            credentials: self.credentials.clone(),
        };
        let (control, control_task) = PeerConnection::new(dialer(ConnectionKind::Control));
        let (data, data_task) = PeerConnection::new(dialer(ConnectionKind::Data));
        let dialer = dialer(ConnectionKind::Separate);
        inner.tasks.spawn(essential(control_task));
        inner.tasks.spawn(essential(data_task));
        let link = PeerLink {
            peer,
            control,
            data,
            address: sender,
            dialer,
            pings: Mutex::default(),
        };
        let link = Arc::new(link);
        inner.links.insert(peer, link.clone());
        Some(link)
    }

    pub(crate) fn get(&self, peer: NodeId) -> Option<Arc<PeerLink>> {
        self.inner.lock().links.get(&peer).cloned()
    }

    /// Whether the process of a peer has responded within `timeout`.
    pub(crate) fn is_responding(&self, peer: NodeId, timeout: Duration) -> bool {
        self.get(peer)
            .is_some_and(|link| link.is_responding(timeout))
    }

    pub(crate) fn all(&self) -> Vec<Arc<PeerLink>> {
        self.inner.lock().links.values().cloned().collect()
    }

    pub(crate) fn remove(&self, peer: NodeId) {
        // The connections end when their last user drops them.
        self.inner.lock().links.remove(&peer);
    }

    pub(crate) async fn connect_to(&self, address: &str) -> Result<Channel, ConnectError> {
        let to = Destination {
            node: None,
            address,
        };
        self.connector.connect(to).await
    }

    /// Exchanges greetings with whichever node has this address, so that each learns the addresses that the other
    /// knows.
    pub(crate) async fn introduce(&self, address: &str) {
        let to = Destination {
            node: None,
            address,
        };
        let opening = open(&*self.connector, &self.credentials, to);
        if let Ok(Err(error)) = tokio::time::timeout(SLOW_CONNECT_TIMEOUT, opening).await {
            tracing::debug!(address, %error, "cannot greet a node");
        }
    }

    pub(crate) fn close(&self) {
        let mut inner = self.inner.lock();
        inner.links.clear();
        inner.tasks.abort_all();
    }
}
