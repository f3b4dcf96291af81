//! The first frame in each direction. It identifies the sender, and the receiver accepts or refuses it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};
use flotilla_protocol::internal::Hello;
use flotilla_state::metadata::FormatLevel;
use flotilla_types::{ClusterId, Incarnation, Lineage, NodeId};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use super::frame::{FrameKind, OutgoingFrame};
use crate::codec::{DecodeError, FORMAT, Reader};
use crate::membership::MembershipLookup;

const FORMAT_VERSION: u32 = 2;

/// The identity of this node, and its knowledge about the other nodes.
pub(crate) struct Credentials {
    pub(crate) cluster: ClusterId,
    pub(crate) node: NodeId,
    pub(crate) lineage: Lineage,
    /// The newest start of each peer, from its greeting or from the metadata group, with the earlier starts that
    /// the peer remembered.
    known: Mutex<BTreeMap<NodeId, Lineage>>,
    membership_lookup: RwLock<MembershipLookup>,
    /// The format level of each peer, as of its last greeting.
    format_levels: Mutex<BTreeMap<NodeId, FormatLevel>>,
    /// The nodes that were removed from the cluster.
    removed: Mutex<BTreeSet<NodeId>>,
    /// The reason that a peer gave when it refused this node permanently.
    rejection: watch::Sender<Option<String>>,
}

/// Why a connection of a peer is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum HelloError {
    #[error("the peer sent an invalid greeting")]
    Unreadable,
    #[error(
        "the peer uses format version {found}, but this node supports versions up to {FORMAT_VERSION}"
    )]
    Version { found: u32 },
    #[error("the peer belongs to cluster {found}, but this node belongs to cluster {expected}")]
    Cluster {
        expected: ClusterId,
        found: ClusterId,
    },
    #[error("expected node {expected}, but the peer identifies itself as node {found}")]
    Node { expected: NodeId, found: NodeId },
    #[error(
        "the data directory of node {node} was wiped or is an old copy: it does not contain {known}, an \
         earlier start of this node (the current one is {found}). Give the machine a new node ID"
    )]
    OtherPast {
        node: NodeId,
        found: Incarnation,
        known: Incarnation,
    },
    #[error(
        "node {node} was permanently removed from the cluster. To add the machine again, start it with an \
         empty data directory, a new node ID and --join"
    )]
    Removed { node: NodeId },
    #[error(
        "the cluster was founded without node {node}: to add it, start it with --join and the peer address of a \
         node of the cluster"
    )]
    FoundedWithout { node: NodeId },
    #[error(
        "node {node} belongs to another cluster with the same name. The clusters cannot be merged, and each keeps \
         its records. Rename one of them, or remove the nodes of the other cluster from cluster.nodes"
    )]
    OtherFounding { node: NodeId },
}

impl Credentials {
    pub(crate) fn new(cluster: ClusterId, node: NodeId, lineage: Lineage) -> Self {
        Self {
            cluster,
            node,
            lineage,
            known: Mutex::default(),
            membership_lookup: RwLock::default(),
            format_levels: Mutex::default(),
            removed: Mutex::default(),
            rejection: watch::channel(None).0,
        }
    }

    /// Sets the source of the cluster membership that is sent to peers.
    pub(crate) fn set_membership_lookup(&self, membership_lookup: MembershipLookup) {
        *self.membership_lookup.write() = membership_lookup;
    }

    /// The newest formats that the peer can read. `None` before its first greeting.
    pub(crate) fn format_level(&self, peer: NodeId) -> Option<FormatLevel> {
        self.format_levels.lock().get(&peer).copied()
    }

    /// Becomes `Some` when a peer reports that this node has lost votes or entries that it acknowledged, or that it
    /// was removed.
    pub(crate) fn watch_rejection(&self) -> watch::Receiver<Option<String>> {
        self.rejection.subscribe()
    }

