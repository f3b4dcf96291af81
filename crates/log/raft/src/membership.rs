//! Whether a node belongs to a cluster, and to which of several clusters with the same name.

use flotilla_types::{FoundingId, NodeId};

/// Information about the cluster of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Membership {
    /// `None` until all nodes can read the format that contains it.
    pub(crate) founding: Option<FoundingId>,
    /// Whether the peer in question also belongs to the cluster.
    pub(crate) has_peer: bool,
}

/// Looks up the membership of this node on each call. By default there is none: the node is still reading its data,
/// or waits to join a cluster.
#[derive(Default)]
pub(crate) struct MembershipLookup {
    may_found: bool,
    look_up: Option<LookupFn>,
}

type LookupFn = Box<dyn Fn(NodeId) -> Option<Membership> + Send + Sync>;

impl MembershipLookup {
    /// `look_up` returns `None` while there is no cluster. A node with `may_found` then forms one.
    pub(crate) fn new(
        may_found: bool,
        look_up: impl Fn(NodeId) -> Option<Membership> + Send + Sync + 'static,
    ) -> Self {
        Self {
            may_found,
            look_up: Some(Box::new(look_up)),
        }
    }

    pub(crate) fn may_found(&self) -> bool {
        self.may_found
    }

    /// `None` if the node belongs to no cluster, or does not know its cluster yet.
    pub(crate) fn membership(&self, peer: NodeId) -> Option<Membership> {
        self.look_up.as_ref()?(peer)
    }
}
