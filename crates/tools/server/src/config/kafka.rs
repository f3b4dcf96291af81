//! The port for Kafka's clients.

use std::time::Duration;

use flotilla_client::NodeId;
use flotilla_kafka::KafkaConfig;

use super::address::HostPort;
use super::checked::Checked;
use super::error::ConfigError;
use super::listen::{KAFKA_EXTERNAL_PORT, KAFKA_PORT, ListenConfig};
use super::memory::MemoryConfig;
use super::resolved::duration;
use super::settings;

/// How clients are served if `listen.kafka` is set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KafkaPort {
    pub(crate) config: KafkaConfig,
    /// The address that clients receive from the cluster.
    pub(crate) advertised: HostPort,
    /// The same for the clients of `listen.kafka_external`.
    pub(crate) advertised_external: HostPort,
    /// Whether `listen.kafka_external` uses TLS if the node has certificates.
    pub(crate) has_external_tls: bool,
}

impl KafkaPort {
    /// `client` is the advertised address for gRPC clients, whose host is the default.
    pub(super) fn resolve(
        checked: &Checked,
        node: NodeId,
        listen: &ListenConfig,
        client: &HostPort,
        memory: &MemoryConfig,
    ) -> Result<Self, ConfigError> {
        let main = (&listen.kafka, KAFKA_PORT, &settings::ADVERTISE_KAFKA);
        let external = (
            &listen.kafka_external,
            KAFKA_EXTERNAL_PORT,
            &settings::ADVERTISE_KAFKA_EXTERNAL,
        );
        let [main, external] = [main, external].map(|(address, usual_port, advertise)| {
            let port = address.as_ref().map_or(usual_port, |address| address.port);
            let advertised = checked
                .optional(advertise)
                .unwrap_or_default()
                .or(&client.host, port);
            if address.is_some() && advertised.is_unspecified() {
                return Err(ConfigError::AdvertisesAllInterfaces {
                    advertise: advertise.key,
                    address: advertised.host,
                });
            }
            Ok(advertised)
        });
        let usual = KafkaConfig::new(node);
        Ok(Self {
            config: KafkaConfig {
                connections_max: memory.connections(usual.connections_max),
                creates_topics: checked.get(&settings::KAFKA_CREATE_TOPICS),
                keeps_acls: checked.get(&settings::AUTH_KAFKA_ACLS),
                creates_queues: checked.get(&settings::KAFKA_CREATE_QUEUES),
                default_partitions: checked.get(&settings::KAFKA_DEFAULT_PARTITIONS) as u32,
                transaction_timeout_max: duration(
                    checked,
                    &settings::BROKER_TRANSACTION_TIMEOUT_MS_MAX,
                ),
                write_stall_timeout: duration(checked, &settings::GATEWAY_WRITE_STALL_MS),
                drain_limit: duration(checked, &settings::NODE_DRAIN_LIMIT_MS),
                login_lifetime: checked
                    .get(&settings::KAFKA_REAUTHENTICATE_MS)
                    .map(Duration::from_millis),
                ..usual
            },
            has_external_tls: checked.get(&settings::KAFKA_EXTERNAL_TLS),
            advertised: main?,
            advertised_external: external?,
        })
    }
}