    /// Records why a peer refused the connection.
    pub(crate) fn on_farewell(&self, farewell: &Farewell) {
        if farewell.is_permanent {
            self.rejection.send_replace(Some(farewell.reason.clone()));
        }
    }

    /// Records the start of a node that the metadata group has registered. The peer may have shown a later start
    /// since then, but only one with the same history.
    pub(crate) fn expect_start(&self, node: NodeId, registered: Incarnation) {
        let mut known = self.known.lock();
        let shown = known.get(&node);
        if shown.is_none_or(|shown| !shown.may_follow(registered)) {
            known.insert(node, Lineage::only(registered));
        }
    }

    /// Refuses the node from now on.
    pub(crate) fn mark_removed(&self, node: NodeId) {
        self.removed.lock().insert(node);
    }

    pub(crate) fn is_removed(&self, node: NodeId) -> bool {
        self.removed.lock().contains(&node)
    }

    pub(crate) fn hello(&self) -> OutgoingFrame {
        let membership_lookup = self.membership_lookup.read();
        let membership = membership_lookup.membership(self.node);
        let hello = Hello {
            format_version: FORMAT_VERSION,
            cluster: self.cluster,
            node: self.node,
            lineage: self.lineage.clone(),
            format_level: FormatLevel::CURRENT.get(),
            is_founder: membership_lookup.may_found() && membership.is_none(),
            founding: membership.and_then(|membership| membership.founding),
        };
        OutgoingFrame::notice(FrameKind::Hello, hello.encode())
    }

    /// Accepts or refuses the sender of this greeting.
    pub(crate) fn check(
        &self,
        body: Bytes,
        expected: Option<NodeId>,
    ) -> Result<NodeId, HelloError> {
        let hello = Hello::decode(body).ok_or(HelloError::Unreadable)?;
        if hello.format_version != FORMAT_VERSION {
            return Err(HelloError::Version {
                found: hello.format_version,
            });
        }
        if hello.cluster != self.cluster {
            return Err(HelloError::Cluster {
                expected: self.cluster,
                found: hello.cluster,
            });
        }
        if let Some(expected) = expected.filter(|expected| *expected != hello.node) {
            return Err(HelloError::Node {
                expected,
                found: hello.node,
            });
        }
        if self.is_removed(hello.node) {
            return Err(HelloError::Removed { node: hello.node });
        }
        self.check_founding(&hello)?;
        let mut known = self.known.lock();
        if let Some(newest) = known.get(&hello.node).map(Lineage::current)
            && !hello.lineage.may_follow(newest)
        {
            return Err(HelloError::OtherPast {
                node: hello.node,
                found: hello.lineage.current(),
                known: newest,
            });
        }
        known.insert(hello.node, hello.lineage);
        let format_level = FormatLevel::new(hello.format_level);
        self.format_levels.lock().insert(hello.node, format_level);
        Ok(hello.node)
    }

    /// Compares the founding IDs. The cluster name is not sufficient: nodes that did not know of each other may
    /// have formed two clusters with the same name.
    fn check_founding(&self, hello: &Hello) -> Result<(), HelloError> {
        let node = hello.node;
        let Some(membership) = self.membership_lookup.read().membership(node) else {
            return Ok(());
        };
        if hello.is_founder && !membership.has_peer {
            return Err(HelloError::FoundedWithout { node });
        }
        match (membership.founding, hello.founding) {
            (Some(ours), Some(theirs)) if ours != theirs => Err(HelloError::OtherFounding { node }),
            _ => Ok(()),
        }
    }
}

/// The message with which a node refuses a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Farewell {
    /// The peer must not take part in the cluster any more.
    is_permanent: bool,
    pub(crate) reason: String,
}

impl Farewell {
    pub(crate) fn encode(&self) -> OutgoingFrame {
        let mut body = BytesMut::new();
        body.put_u8(FORMAT);
        body.put_u8(self.is_permanent.into());
        body.put_slice(self.reason.as_bytes());
        OutgoingFrame::notice(FrameKind::Farewell, body.freeze())
    }

