//! The cluster to which this node belongs, as it is sent with calls to other nodes.

use std::fmt;

use flotilla_types::{ClusterId, FoundingId};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClusterIdentity {
    /// Derived from the name of the cluster.
    pub(crate) id: ClusterId,
    /// Distinguishes clusters with the same name. `None` while the node has no cluster, and at format level 0.
    pub(crate) founding: Option<FoundingId>,
}

/// Shows the ID that users see.
impl fmt::Display for ClusterIdentity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.id.fmt(formatter)
    }
}
