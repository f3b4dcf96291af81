//! The other nodes: their addresses, their availability, and the groups that they lead.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::MissingMajority;
use flotilla_storage::Row;
use flotilla_types::{Incarnation, NodeId, RaftGroupId};
use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::transport::Channel;

use super::pings::{self, keep_pinging, on_silent};
use super::probes::keep_probing;
use super::{OpenGroupError, RaftNode, quiesce};
use crate::blocking::blocking;
use crate::group::{Group, Leadership, UNCONFIRMED_MAX};
use crate::peer::{Absences, ConnectError, LinkState, PeerLink, WallClock};
use crate::replica::GroupTable;
use crate::rows::{address_key, all_address_keys, position_of};

/// Timeout for opening a connection for forwarded requests.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// More nodes than any cluster has.
const STORED_PEERS_MAX: usize = 10_000;

/// After the connection to a leader was interrupted, how long its idle groups wait for a message from it.
const RETURN_GRACE: Duration = Duration::from_millis(2_500);

impl RaftNode {
    /// Sets the address that this node advertises to its peers.
    pub fn advertise(&self, address: &str) {
        self.credentials.addresses.set_own(address);
    }

    /// Sets the peer address of another node, and its registered start if it is known. An address that the node has
    /// announced later takes precedence.
    pub fn set_peer(&self, peer: NodeId, address: &str, registered: Option<Incarnation>) {
        if let Some(registered) = registered {
            self.credentials.expect_start(peer, registered);
        }
        let is_best = self.credentials.addresses.offer(peer, address, registered);
        if is_best || self.links.get(peer).is_none() {
            self.use_address(peer, address);
        }
    }

