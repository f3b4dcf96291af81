//! The data of each node in the metadata group.

use flotilla_types::{Incarnation, NodeAddresses, NodeDuty, NodeId};

/// A node that has joined the cluster. It need not be running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    pub id: NodeId,
    /// The last registered start.
    pub incarnation: Incarnation,
    pub addresses: NodeAddresses,
    pub duty: NodeDuty,
    /// Where the node serves Kafka's clients, if it does.
    pub kafka_address: Option<String>,
    /// The same for clients in another network.
    pub kafka_external_address: Option<String>,
}