    pub(crate) fn decode(body: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(body);
        reader.version()?;
        Ok(Self {
            is_permanent: reader.bool("the permanence flag of a refusal")?,
            reason: String::from_utf8_lossy(&reader.rest()).into_owned(),
        })
    }
}

impl From<&HelloError> for Farewell {
    fn from(error: &HelloError) -> Self {
        Self {
            is_permanent: matches!(
                error,
                HelloError::OtherPast { .. }
                    | HelloError::Removed { .. }
                    | HelloError::FoundedWithout { .. }
            ),
            reason: error.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use flotilla_types::FoundingId;

    use super::*;
    use crate::membership::Membership;

    const PEER: NodeId = NodeId::new(2);

    fn here() -> Credentials {
        credentials(1, 1, Lineage::first(1))
    }

    fn credentials(cluster: u8, node: u64, lineage: Lineage) -> Credentials {
        Credentials::new(ClusterId::new([cluster; 16]), NodeId::new(node), lineage)
    }

    fn show(here: &Credentials, lineage: &Lineage) -> Result<NodeId, HelloError> {
        let hello = credentials(1, PEER.get(), lineage.clone()).hello();
        here.check(hello.body.into_bytes(), None)
    }

    #[test]
    fn a_wiped_node_is_refused_under_its_old_id() {
        for lives in 0..3 {
            let here = here();
            let start = |lineage: Lineage, mark| lineage.started_again(mark);
            let before = (0..lives).fold(Lineage::first(7), start);
            assert_eq!(show(&here, &before), Ok(PEER));
            let refused = show(&here, &Lineage::first(8));
            assert!(matches!(refused, Err(HelloError::OtherPast { .. })));
        }
    }

    #[test]
    fn an_old_copy_is_refused_once_the_node_has_started_again() {
        let here = here();
        let copied = Lineage::first(7).registered();
        let original = copied.clone().started_again(8);
        assert_eq!(show(&here, &original), Ok(PEER));
        let mut copy = copied;
        for mark in 9..12 {
            copy = copy.started_again(mark);
            let refused = show(&here, &copy);
            assert!(matches!(refused, Err(HelloError::OtherPast { .. })));
        }
        assert_eq!(show(&here, &original.started_again(12)), Ok(PEER));
    }

    #[test]
    fn registered_start_takes_precedence_over_the_presented_one() {
        let here = here();
        let wiped = Lineage::first(8).started_again(9).started_again(10);
        assert_eq!(show(&here, &wiped), Ok(PEER), "nothing is known yet");
        let registered = Lineage::first(7).registered();
        here.expect_start(PEER, registered.current());
        assert!(show(&here, &wiped).is_err());
        let later = registered.clone().started_again(11);
        assert_eq!(show(&here, &later), Ok(PEER));
        here.expect_start(PEER, registered.current());
        assert!(show(&here, &registered).is_err(), "a later start was seen");
    }

    #[test]
    fn node_that_forgot_starts_before_its_registration_is_accepted() {
        let here = here();
        let old = Lineage::first(7);
        here.expect_start(PEER, old.current());
        let later = old.started_again(8).registered().started_again(9);
        assert_eq!(show(&here, &later), Ok(PEER));
    }

    #[test]
    fn a_node_learns_that_it_was_wiped() {
        let there = here();
        there.expect_start(PEER, Lineage::first(5).current());
        let wiped = credentials(1, PEER.get(), Lineage::first(6));
        let refused = there
            .check(wiped.hello().body.into_bytes(), None)
            .unwrap_err();
        wiped.on_farewell(&Farewell {
            is_permanent: false,
            reason: "for another reason".to_owned(),
        });
        assert_eq!(*wiped.watch_rejection().borrow(), None);
        wiped.on_farewell(&Farewell::from(&refused));
        assert_eq!(*wiped.watch_rejection().borrow(), Some(refused.to_string()));
    }

    #[test]
    fn a_removed_node_is_refused_and_learns_why() {
        let here = here();
        let peer = credentials(1, PEER.get(), Lineage::first(1));
        assert_eq!(here.check(peer.hello().body.into_bytes(), None), Ok(PEER));
        here.mark_removed(PEER);
        let refused = here
            .check(peer.hello().body.into_bytes(), None)
            .unwrap_err();
        assert_eq!(refused, HelloError::Removed { node: PEER });
        peer.on_farewell(&Farewell::from(&refused));
        assert!(peer.watch_rejection().borrow().is_some());
    }

    /// A node that forms a cluster, or belongs to one that also contains `nodes`.
    fn membership_lookup(nodes: Option<(u64, &'static [u64])>) -> MembershipLookup {
        MembershipLookup::new(true, move |peer| {
            let (founding, nodes) = nodes?;
            Some(Membership {
                founding: Some(FoundingId::new(founding)),
                has_peer: nodes.contains(&peer.get()),
            })
        })
    }

    fn greet(there: MembershipLookup, here: MembershipLookup) -> Result<NodeId, HelloError> {
        let peer = credentials(1, PEER.get(), Lineage::first(1));
        peer.set_membership_lookup(there);
        let node = self::here();
        node.set_membership_lookup(here);
        node.check(peer.hello().body.into_bytes(), None)
    }

    #[test]
    fn founder_left_out_of_the_founding_must_join() {
        let founders = greet(membership_lookup(None), membership_lookup(None));
        assert_eq!(founders, Ok(PEER));
        let late = greet(
            membership_lookup(None),
            membership_lookup(Some((7, &[1, 2, 3]))),
        );
        assert_eq!(late, Ok(PEER), "it founded the cluster, too");
        let refused = greet(membership_lookup(None), membership_lookup(Some((7, &[1]))));
        assert_eq!(refused, Err(HelloError::FoundedWithout { node: PEER }));
        assert!(Farewell::from(&refused.unwrap_err()).is_permanent);
        let joining = greet(
            MembershipLookup::default(),
            membership_lookup(Some((7, &[1]))),
        );
        assert_eq!(joining, Ok(PEER));
    }

    #[test]
    fn clusters_with_the_same_name_refuse_each_other() {
        let there = || membership_lookup(Some((8, &[1, 2])));
        let refused = greet(there(), membership_lookup(Some((7, &[1, 2]))));
        assert_eq!(refused, Err(HelloError::OtherFounding { node: PEER }));
        assert!(
            !Farewell::from(&refused.unwrap_err()).is_permanent,
            "both go on without each other"
        );
        assert_eq!(
            greet(there(), membership_lookup(Some((8, &[1, 2])))),
            Ok(PEER)
        );
    }

    #[test]
    fn peer_without_a_format_level_has_level_0() {
        let here = here();
        assert_eq!(here.format_level(PEER), None);
        let old = Hello {
            format_version: FORMAT_VERSION,
            cluster: here.cluster,
            node: PEER,
            lineage: Lineage::first(1),
            format_level: 0,
            founding: None,
            is_founder: false,
        };
        assert_eq!(here.check(old.encode(), None), Ok(PEER));
        assert_eq!(here.format_level(PEER), Some(FormatLevel::new(0)));
    }

    #[test]
    fn another_cluster_or_node_is_refused() {
        let here = here();
        let peer = |cluster| {
            let hello = credentials(cluster, 2, Lineage::first(1)).hello();
            hello.body.into_bytes()
        };
        let foreign = here.check(peer(9), None);
        assert!(matches!(foreign, Err(HelloError::Cluster { .. })));
        let other = here.check(peer(1), Some(NodeId::new(3)));
        assert!(matches!(other, Err(HelloError::Node { .. })));
        let garbage = here.check(Bytes::from_static(b"\xff\xff"), None);
        assert_eq!(garbage, Err(HelloError::Unreadable));
    }
}
