//! The cluster to which the data of this node belongs, and whether the node may take part in its metadata group.
//!
//! Clusters with the same name are told apart by their founding ID. A node with an empty data directory has none, and
//! it cannot know whether it has voted in an earlier life:
//!
//! ```text
//!   undecided ──(a majority of cluster.nodes has no cluster either)──► member
//!       │                                                                ▲
//!       └──(a peer has a cluster)──► outside ──(a majority admits it)────┘
//! ```
//!
//! Invariant: only a member serves requests of the metadata group.

use std::collections::BTreeSet;

use flotilla_protocol::internal::Hello;
use flotilla_types::{Defect, FoundingId, NodeId};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

/// The first format level whose greetings say whether a node has served a cluster.
const HAS_SERVED_LEVEL: u32 = 2;

/// The relation of this node to the metadata group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// The node is listed in `cluster.nodes`, has no metadata, and has not met a cluster.
    Undecided,
    /// A cluster exists, and has not admitted this node yet.
    Outside,
    Member,
}

/// What the metadata on this node says about a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Acquaintance {
    /// The peer is a member of the metadata group, or has registered.
    pub(crate) is_listed: bool,
    pub(crate) has_registered: bool,
}

/// Returns `None` while this node has no metadata.
type Lookup = Box<dyn Fn(NodeId) -> Option<Acquaintance> + Send + Sync>;

/// Why a peer does not belong to the cluster of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mismatch {
    OtherFounding,
    FoundedWithout,
}

pub(crate) struct Affiliation {
    founding: watch::Sender<Option<FoundingId>>,
    standing: watch::Sender<Standing>,
    lookup: RwLock<Option<Lookup>>,
    facts: Mutex<Facts>,
}

#[derive(Default)]
struct Facts {
    may_found: bool,
    has_served: bool,
    awaits_admission: bool,
    /// The peers that had no cluster when they greeted. If they have one later, this node has seen it being formed.
    forming: BTreeSet<NodeId>,
}

impl Default for Affiliation {
    fn default() -> Self {
        Self {
            founding: watch::Sender::new(None),
            standing: watch::Sender::new(Standing::Member),
            lookup: RwLock::default(),
            facts: Mutex::default(),
        }
    }
}

impl Affiliation {
    pub(crate) fn founding(&self) -> Option<FoundingId> {
        *self.founding.borrow()
    }

    /// Makes this node part of a cluster. Returns false if it is part of another one.
    #[must_use]
    pub(crate) fn bind(&self, founding: FoundingId) -> bool {
        self.founding.send_if_modified(|own| {
            let is_first = own.is_none();
            own.get_or_insert(founding);
            is_first
        });
        self.founding() == Some(founding) || Defect::ForeignClusterAccepted.is_planted()
    }

    /// Returns when this node turns out to belong to another cluster than a peer that greeted with `theirs`.
    pub(crate) async fn parted_from(&self, theirs: Option<FoundingId>) {
        let theirs = theirs.filter(|_| !Defect::ForeignClusterAccepted.is_planted());
        let differs = |ours: &Option<FoundingId>| ours.zip(theirs).is_some_and(|(a, b)| a != b);
        // This cannot fail: the sender is a field of this type.
        let _ = self.founding.subscribe().wait_for(differs).await;
    }

    pub(crate) fn standing(&self) -> Standing {
        *self.standing.borrow()
    }

    pub(crate) async fn wait_decided(&self) {
        let mut standing = self.standing.subscribe();
        // This cannot fail: the sender is a field of this type.
        let _ = standing.wait_for(|now| *now != Standing::Undecided).await;
    }

    pub(crate) fn set_standing(&self, standing: Standing) {
        self.standing.send_replace(standing);
    }

    /// `lookup` returns `None` while there is no cluster. A node with `may_found` then forms one.
    pub(crate) fn set_lookup(
        &self,
        may_found: bool,
        lookup: impl Fn(NodeId) -> Option<Acquaintance> + Send + Sync + 'static,
    ) {
        self.facts.lock().may_found = may_found;
        *self.lookup.write() = Some(Box::new(lookup));
    }

