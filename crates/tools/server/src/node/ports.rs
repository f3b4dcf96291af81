//! The ports of a node. They are reserved at the beginning and opened when the node can serve them.

use std::io;
use std::net::SocketAddr;

use flotilla_kafka::KafkaListener;
use flotilla_net::{Conditions, Port};
use flotilla_types::ErrorChain;
use tokio::net::{TcpSocket, lookup_host};

use super::error::NodeError;
use crate::config::{HostPort, ListenConfig, settings};

/// Length of the queue of connections that are not yet accepted.
const BACKLOG: u32 = 1_024;

pub(super) struct Ports {
    pub(super) client: ReservedPort,
    pub(super) peer: ReservedPort,
    pub(super) http: ReservedPort,
    pub(super) text: ReservedPort,
    pub(super) connect: Option<ReservedPort>,
    pub(super) registry: Option<ReservedPort>,
    pub(super) kafka: Vec<(KafkaListener, ReservedPort)>,
}

/// A port that is bound but does not accept connections yet.
pub(super) struct ReservedPort {
    socket: TcpSocket,
    name: PortName,
    conditions: Conditions,
}

/// What an optional port serves.
enum Interface {
    Connect,
    Registry,
    Kafka(KafkaListener),
}

/// The address of a port, with its setting and flag for error messages.
#[derive(Clone, Debug)]
struct PortName {
    address: HostPort,
    setting: &'static str,
    flag: &'static str,
}

impl Ports {
    /// Removes the automatic ports that are in use from `listen`.
    pub(super) async fn reserve(
        listen: &mut ListenConfig,
        conditions: &Conditions,
    ) -> Result<Self, NodeError> {
        let reserve = |address: &HostPort, setting, flag| {
            let name = PortName {
                address: address.clone(),
                setting,
                flag,
            };
            ReservedPort::new(name, conditions.clone())
        };
        let mut ports = Self {
            client: reserve(&listen.client, "listen.client", "listen-client").await?,
            peer: reserve(&listen.peer, "listen.peer", "listen-peer").await?,
            http: reserve(&listen.http, "listen.http", "listen-http").await?,
            text: reserve(&listen.text, "listen.text", "set listen.text=PORT").await?,
            connect: None,
            registry: None,
            kafka: Vec::new(),
        };
        let mut optional = [
            (
                &mut listen.connect,
                "listen.connect",
                "set listen.connect=PORT",
                Interface::Connect,
            ),
            (
                &mut listen.registry,
                "listen.registry",
                "set listen.registry=PORT",
                Interface::Registry,
            ),
            (
                &mut listen.kafka,
                "listen.kafka",
                "set listen.kafka=PORT",
                Interface::Kafka(KafkaListener::Main),
            ),
            (
                &mut listen.kafka_external,
                "listen.kafka_external",
                "set listen.kafka_external=PORT",
                Interface::Kafka(KafkaListener::External),
            ),
        ];
        // Automatic ports yield to the others.
        optional.sort_by_key(|(_, setting, ..)| listen.automatic.contains(setting));
        for (chosen, setting, flag, interface) in optional {
            let Some(address) = chosen else { continue };
            match (reserve(address, setting, flag).await, interface) {
                (Ok(port), Interface::Kafka(listener)) => ports.kafka.push((listener, port)),
                (Ok(port), Interface::Connect) => ports.connect = Some(port),
                (Ok(port), Interface::Registry) => ports.registry = Some(port),
                (Err(error), _) if listen.automatic.contains(&setting) => {
                    tracing::warn!("the node starts without {setting}: {}", ErrorChain(&error));
                    *chosen = None;
                }
                (Err(error), _) => return Err(error),
            }
        }
        Ok(ports)
    }
}

impl ReservedPort {
    async fn new(name: PortName, conditions: Conditions) -> Result<Self, NodeError> {
        match bind(&name.address).await {
            Ok(socket) => Ok(Self {
                socket,
                name,
                conditions,
            }),
            Err(error) => Err(name.refused(error)),
        }
    }

