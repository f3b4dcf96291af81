//! Finds links that work only in part: they lose large packets, work in one direction, or are down between two nodes that the
//! others reach.
//!
//! Each node regularly sends every peer a *probe*: a ping that is larger than any packet, with a report about itself, such as
//! the nodes that it reaches. It has its own connection, because a lost packet blocks everything behind it.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use flotilla_types::{Defect, NodeId, Timestamp};
use tokio::time::{Instant, sleep, sleep_until};

use super::RaftNode;
use super::pings::PING_TIMEOUT;
use crate::peer::{PeerConnection, PeerLink, PeerReport, is_reached_by_others};

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// A probe is lost if a ping that was sent this much later has been answered.
const OVERTAKEN_BY: Duration = Duration::from_secs(3);
/// One lost probe may be a fault of its connection alone.
const LOST_PROBES_MAX: u32 = 2;
/// A node that starts or stops is reached by only some of the others for less than this.
const BROKEN_FOR_MIN: Duration = Duration::from_secs(5);
const CONDITION: &str = "link-broken";

impl RaftNode {
    /// What the peers have recently said about themselves. Nodes of earlier releases say nothing.
    pub fn peer_reports(&self) -> BTreeMap<NodeId, PeerReport> {
        self.links.reports.recent()
    }

    /// Sets [`PeerReport::deletion_time`] for the next probes.
    pub fn report_deletion_time(&self, time: Option<Timestamp>) {
        self.links.reports.set_own_deletion_time(time);
    }

    /// Lets the timeouts follow the speed of the disks.
    pub(super) fn note_write_delays(&self) {
        let reports = self.peer_reports().into_iter();
        let of_peers = reports.map(|(peer, report)| (peer, report.write_delay));
        let own = (self.node, self.storage.write_delay());
        self.timing.set_write_delays(of_peers.chain([own]));
    }

    fn own_report(&self) -> PeerReport {
        let timeout = self.config.leadership_doubt();
        PeerReport {
            spare_bytes: self.storage.spare_bytes(),
            deletion_time: self.links.reports.own_deletion_time(),
            write_delay: self.storage.write_delay(),
            reached: self
                .peers_where(|link| link.is_responding(timeout) && link.has_pinged(timeout)),
        }
    }
}

/// Runs until the link is removed.
pub(super) async fn keep_probing(node: Weak<RaftNode>, link: Weak<PeerLink>) {
    let mut lost = 0;
    loop {
        let Some((connection, serving)) = link.upgrade().map(|link| link.separate_connection())
        else {
            return;
        };
        tokio::select! {
            () = serving => {}
            () = probe_until_lost(&node, &link, &connection, &mut lost) => {}
        }
        sleep(PROBE_INTERVAL / 4).await;
    }
}

/// `lost` counts the lost probes in a row.
async fn probe_until_lost(
    node: &Weak<RaftNode>,
    link: &Weak<PeerLink>,
    connection: &PeerConnection,
    lost: &mut u32,
) {
    connection.wait_up().await;
    while let Some(body) = node.upgrade().map(|node| node.own_report().encode()) {
        let sent_at = Instant::now();
        let answered = async { connection.ping(body).await?.within(PING_TIMEOUT).await };
        let is_lost = tokio::select! {
            biased;
            response = answered => match response {
                Ok(_) => false,
                Err(_) => return,
            },
            () = until_pinged_after(link, sent_at + OVERTAKEN_BY) => true,
        };
        *lost = if is_lost { lost.saturating_add(1) } else { 0 };
        let loses_packets = *lost >= LOST_PROBES_MAX && !Defect::LeadWithoutCommits.is_planted();
        match link.upgrade() {
            Some(link) => link.set_loses_packets(loses_packets),
            None => return,
        }
        if is_lost {
            return;
        }
        sleep(PROBE_INTERVAL).await;
    }
}

/// Returns when the peer has answered a ping that was sent after this time, or the link is removed.
async fn until_pinged_after(link: &Weak<PeerLink>, time: Instant) {
    sleep_until(time).await;
    let is_waiting = |link: Arc<PeerLink>| link.last_answered_ping() < Some(time);
    while link.upgrade().is_some_and(is_waiting) {
        sleep(PROBE_INTERVAL / 4).await;
    }
}

/// How a link to a running peer is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LinkFault {
    LosesLargePackets,
    OnlyIncoming,
    OnlyOutgoing,
    Down,
}

/// Reports broken links, and decides whether other nodes should lead instead of this one.
#[derive(Default)]
pub(super) struct BrokenLinks {
    since: BTreeMap<NodeId, Instant>,
}

impl BrokenLinks {
    pub(super) fn check(&mut self, node: &RaftNode) {
        let reports = node.links.reports.recent();
        let mut since = BTreeMap::new();
        let mut is_worse_off = false;
        for link in node.links.all() {
            let peer = link.peer;
            let is_reached = is_reached_by_others(peer, &reports);
            let Some(fault) = LinkFault::of(&link, is_reached, node.config.leadership_doubt())
            else {
                continue;
            };
            let begun_at = self.since.get(&peer).copied().unwrap_or_else(Instant::now);
            since.insert(peer, begun_at);
            if begun_at.elapsed() >= BROKEN_FOR_MIN {
                is_worse_off |= is_reached;
                let message = fault.describe(peer, &link.address());
                node.conditions().raise(CONDITION, &subject(peer), message);
            }
        }
        for peer in self.since.keys().filter(|peer| !since.contains_key(peer)) {
            node.conditions().clear(CONDITION, &subject(*peer));
        }
        self.since = since;
        node.links.reports.set_worse_off(is_worse_off);
    }
}

impl LinkFault {
    /// `None` if the link works, or nothing shows that the peer runs.
    fn of(link: &PeerLink, is_reached_by_others: bool, timeout: Duration) -> Option<Self> {
        let is_responding = link.is_responding(timeout);
        let is_pinging = link.has_pinged(timeout);
        if is_responding && is_pinging {
            return None;
        }
        if link.loses_packets() && is_pinging {
            return Some(Self::LosesLargePackets);
        }
        if is_pinging {
            return Some(Self::OnlyIncoming);
        }
        let fault = if is_responding {
            Self::OnlyOutgoing
        } else {
            Self::Down
        };
        is_reached_by_others.then_some(fault)
    }

    fn describe(self, peer: NodeId, address: &str) -> String {
        let cause = match self {
            Self::LosesLargePackets => "large packets to it are lost; check the MTU",
            Self::OnlyIncoming => "this node cannot connect to it; check the address and firewalls",
            Self::OnlyOutgoing => "it cannot connect to this node; check the address and firewalls",
            Self::Down => "only other nodes reach it; check the network between these two",
        };
        format!("node {peer} at {address} is running, but {cause}")
    }
}

fn subject(peer: NodeId) -> String {
    format!("node {peer}")
}