    /// Exchanges addresses with whichever node listens at this peer address.
    pub fn introduce<'a>(&'a self, address: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(self.links.introduce(address))
    }

    /// The peer addresses of the connected nodes.
    pub fn connected_addresses(&self) -> Vec<String> {
        let links = self.links.all().into_iter().filter(|link| link.is_up());
        links.map(|link| link.address()).collect()
    }

    /// Uses the addresses in greetings. Until this node has registered, they also name nodes that it does not know.
    pub(super) fn follow_announcements(self: &Arc<Self>) {
        let (node, credentials) = (Arc::downgrade(self), self.credentials.clone());
        self.spawn(async move {
            loop {
                let news = credentials.addresses.news().await;
                let Some(node) = node.upgrade() else { return };
                let is_searching = !node.has_registered.load(Ordering::Relaxed);
                for (peer, announced) in news {
                    let is_wanted = is_searching && announced.is_member;
                    if node.links.get(peer).is_some()
                        || (is_wanted && !credentials.is_removed(peer))
                    {
                        node.use_address(peer, &announced.address);
                    }
                }
            }
        });
    }

    /// Stores the addresses of the peers after their rows were deleted.
    pub(super) fn store_addresses_again(&self) {
        self.noted_addresses.lock().clear();
        for link in self.links.all() {
            self.use_address(link.peer, &link.address());
        }
    }

    fn use_address(&self, peer: NodeId, address: &str) {
        if let Some(link) = self.links.set_address(peer, address) {
            self.watch_peer(&link);
        }
        if self
            .noted_addresses
            .lock()
            .insert(peer, address.to_owned())
            .as_deref()
            != Some(address)
        {
            let value = Bytes::copy_from_slice(address.as_bytes());
            let key = address_key(peer);
            self.note(Row::Put { key, value });
        }
    }

    /// Connects to the nodes whose addresses were stored earlier. The configuration may contain none of them. If
    /// all nodes start at the same time, there is no other way to find their addresses.
    pub(super) async fn connect_stored_peers(self: &Arc<Self>) -> Result<(), OpenGroupError> {
        let id = RaftGroupId::METADATA;
        let notes = self.open_log(id)?;
        let found = blocking(move || notes.rows(all_address_keys(), STORED_PEERS_MAX));
        let found = found
            .await
            .map_err(|error| OpenGroupError::Recovery {
                group: id,
                reason: error.to_string(),
            })?
            .map_err(|source| OpenGroupError::Storage { group: id, source })?;
        for (key, address) in found {
            let Some(peer) = position_of(&key).map(NodeId::new) else {
                continue;
            };
            if peer != self.node && self.links.get(peer).is_none() {
                let address = String::from_utf8_lossy(&address).into_owned();
                self.noted_addresses.lock().insert(peer, address.clone());
                self.set_peer(peer, &address, None);
            }
        }
        Ok(())
    }

    /// Disconnects from a node that was removed from the cluster. It is told the reason if it connects again.
    pub fn forget_peer(&self, peer: NodeId) {
        self.credentials.mark_removed(peer);
        self.disconnect_peer(peer);
    }

    /// Stops connecting to a node that does not belong to the cluster now. It may join later.
    pub fn disconnect_peer(&self, peer: NodeId) {
        self.links.remove(peer);
        on_silent(peer, &self.groups);
        self.noted_addresses.lock().remove(&peer);
        let key = address_key(peer);
        self.note(Row::Delete { key });
    }

    /// Detects when the process of the peer starts, ends and stops responding.
    fn watch_peer(&self, link: &Arc<PeerLink>) {
        let state = link.state();
        let absences = self.links.absences.clone();
        self.spawn(watch_state(link.peer, state, self.groups.clone(), absences));
        self.spawn(keep_pinging(
            Arc::downgrade(link),
            self.links.clone(),
            self.groups.clone(),
            self.timing.clone(),
        ));
        self.spawn(keep_probing(self.this.clone(), Arc::downgrade(link)));
    }

    /// Opens a separate connection to a peer, for forwarded requests. A peer of another cluster gets none.
    pub fn connect(&self, peer: NodeId) -> BoxFuture<'_, Option<Channel>> {
        Box::pin(async move {
            let link = self.links.get(peer)?;
            if link.control.refusal().is_some() {
                return None;
            }
            let connecting = timeout(self.extend(CONNECT_TIMEOUT), link.connect());
            connecting.await.ok()?.ok()
        })
    }

    /// Extends a timeout that suits a fast network by some round trips to the slowest peer that responds.
    pub fn extend(&self, timeout: Duration) -> Duration {
        self.timing.extend(timeout)
    }

    /// Opens a connection to any node with this peer address.
    pub fn connect_to<'a>(
        &'a self,
        address: &'a str,
    ) -> BoxFuture<'a, Result<Channel, ConnectError>> {
        Box::pin(self.links.connect_to(address))
    }

    /// Sets the clock whose time is sent to the peers from now on.
    pub fn show_clock(&self, clock: WallClock) {
        self.links.clocks.set_own(clock);
    }

    /// The difference between the clocks of the peers and the clock of this node, in milliseconds, for peers that
    /// sent a ping recently. Positive values are ahead.
    pub fn clocks_ahead(&self) -> BTreeMap<NodeId, i64> {
        self.links.clocks.ahead()
    }

    /// Sets whether the other nodes agree on a different time than the clock of this node. If so, this node should
    /// not lead.
    pub fn set_clock_off(&self, is_off: bool) {
        self.links.clocks.set_off(is_off);
    }

    /// The problems of this node that need an operator. The broker raises its own here, too.
    pub fn conditions(&self) -> &flotilla_net::Conditions {
        &self.links.conditions
    }

    /// The other nodes of the cluster, whether or not they are connected.
    pub fn known_peers(&self) -> Vec<NodeId> {
        self.peers_where(|_| true)
    }

    /// Waits until a peer that has responded to pings has been silent for so long that its leaderships are replaced.
    pub fn until_silent(&self, peer: NodeId) -> BoxFuture<'_, ()> {
        Box::pin(pings::until_silent(self, peer))
    }

    /// The groups that this node leads, with the state of their replicas on the other nodes.
    pub fn led_groups(&self) -> Vec<super::LedGroup> {
        super::replication::led_groups(self)
    }

    /// The peers that are connected, without those that hang: their connections stay open for a while.
    pub fn connected_peers(&self) -> Vec<NodeId> {
        let hanging = self.links.absences.unresponsive.get();
        self.peers_where(|link| link.is_up() && !hanging.contains(&link.peer))
    }

    /// The peers that have not responded for some seconds, or only without their data.
    pub fn absent_peers(&self) -> BTreeSet<NodeId> {
        self.links.absences.absent.get()
    }

    pub fn watch_absent_peers(&self) -> watch::Receiver<BTreeSet<NodeId>> {
        self.links.absences.absent.watch()
    }

    /// Sets the replicas that the nodes have reported as parked.
    pub fn note_parked_in_cluster(&self, replicas: BTreeSet<(RaftGroupId, NodeId)>) {
        *self.parked.in_cluster.lock() = replicas;
    }

    /// The nodes that count for no majority of a group: they are absent, or their replica is parked.
    pub fn absent_from(&self, group: RaftGroupId) -> BTreeSet<NodeId> {
        let mut absent = self.absent_peers();
        let parked = self.parked.in_cluster.lock();
        let from_first = parked.range((group, NodeId::new(0))..);
        let of_group = from_first.take_while(|(id, _)| *id == group);
        absent.extend(of_group.map(|(_, node)| *node));
        absent
    }

    /// The absent voters of a group, if the others are no majority. `placed` are the voters for a node without a replica.
    pub fn missing_majority(&self, id: RaftGroupId, placed: &[NodeId]) -> Option<MissingMajority> {
        let replica = self.groups.get(id);
        let group = replica.as_ref().map(|replica| replica.group());
        let voters = group.map(Group::voters).filter(|voters| !voters.is_empty());
        let voters = voters.as_deref().unwrap_or(placed);
        let absent = self.absent_from(id);
        let missing = voters.iter().filter(|voter| absent.contains(voter));
        let missing = MissingMajority::of(missing.copied())?;
        let is_lost = 2 * missing.nodes.len() >= voters.len()
            && !group.is_some_and(|group| group.leading_term().is_some() && group.has_lease());
        is_lost.then_some(missing)
    }

    /// Whether a request for the leader of a group can go to another node, which may reach more nodes than this one.
    pub fn can_forward_to_leader(&self, group: RaftGroupId, placed: &[NodeId]) -> bool {
        let absent = self.absent_from(group);
        let is_reachable = |node: &NodeId| *node != self.node && !absent.contains(node);
        match self.groups.get(group) {
            Some(replica) => replica.group().leadership().leader.iter().any(is_reachable),
            None => placed.iter().any(is_reachable),
        }
    }

    /// The peers whose processes have responded recently.
    pub fn responsive_peers(&self) -> Vec<NodeId> {
        let timeout = self.config.leadership_doubt();
        self.peers_where(|link| link.is_responding(timeout))
    }

    /// The peers that may be running, but have not responded since this node started or learned about them.
    pub fn unheard_peers(&self) -> Vec<NodeId> {
        self.peers_where(|link| !link.has_responded())
    }

    pub(super) fn peers_where(&self, accept: impl Fn(&PeerLink) -> bool) -> Vec<NodeId> {
        let links = self.links.all().into_iter();
        let accepted = links.filter(|link| accept(link));
        accepted.map(|link| link.peer).collect()
    }

    /// Returns the leader of a group for status reports, not for sending requests. Without a majority, no node
    /// learns that a leader has lost its leadership. Therefore this function returns a leader only in two cases:
    /// this node leads and a majority responds, or this node is connected to the leader and to a majority.
    pub fn confirmed_leadership(&self, group: RaftGroupId) -> Option<Leadership> {
        let replica = self.groups.get(group)?;
        let group = replica.group();
        let mut leadership = group.leadership();
        leadership
            .leader
            .take_if(|leader| !self.is_confirmed(group, *leader));
        Some(leadership)
    }

    fn is_confirmed(&self, group: &Group, leader: NodeId) -> bool {
        let absent = self.absent_from(group.id);
        let is_majority = |peers: &[NodeId]| {
            group.is_majority(|voter| peers.contains(&voter) && !absent.contains(&voter))
        };
        if leader == self.node {
            // The followers of an idle group receive no requests. The pings to their nodes are used instead.
            let is_answered = group.is_quiet() || group.is_confirmed_leader();
            return is_answered && is_majority(&self.responsive_peers());
        }
        // A leader without a majority stops its heartbeats. Only those of the metadata group are never late otherwise.
        let is_heard = group.id != RaftGroupId::METADATA
            || group.election.heard_at().elapsed() < 2 * group.lease();
        let connected = self.connected_peers();
        let is_connected = connected.contains(&leader) && !absent.contains(&leader);
        is_heard && is_connected && is_majority(&connected)
    }
}

