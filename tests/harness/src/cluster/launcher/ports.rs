//! The ports of a node.

use std::io;
use std::net::{IpAddr, SocketAddr};

use crate::cluster::ports::next_addresses;

/// The addresses that a node listens on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    pub client: SocketAddr,
    pub peer: SocketAddr,
    pub http: SocketAddr,
    pub text: SocketAddr,
    pub kafka: SocketAddr,
    pub registry: SocketAddr,
}

impl Ports {
    /// Chooses free ports of this address.
    pub fn find(address: IpAddr) -> io::Result<Self> {
        Ok(Self {
            client: next_addresses(address, 1)?,
            peer: next_addresses(address, 1)?,
            http: next_addresses(address, 1)?,
            text: next_addresses(address, 1)?,
            kafka: next_addresses(address, 1)?,
            registry: next_addresses(address, 1)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_of_a_node_are_distinct() {
        let address = IpAddr::from([127, 77, 0, 9]);
        let Ports {
            client,
            peer,
            http,
            text,
            kafka,
            registry,
        } = Ports::find(address).unwrap();
        let mut ports = vec![client, peer, http, text, kafka, registry];
        ports.dedup();
        assert_eq!(ports.len(), 6);
        assert!(ports.iter().all(|port| port.ip() == address));
    }
}
