//! The local interface: how Kafka's port appends and reads records, without gRPC inside the process.
//!
//! The broker implements it with the code of its gRPC services, so access checks, quotas, metrics and error codes are the
//! same. The interface authenticates the caller, and the broker trusts the principal that it is given.
//!
//! [`LocalQueues`] goes the other way: the broker passes the calls of workers to the queues that this node delivers.

mod acls;
mod append;
mod leader_pins;
mod queues;
mod read;

use flotilla_protocol::ApiError;
use flotilla_types::kafka_acl::AclOperation;
use flotilla_types::{GroupId, NodeId, Principal, RaftGroupId, Timestamp};
use futures::future::BoxFuture;

pub use acls::{AclDecision, AclTarget};
pub use append::{
    Append, AppendOrder, AppendReceipt, AppendReply, AppendTransaction, Appender, Appending,
    PendingAppend,
};
pub use leader_pins::{LeaderPins, MarkedPartitions, PartitionMark};
pub use queues::{Demand, LocalQueues, QueueCall, QueueCalls, QueueFormat, QueueReply};
pub use read::{LogOffsets, PartitionReader, ReadIsolation, ReadLimits, ReadResult, ReadTarget};

/// Where a node serves Kafka's clients, as host and port.
#[derive(Clone, Debug)]
pub struct KafkaAddresses {
    pub node: NodeId,
    pub main: Option<String>,
    pub external: Option<String>,
}

/// The broker of this process.
pub trait LocalBroker: Send + Sync + 'static {
    /// For a new connection. This is cheap, and needs no authentication.
    fn appending(&self) -> Appending;

    /// The time of the cluster.
    fn now(&self) -> Timestamp;

    /// Whether this node has reached no majority of the nodes for some seconds.
    fn lacks_majority(&self) -> bool;

    /// Whether the cluster is a standby, hands over to one, or is retired. The default is for a broker without an archive.
    fn is_superseded(&self) -> bool {
        false
    }

    /// The nodes of the cluster that has taken over from this one. Empty if there is none, or if they are not known yet.
    fn successor_addresses(&self) -> BoxFuture<'_, Vec<KafkaAddresses>> {
        Box::pin(std::future::ready(Vec::new()))
    }

    /// The node that probably leads the coordinator of a group or a transactional id. The default is for a single node.
    fn coordinator_leader<'a>(&'a self, _name: &'a GroupId) -> BoxFuture<'a, Option<NodeId>> {
        Box::pin(std::future::ready(None))
    }

    /// The size of this node's replica of a partition, in bytes. `None` if it has none that can be used.
    fn replica_bytes(&self, _group: RaftGroupId) -> Option<u64> {
        None
    }

    /// Whether ACLs are stored as they were written, or new ones will be.
    fn uses_acls(&self) -> bool {
        false
    }

    fn check_acls(
        &self,
        _caller: &Principal,
        _operation: AclOperation,
        _target: AclTarget<'_>,
    ) -> AclDecision {
        AclDecision::LeftToRules
    }

    /// The default is for a broker that transfers no leadership.
    fn leader_pins(&self) -> LeaderPins {
        LeaderPins::default()
    }

    /// Opens a reader of this node's replica. Fails if the node has none, or if the start offset is outside the log.
    fn open_reader(
        &self,
        caller: Principal,
        target: ReadTarget,
    ) -> BoxFuture<'_, Result<Box<dyn PartitionReader>, ApiError>>;
}
