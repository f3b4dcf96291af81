//! The handshake message between nodes, as the body of a frame.

use std::collections::BTreeMap;

use bytes::Bytes;
use flotilla_types::{ClusterId, FoundingId, Incarnation, Lineage, NodeId};
use prost::Message;

use crate::internal::v1;

/// The identity of a node at one end of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    pub format_version: u32,
    pub cluster: ClusterId,
    pub node: NodeId,
    pub lineage: Lineage,
    /// Newest format level of replicated commands and snapshots that the node reads.
    pub format_level: u32,
    /// Identifies the founding of the node's cluster, to distinguish clusters with the same name. `None` until
    /// the node knows it.
    pub founding: Option<FoundingId>,
    /// Whether the node does not belong to a cluster yet and is about to found one.
    pub is_founder: bool,
    /// Whether the node has served a cluster with its data directory.
    pub has_served: bool,
    /// Whether the data directory of the node is empty or outdated, so that its lineage proves nothing.
    pub awaits_admission: bool,
    /// The peer addresses of the node and of the nodes that have greeted it.
    pub addresses: BTreeMap<NodeId, String>,
}

impl Hello {
    pub fn encode(&self) -> Bytes {
        let addresses = self.addresses.iter();
        let addresses = addresses.map(|(node, address)| v1::PeerAddress {
            node_id: node.get(),
            address: address.clone(),
        });
        let message = v1::Hello {
            format_version: self.format_version,
            cluster_id: Bytes::copy_from_slice(&self.cluster.to_bytes()),
            node_id: self.node.get(),
            starts: self
                .lineage
                .starts()
                .iter()
                .map(|start| start.get())
                .collect(),
            format_level: self.format_level,
            founding: self.founding.map(FoundingId::get),
            is_founder: self.is_founder,
            has_served: self.has_served,
            awaits_admission: self.awaits_admission,
            addresses: addresses.collect(),
        };
        message.encode_to_vec().into()
    }

    /// `None` if the bytes are not a valid handshake message.
    pub fn decode(body: Bytes) -> Option<Self> {
        let message = v1::Hello::decode(body).ok()?;
        let starts = message.starts.into_iter().map(Incarnation::new).collect();
        let addresses = message.addresses.into_iter();
        let addresses = addresses.map(|peer| (NodeId::new(peer.node_id), peer.address));
        Some(Self {
            format_version: message.format_version,
            cluster: ClusterId::new(message.cluster_id.as_ref().try_into().ok()?),
            node: NodeId::new(message.node_id),
            lineage: Lineage::from_starts(starts)?,
            format_level: message.format_level,
            founding: message.founding.map(FoundingId::new),
            is_founder: message.is_founder,
            has_served: message.has_served,
            awaits_admission: message.awaits_admission,
            addresses: addresses.collect(),
        })
    }
}