    /// Records that the starts of this node prove nothing until it has registered.
    pub(crate) fn await_admission(&self) {
        self.facts.lock().awaits_admission = true;
    }

    pub(crate) fn note_served(&self) {
        self.facts.lock().has_served = true;
    }

    pub(crate) fn note_registered(&self) {
        let mut facts = self.facts.lock();
        (facts.has_served, facts.awaits_admission) = (true, false);
    }

    /// Whether the peer had no cluster when it greeted.
    pub(crate) fn is_forming(&self, peer: NodeId) -> bool {
        self.facts.lock().forming.contains(&peer)
    }

    /// Makes an undecided node a member of the cluster that is being formed. Returns whether the node is a member.
    pub(crate) fn form(&self) -> bool {
        if self.decide(Standing::Member) {
            // A node that knows an earlier life of this one must refuse it from now on.
            self.facts.lock().awaits_admission = false;
        }
        self.standing() == Standing::Member
    }

    /// Whether a request of this peer may reach the metadata group. A peer that forms a cluster sends requests only
    /// after it has found a majority without a cluster.
    pub(crate) fn serves_metadata_to(&self, peer: NodeId) -> bool {
        match self.standing() {
            Standing::Member => true,
            Standing::Undecided => self.is_forming(peer) && self.form(),
            Standing::Outside => false,
        }
    }

    /// Adds the affiliation of this node to its greeting.
    pub(crate) fn describe(&self, hello: &mut Hello) {
        let has_metadata = self.acquaintance(hello.node).is_some();
        hello.founding = self.founding();
        let facts = self.facts.lock();
        hello.is_founder = facts.may_found && !has_metadata;
        hello.has_served = facts.has_served;
        hello.awaits_admission = facts.awaits_admission;
    }

    /// Checks that the sender of a greeting belongs to the cluster of this node, or to none.
    pub(crate) fn check(&self, hello: &Hello) -> Result<(), Mismatch> {
        let acquaintance = self.acquaintance(hello.node);
        let is_foreign = match (self.founding(), hello.founding) {
            (Some(ours), Some(theirs)) => ours != theirs,
            // Data without a founding ID comes from an earlier release. If it belongs to this cluster, its node has
            // registered, and the lineage is compared next.
            (Some(_), None) => {
                may_have_data(hello) && acquaintance.is_some_and(|peer| !peer.has_registered)
            }
            (None, _) => false,
        };
        if is_foreign {
            return Err(Mismatch::OtherFounding);
        }
        if hello.is_founder && acquaintance.is_some_and(|peer| !peer.is_listed) {
            return Err(Mismatch::FoundedWithout);
        }
        Ok(())
    }

    /// Records whether the sender of an accepted greeting has a cluster.
    pub(crate) fn note_greeting(&self, hello: &Hello) {
        if hello.founding.is_none() && !hello.has_served {
            self.facts.lock().forming.insert(hello.node);
        } else if !self.is_forming(hello.node) {
            if Defect::EmptyDiskVotes.is_planted() {
                self.decide(Standing::Member);
            }
            self.decide(Standing::Outside);
        }
    }

    /// Returns whether the node was undecided.
    fn decide(&self, standing: Standing) -> bool {
        self.standing.send_if_modified(|now| {
            let is_undecided = *now == Standing::Undecided;
            if is_undecided {
                *now = standing;
            }
            is_undecided
        })
    }

    fn acquaintance(&self, peer: NodeId) -> Option<Acquaintance> {
        self.lookup.read().as_ref()?(peer)
    }
}

fn may_have_data(hello: &Hello) -> bool {
    if hello.format_level >= HAS_SERVED_LEVEL {
        return hello.has_served;
    }
    !hello.is_founder && hello.lineage.current().start() > 1
}
