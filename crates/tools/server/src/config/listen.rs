//! The addresses at which a node accepts connections.

use super::address::HostPort;
use super::checked::Checked;
use super::error::ConfigError;
use super::kind::{AUTO, Address, OptionalPort, PortChoice};
use super::setting::Setting;
use super::settings;

pub(super) const CLIENT_PORT: u16 = 7400;
pub(super) const PEER_PORT: u16 = 7401;
const HTTP_PORT: u16 = 7402;
const TEXT_PORT: u16 = 7403;
/// As in Confluent's Schema Registry.
const REGISTRY_PORT: u16 = 8081;
/// As in Kafka Connect.
const CONNECT_PORT: u16 = 8083;
/// As in Kafka.
pub(super) const KAFKA_PORT: u16 = 9092;
pub(super) const KAFKA_EXTERNAL_PORT: u16 = 29092;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListenConfig {
    pub(crate) host: String,
    pub(crate) client: HostPort,
    pub(crate) peer: HostPort,
    pub(crate) http: HostPort,
    pub(crate) text: HostPort,
    /// Kafka Connect's REST interface.
    pub(crate) connect: Option<HostPort>,
    /// The REST interface of the schema registry.
    pub(crate) registry: Option<HostPort>,
    /// Kafka's protocol.
    pub(crate) kafka: Option<HostPort>,
    pub(crate) kafka_external: Option<HostPort>,
    /// The settings with the value `auto`. The node starts without those of their ports that are in use.
    pub(crate) automatic: Vec<&'static str>,
}

impl ListenConfig {
    /// Whether only this machine can connect.
    pub(crate) fn is_loopback(&self) -> bool {
        let ports = [&self.client, &self.peer, &self.http, &self.text];
        let mut ports = ports
            .into_iter()
            .chain(&self.connect)
            .chain(&self.registry)
            .chain(&self.kafka)
            .chain(&self.kafka_external);
        ports.all(HostPort::is_loopback)
    }

    pub(super) fn resolve(checked: &Checked) -> Result<Self, ConfigError> {
        let host = checked.get(&settings::LISTEN_HOST);
        let address = |setting, port| checked.get::<Address>(setting).or(&host, port);
        let client = address(&settings::LISTEN_CLIENT, CLIENT_PORT);
        // A port that nobody has asked for must not be more open than the one for clients.
        let automatic_host = if client.is_loopback() {
            &client.host
        } else {
            &host
        }
        .clone();
        let mut automatic = Vec::new();
        let mut optional = |setting: &Setting<OptionalPort>, port| match checked.get(setting) {
            PortChoice::Off => None,
            PortChoice::At(address) => Some(address.or(&host, port)),
            PortChoice::Auto => {
                automatic.push(setting.key);
                Some(HostPort::new(&automatic_host, port))
            }
        };
        let listen = Self {
            client,
            peer: address(&settings::LISTEN_PEER, PEER_PORT),
            http: address(&settings::LISTEN_HTTP, HTTP_PORT),
            text: address(&settings::LISTEN_TEXT, TEXT_PORT),
            connect: optional(&settings::LISTEN_CONNECT, CONNECT_PORT),
            registry: optional(&settings::LISTEN_REGISTRY, REGISTRY_PORT),
            kafka: optional(&settings::LISTEN_KAFKA, KAFKA_PORT),
            kafka_external: optional(&settings::LISTEN_KAFKA_EXTERNAL, KAFKA_EXTERNAL_PORT),
            automatic,
            host,
        };
        listen.refuse_same_port()?;
        Ok(listen)
    }

    /// The ports that can be off, with their settings.
    pub(super) fn optional_ports(&self) -> [(&'static str, &Option<HostPort>); 4] {
        [
            (settings::LISTEN_CONNECT.key, &self.connect),
            (settings::LISTEN_REGISTRY.key, &self.registry),
            (settings::LISTEN_KAFKA.key, &self.kafka),
            (settings::LISTEN_KAFKA_EXTERNAL.key, &self.kafka_external),
        ]
    }

    /// The value of an optional port in `--print-config`. As an address, `auto` would become a port that must be free.
    pub(super) fn printed(
        &self,
        setting: &Setting<OptionalPort>,
        address: &Option<HostPort>,
    ) -> String {
        match address {
            None => "off".to_owned(),
            Some(_) if self.automatic.contains(&setting.key) => AUTO.to_owned(),
            Some(address) => address.to_string(),
        }
    }

    /// An automatic port yields to the others when they are reserved.
    fn refuse_same_port(&self) -> Result<(), ConfigError> {
        let mut ports = vec![
            (settings::LISTEN_CLIENT.key, &self.client),
            (settings::LISTEN_PEER.key, &self.peer),
            (settings::LISTEN_HTTP.key, &self.http),
            (settings::LISTEN_TEXT.key, &self.text),
        ];
        let optional = self.optional_ports().into_iter();
        ports.extend(optional.filter_map(|(key, address)| Some((key, address.as_ref()?))));
        ports.retain(|(key, _)| !self.automatic.contains(key));
        for (later, (second, address)) in ports.iter().enumerate() {
            if let Some((first, _)) = ports[..later].iter().find(|(_, other)| other == address) {
                let address = address.to_string();
                return Err(ConfigError::SamePort {
                    first,
                    second,
                    address,
                });
            }
        }
        Ok(())
    }
}
