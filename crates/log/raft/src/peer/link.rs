//! All connections of a node, by peer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_net::Conditions;
use flotilla_types::{NodeId, RaftGroupId};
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
use super::message::{Reply, encode_claims};
use super::opening::{CONNECT_TIMEOUT, open};
use crate::group::{QuietClaim, RemovalProgress};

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
    /// When the process of the peer last responded to a ping.
    heard_at: Mutex<Option<Instant>>,
    /// When it first responded after its last absence.
    returned_at: Mutex<Option<Instant>>,
    /// When the peer last reported that its disk is slow or full.
    strained_at: Mutex<Option<Instant>>,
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
        let heard_at = *self.heard_at.lock();
        self.is_up() && heard_at.is_some_and(|at| at.elapsed() < timeout)
    }

    /// Whether the process of the peer has ever responded on this link.
    pub(crate) fn has_responded(&self) -> bool {
        self.heard_at.lock().is_some()
    }

    /// The time since the last response. `None` if there was none.
    pub(crate) fn silent_for(&self) -> Option<Duration> {
        self.heard_at.lock().map(|at| at.elapsed())
    }

    /// The time since the peer came back after its last absence.
    pub(crate) fn responding_for(&self) -> Duration {
        self.returned_at
            .lock()
            .map_or(Duration::ZERO, |at| at.elapsed())
    }

    /// Sends a ping with the time of this node, and waits for the response. Returns whether the peer takes part in
    /// the metadata group.
    pub(crate) async fn ping(
        &self,
        clock: Bytes,
        timeout: Duration,
    ) -> Result<bool, ConnectionError> {
        let group = RaftGroupId::METADATA;
        let response = self.control.send(FrameKind::Ping, group, 0, clock);
        let reply = Reply::decode(response.await?.within(timeout).await?);
        let now = Some(Instant::now());
        if let Ok(Reply::HereAndStrained) = reply {
            *self.strained_at.lock() = now;
        }
        if self
            .silent_for()
            .is_none_or(|silence| silence >= ABSENCE_MIN)
        {
            *self.returned_at.lock() = now;
        }
        *self.heard_at.lock() = now;
        Ok(!matches!(reply, Ok(Reply::Refused(_))))
    }

    /// Whether the disk of the peer was slow or full recently. The condition is remembered, because an overloaded
    /// disk is fast from time to time.
    pub(crate) fn has_strained_disk(&self) -> bool {
        let strained_at = *self.strained_at.lock();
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

    /// Returns a separate connection for a snapshot, and the future that serves it.
    pub(crate) fn snapshot_connection(&self) -> (PeerConnection, impl Future<Output = ()> + Send) {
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
    pub(crate) clocks: Arc<Clocks>,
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
            clocks: Arc::default(),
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
        let dialer = dialer(ConnectionKind::Snapshot);
        inner.tasks.spawn(control_task);
        inner.tasks.spawn(data_task);
        let link = PeerLink {
            peer,
            control,
            data,
            address: sender,
            dialer,
            heard_at: Mutex::new(None),
            returned_at: Mutex::new(None),
            strained_at: Mutex::new(None),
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
        if let Ok(Err(error)) = tokio::time::timeout(CONNECT_TIMEOUT, opening).await {
            tracing::debug!(address, %error, "cannot greet a node");
        }
    }

    pub(crate) fn close(&self) {
        let mut inner = self.inner.lock();
        inner.links.clear();
        inner.tasks.abort_all();
    }
}
