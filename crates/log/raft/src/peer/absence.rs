//! The peers that have been of no use to a majority for so long that no election can explain it.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_types::NodeId;
use tokio::sync::watch;
use tokio::time::Instant;

/// Time for which the pings to a peer must fail, unless elections can take longer.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The same for a peer that has never responded. It may be starting together with this node.
const FIRST_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Absences {
    /// The peers that do not respond.
    pub(crate) unresponsive: PeerSet,
    /// These, and the peers that respond without a replica of the metadata, such as a node with a new disk.
    pub(crate) absent: PeerSet,
}

#[derive(Default)]
pub(crate) struct PeerSet(watch::Sender<BTreeSet<NodeId>>);

/// Evaluates the pings to one peer.
pub(crate) struct Attendance {
    failed: Streak,
    useless: Streak,
}

/// Pings that have failed in a row.
struct Streak {
    timeout: Duration,
    has_succeeded: bool,
    /// The end of the first one. A single failure is no evidence, because this process may have been paused.
    since: Option<Instant>,
}

impl Absences {
    pub(crate) fn note_connected(&self, peer: NodeId) {
        self.unresponsive.set(peer, false);
        self.absent.set(peer, false);
    }
}

impl PeerSet {
    pub(crate) fn get(&self) -> BTreeSet<NodeId> {
        self.0.borrow().clone()
    }

    pub(crate) fn watch(&self) -> watch::Receiver<BTreeSet<NodeId>> {
        self.0.subscribe()
    }

    fn set(&self, peer: NodeId, is_member: bool) {
        self.0.send_if_modified(|peers| match is_member {
            true => peers.insert(peer),
            false => peers.remove(&peer),
        });
    }
}

impl Attendance {
    pub(crate) fn new(election_time: Duration) -> Self {
        let streak = || Streak {
            timeout: TIMEOUT.max(election_time),
            has_succeeded: false,
            since: None,
        };
        Self {
            failed: streak(),
            useless: streak(),
        }
    }

    /// `has_metadata` is `None` while the peer is silent.
    pub(crate) fn note(&mut self, peer: NodeId, has_metadata: Option<bool>, absences: &Absences) {
        let now = Instant::now();
        let is_unresponsive = self.failed.note(has_metadata.is_some(), now);
        let is_absent = self.useless.note(has_metadata == Some(true), now);
        absences.unresponsive.set(peer, is_unresponsive);
        absences.absent.set(peer, is_absent);
    }
}

impl Streak {
    /// Returns whether the failures have lasted too long.
    fn note(&mut self, is_success: bool, now: Instant) -> bool {
        if is_success {
            (self.has_succeeded, self.since) = (true, None);
            return false;
        }
        let timeout = if self.has_succeeded {
            self.timeout
        } else {
            self.timeout.max(FIRST_TIMEOUT)
        };
        now.duration_since(*self.since.get_or_insert(now)) >= timeout
    }
}
