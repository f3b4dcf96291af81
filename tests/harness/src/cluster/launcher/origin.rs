//! The setting that tells a node how to find its cluster.

use std::net::SocketAddr;

/// How a node becomes a member of its cluster.
#[derive(Clone, Debug)]
pub enum NodeOrigin {
    /// The cluster is created with these nodes.
    Founders(Vec<Founder>),
    /// The node asks one of these peer addresses to let it join.
    Join(Vec<SocketAddr>),
}

/// An initial node, with the addresses at which others reach it.
#[derive(Clone, Copy, Debug)]
pub struct Founder {
    pub id: u64,
    pub peer: SocketAddr,
    pub client: SocketAddr,
}

impl NodeOrigin {
    /// The line of the settings file.
    pub fn to_toml(&self) -> String {
        match self {
            Self::Founders(founders) => {
                let entries = founders.iter().map(|Founder { id, peer, client }| {
                    format!("{{ id = {id}, peer = \"{peer}\", client = \"{client}\" }}")
                });
                format!(
                    "cluster.nodes = [{}]",
                    entries.collect::<Vec<_>>().join(", ")
                )
            }
            Self::Join(peers) => {
                let peers: Vec<_> = peers.iter().map(SocketAddr::to_string).collect();
                format!("cluster.join = \"{}\"", peers.join(","))
            }
        }
    }
}