/// The connected follower that lacks the fewest entries.
pub(super) fn most_advanced(group: &Group, connected: &[NodeId]) -> Option<NodeId> {
    let progress = group.progress().into_iter();
    progress
        .filter(|replica| replica.is_voter && connected.contains(&replica.node))
        .filter_map(|replica| Some((replica.entries_behind?, replica.node)))
        .min()
        .map(|(_, node)| node)
}

/// Reacts to changes of the connection to the peer.
async fn watch_state(
    peer: NodeId,
    mut state: watch::Receiver<LinkState>,
    groups: Arc<GroupTable>,
    absences: Arc<Absences>,
) {
    let mut was_up = false;
    loop {
        let now = *state.borrow_and_update();
        match now {
            LinkState::Up => {
                was_up = true;
                absences.note_connected(peer);
                on_connected(peer, &groups).await;
            }
            LinkState::Gone if was_up => {
                was_up = false;
                on_gone(peer, &groups);
            }
            LinkState::Down | LinkState::Gone => {}
        }
        if state.changed().await.is_err() {
            return;
        }
    }
}

/// Called when a peer connects. A peer that has just started stands for election in groups where it hears of no
/// leader. A peer that was disconnected for a moment may still be the leader. Idle groups must therefore tell it
/// who leads.
async fn on_connected(peer: NodeId, groups: &GroupTable) {
    let mut led = Vec::new();
    for replica in groups.all() {
        let group = replica.group();
        if !group.is_quiet() {
            continue;
        }
        if group.leading_term().is_some() {
            if group.voters().contains(&peer) {
                led.push(group.clone());
            }
        } else if group.leadership().leader == Some(peer) {
            group.assume_silence(UNCONFIRMED_MAX.saturating_sub(RETURN_GRACE));
        }
    }
    quiesce::wake_leaders(led).await;
}

/// Called when the process of a peer has ended. Its followers need not wait for its leases to end.
fn on_gone(peer: NodeId, groups: &GroupTable) {
    tracing::info!(%peer, "the process of a node has ended; electing new leaders for its partitions");
    for replica in groups.all() {
        let group = replica.group();
        let leadership = group.leadership();
        if leadership.leader == Some(peer) {
            group.note_vacated(leadership.epoch.get());
            group.check_timers_now();
        }
    }
}