    /// Reserves the same port when it is awaited. This one must be closed by then.
    pub(super) fn reserve_again(&self) -> impl Future<Output = Result<Self, NodeError>> + use<> {
        Self::new(self.name.clone(), self.conditions.clone())
    }

    /// Starts to accept connections.
    pub(super) fn listen(self) -> Result<Port, NodeError> {
        let listener = self
            .socket
            .set_reuseaddr(true)
            .and_then(|()| self.socket.listen(BACKLOG));
        let listener = listener.map_err(|error| self.name.refused(error))?;
        tracing::info!(address = %self.name.address, port = self.name.setting, "listening");
        let port = Port::new(listener, self.name.setting, self.conditions);
        let is_for_peers = self.name.setting == settings::LISTEN_PEER.key;
        Ok(if is_for_peers {
            port
        } else {
            port.for_clients()
        })
    }
}

impl PortName {
    fn refused(&self, source: io::Error) -> NodeError {
        let address = self.address.to_string();
        let Self { setting, flag, .. } = *self;
        if source.kind() == io::ErrorKind::AddrInUse {
            NodeError::PortInUse {
                port: self.address.port,
                address,
                setting,
                flag,
            }
        } else {
            NodeError::Listen {
                address,
                setting,
                flag,
                source,
            }
        }
    }
}

async fn bind(address: &HostPort) -> io::Result<TcpSocket> {
    let mut resolved = lookup_host((address.host.as_str(), address.port)).await?;
    let address: SocketAddr = resolved.next().ok_or(io::ErrorKind::AddrNotAvailable)?;
    let socket = if address.is_ipv6() {
        TcpSocket::new_v6()?
    } else {
        TcpSocket::new_v4()?
    };
    // Connections of the previous process can still be in the state TIME_WAIT.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    // With this option, another process could bind the port until this one listens.
    socket.set_reuseaddr(false)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    fn listen(port: u16) -> PortName {
        let address = HostPort::new("127.0.0.1", port);
        PortName {
            address,
            setting: "listen.client",
            flag: "listen-client",
        }
    }

    #[tokio::test]
    async fn a_port_in_use_is_named_with_the_setting_and_the_flag() {
        let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = taken.local_addr().unwrap().port();
        let refused = ReservedPort::new(listen(port), Conditions::default())
            .await
            .err()
            .unwrap()
            .to_string();
        assert!(
            refused.contains(&format!("port {port} is in use")),
            "{refused}"
        );
        assert!(refused.contains("listen.client"), "{refused}");
        assert!(refused.contains("--listen-client"), "{refused}");
    }

    #[tokio::test]
    async fn reserved_port_refuses_connections() {
        let reserved = ReservedPort::new(listen(0), Conditions::default())
            .await
            .unwrap();
        let address = reserved.socket.local_addr().unwrap();
        assert!(tokio::net::TcpStream::connect(address).await.is_err());
        let _listener = reserved.listen().unwrap();
        assert!(tokio::net::TcpStream::connect(address).await.is_ok());
    }

    #[tokio::test]
    async fn reserved_port_cannot_be_taken() {
        let reserved = ReservedPort::new(listen(0), Conditions::default())
            .await
            .unwrap();
        let address = reserved.socket.local_addr().unwrap();
        assert!(TcpListener::bind(address).await.is_err());
    }

    #[tokio::test]
    async fn an_address_of_another_machine_is_refused_with_the_setting() {
        let address = HostPort::new("192.0.2.1", 7400);
        let name = PortName {
            address,
            ..listen(1)
        };
        let refused = ReservedPort::new(name, Conditions::default())
            .await
            .err()
            .unwrap()
            .to_string();
        assert!(
            refused.contains("192.0.2.1:7400, the value of listen.client"),
            "{refused}"
        );
    }
}
