//! State of nodes and partitions, as shown to clients and operators.

use crate::{LeaderEpoch, NodeId, Offset, PartitionIndex, RaftGroupId};

/// Addresses of a node, as `host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeAddresses {
    /// The client port with the public gRPC API.
    pub client: String,
    /// The peer port, for connections between nodes.
    pub peer: String,
}

/// The role of a node in the placement of replicas. After the node's first start, only an operator changes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeDuty {
    /// The node gets replicas of new topics, and an equal share of the replicas when they are rebalanced.
    Active,
    /// The node joined a running cluster. It holds no replicas until an operator adds it.
    Spare,
    /// The node gets no new replicas, and its existing replicas are being moved away. Afterwards it can be
    /// stopped.
    Draining,
    /// The node was permanently replaced. Its id is never reused.
    Removed,
}

impl NodeDuty {
    /// The duty as text, as sent and printed.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Spare => "spare",
            Self::Draining => "draining",
            Self::Removed => "removed",
        }
    }
}

/// The current state of one partition, as known to one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionStatus {
    pub index: PartitionIndex,
    pub raft_group: RaftGroupId,
    pub replicas: Vec<NodeId>,
    pub leader: Option<(NodeId, LeaderEpoch)>,
    /// Only known on nodes that hold a replica.
    pub log_start: Option<Offset>,
    pub high_watermark: Option<Offset>,
}
