//! The connections to every node through the proxy.

use std::net::SocketAddr;

use flotilla_harness::cluster::launcher::Ports;
use flotilla_proxy::{LateEnds, Network, OpenError, Route, RouteOptions, SplitError};

use crate::node::{Advertised, NodeId};

/// Name of the clients in the network.
pub(crate) const CLIENT: &str = "client";
/// Name for connections to a peer port from an address that belongs to no other node.
pub(crate) const STRANGER: &str = "stranger";

/// A client needs about 100 ms to repeat a request, so most late ones meet one of its next transactions.
const LATE_ENDS: LateEnds = LateEnds {
    one_in: 10,
    delay_ms: 50..1_500,
};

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
        let options = |from, upstream| RouteOptions::new(from, &node.name(), upstream);
        let open = |from, upstream| network.open(options(from, upstream));
        Ok(Self {
            node,
            peer: open(STRANGER, ports.peer)?,
            client: open(CLIENT, ports.client)?,
            http: open(CLIENT, ports.http)?,
            text: open(CLIENT, ports.text)?,
            kafka: network.open_for_kafka(options(CLIENT, ports.kafka), LATE_ENDS)?,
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
