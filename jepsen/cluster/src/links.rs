//! The connections to every node through the proxy.

use std::net::SocketAddr;

use flotilla_harness::cluster::launcher::Ports;
use flotilla_proxy::{Network, OpenError, Route, RouteOptions, SplitError};

use crate::node::{Advertised, NodeId};

/// Name of the clients in the network.
pub(crate) const CLIENT: &str = "client";
/// Name for connections to a peer port from an address that belongs to no other node.
pub(crate) const STRANGER: &str = "stranger";

/// The routes to one node.
pub(crate) struct Links {
    node: NodeId,
    /// The other nodes share the port of this route, but each has its own route.
    peer: Route,
    client: Route,
    http: Route,
    text: Route,
    kafka: Route,
}

impl Links {
    pub(crate) fn open(network: &Network, node: NodeId, ports: Ports) -> Result<Self, OpenError> {
        let open = |from, upstream| network.open(RouteOptions::new(from, &node.name(), upstream));
        Ok(Self {
            node,
            peer: open(STRANGER, ports.peer)?,
            client: open(CLIENT, ports.client)?,
            http: open(CLIENT, ports.http)?,
            text: open(CLIENT, ports.text)?,
            kafka: open(CLIENT, ports.kafka)?,
        })
    }

    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    /// Creates a separate route for connections from `from` to the peer port of this node.
    pub(crate) fn admit(&self, network: &Network, from: NodeId) -> Result<(), SplitError> {
        network.split(&self.peer, from.address(), &from.name())?;
        Ok(())
    }

    pub(crate) fn advertised(&self) -> Advertised {
        Advertised {
            peer: self.peer.address(),
            client: self.client.address(),
            kafka: self.kafka.address(),
        }
    }

    pub(crate) fn http(&self) -> SocketAddr {
        self.http.address()
    }

    pub(crate) fn text(&self) -> SocketAddr {
        self.text.address()
    }
}
