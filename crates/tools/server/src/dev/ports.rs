//! The ports of a node.

use std::io;
use std::net::{Ipv4Addr, TcpListener};

use tokio::net::TcpSocket;

use super::say;

/// Distance between the first ports of two consecutive nodes.
pub(super) const PORT_STEP: u16 = 10;
/// Distance between the first port of a node and its port for Kafka Connect's REST interface, which is 8083 on the first
/// node by default.
pub(super) const CONNECT_DISTANCE: u16 = 683;
/// The same for the port of the schema registry, which is 8081 on the first node by default.
const REGISTRY_DISTANCE: u16 = 681;
/// The same for the port for Kafka's clients, which is 9092 on the first node by default.
const KAFKA_DISTANCE: u16 = 1_692;

/// The ports that the user has not set.
#[derive(Clone, Copy, Debug)]
pub(super) struct OptionalPorts {
    pub(super) connect: bool,
    pub(super) registry: bool,
    pub(super) kafka: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct NodePorts {
    pub(super) client: u16,
    pub(super) peer: u16,
    pub(super) http: u16,
    pub(super) text: u16,
    pub(super) connect: Option<u16>,
    pub(super) registry: Option<u16>,
    pub(super) kafka: Option<u16>,
}

/// Keeps the kernel from giving free ports to others, also while their node restarts. The sockets do not listen, so the
/// nodes can bind the same ports.
#[derive(Debug, Default)]
pub(super) struct Reservations(Vec<TcpSocket>);

impl NodePorts {
    /// Other programs use ports 8081, 8083 and 9092 too, above all Kafka itself. The cluster works without these interfaces.
    pub(super) fn from_first(first: u16, wanted: OptionalPorts, node: &str) -> Self {
        let find = |distance, interface| {
            let problem = match first.checked_add(distance) {
                Some(port) if TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() => {
                    return Some(port);
                }
                Some(port) => format!("port {port} is in use"),
                None => "--base-port is too high".to_owned(),
            };
            say(&format!(
                "warning: {problem}, so {node} does not serve {interface}; --base-port 0 chooses free ports"
            ));
            None
        };
        let connect = wanted
            .connect
            .then(|| find(CONNECT_DISTANCE, "Kafka Connect's REST interface"));
        let registry = wanted
            .registry
            .then(|| find(REGISTRY_DISTANCE, "the schema registry's REST interface"));
        let kafka = wanted
            .kafka
            .then(|| find(KAFKA_DISTANCE, "Kafka's clients"));
        Self {
            client: first,
            peer: first + 1,
            http: first + 2,
            text: first + 3,
            connect: connect.flatten(),
            registry: registry.flatten(),
            kafka: kafka.flatten(),
        }
    }

    pub(super) fn free(wanted: OptionalPorts, reservations: &mut Reservations) -> io::Result<Self> {
        Ok(Self {
            client: reservations.add()?,
            peer: reservations.add()?,
            http: reservations.add()?,
            text: reservations.add()?,
            connect: wanted.connect.then(|| reservations.add()).transpose()?,
            registry: wanted.registry.then(|| reservations.add()).transpose()?,
            kafka: wanted.kafka.then(|| reservations.add()).transpose()?,
        })
    }
}

impl Reservations {
    fn add(&mut self) -> io::Result<u16> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        socket.set_reuseaddr(true)?;
        let port = socket.local_addr()?.port();
        self.0.push(socket);
        Ok(port)
    }
}
