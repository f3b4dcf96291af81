//! The owner of a data directory.

use flotilla_types::{ClusterId, Lineage, NodeId};

/// The node to which a data directory belongs, and its starts with this directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub cluster: ClusterId,
    pub node: NodeId,
    pub lineage: Lineage,
}
