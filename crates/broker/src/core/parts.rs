//! The components from which a broker is created: the raft groups of its node, the clock, and the state of the
//! disk.

use std::sync::Arc;

use flotilla_raft::{Metadata, RaftNode};
use tokio::sync::watch;

use crate::core::time::clock::Clock;

/// The components that the broker needs from its node.
#[derive(Clone)]
pub struct BrokerParts {
    pub raft: Arc<RaftNode>,
    /// This node's replica of the metadata group, as [`RaftNode::open_metadata`] returned it.
    pub metadata: Metadata,
    /// Whether this node can accept records.
    pub room: watch::Receiver<RecordRoom>,
    pub clock: Arc<dyn Clock>,
}

/// Whether a node can accept records from producers and, if not, why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordRoom {
    Free,
    /// The journal is full and must first be written to segments. This takes only moments, so producers wait.
    CatchingUp,
    /// The disk is full. Producers are refused until retention or an operator has freed space.
    DiskFull,
}
