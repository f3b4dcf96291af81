//! Configuration of a node's broker.

use std::path::PathBuf;
use std::time::Duration;

use flotilla_archive::ArchiveStore;
use flotilla_net::{ClientCertificates, OutboundClient};
use flotilla_otlp::Tracer;
use flotilla_secrets::SecretKeys;
use flotilla_state::metadata::Zone;
use flotilla_types::{ClusterId, NodeAddresses};

use crate::core::auth::AuthConfig;
use crate::limits::{
    GROUP_EXPIRY_MS, NODE_PRODUCE_BYTES_IN_FLIGHT_MAX, TRANSACTION_TIMEOUT_MS_MAX,
    TRANSACTIONAL_ID_EXPIRY_MS,
};

/// Configuration of one node's broker.
#[derive(Clone, Debug)]
pub struct BrokerConfig {
    /// Addresses of the peer ports of nodes in a running cluster that this node joins. Empty for the initial
    /// nodes of a cluster.
    pub join: Vec<String>,
    /// Authentication settings. `None` turns authentication off and allows everything.
    pub auth: Option<AuthConfig>,
    /// What the ports of the node demand of clients. `None` without TLS. Standbys compare it with their own setting.
    pub tls: Option<ClientCertificates>,
    /// Continuous backup and tiered storage. `None` turns both off.
    pub archive: Option<ArchiveConfig>,
    /// Keys for the secrets of subscriptions and connectors. Without them, both can only refer to secrets.
    pub secret_keys: Option<SecretKeys>,
    /// The directory with the files that subscriptions and connectors can use as secrets. Default: `secrets`.
    pub secrets_directory: PathBuf,
    /// Sends the health checks of instances. Without it, there are none.
    pub outbound: Option<OutboundClient>,
    /// Whether administrative changes are recorded in a topic. Default: false.
    pub has_audit_log: bool,
    /// Records the spans of produced and consumed records. `None` turns this off.
    pub tracer: Option<Tracer>,
    /// Id of the cluster that the data directory belongs to.
    pub cluster: ClusterId,
    /// The addresses that this node advertises to clients and other nodes.
    pub addresses: NodeAddresses,
    /// The address that this node advertises to Kafka's clients, if it serves them.
    pub kafka_address: Option<String>,
    /// The same for clients in another network.
    pub kafka_external_address: Option<String>,
    /// The zone of this node. Default: none.
    pub zone: Option<Zone>,
    /// Maximum total size of the produce requests in progress. Further requests fail with `OVERLOADED`. Bytes,
    /// at least one message (16,777,216); default 268,435,456.
    pub produce_bytes_in_flight_max: usize,
    /// Interval at which the partitions that this node leads are checked for records to delete. Milliseconds,
    /// at least 1; default 10,000.
    pub retention_check_ms: u64,
    /// Memory for the keys of new records while a partition is compacted. With more keys, several runs are needed. Bytes, at
    /// least 1,048,576; default 134,217,728.
    pub compaction_memory_bytes: usize,
    /// Interval at which leadership is transferred to the preferred leaders. `None` turns this off.
    /// Milliseconds, at least 1; default 5,000.
    pub leader_balance_ms: Option<u64>,
    /// Time that a node must have been up before leadership is transferred to it. Milliseconds; default 10,000.
    pub leader_balance_patience_ms: u64,
    /// Maximum number of partitions led by this node whose replicas are moved concurrently. At least 1; default
    /// 4.
    pub moves_max: usize,
    /// Minimum time for which a consumer group without members and offset commits is kept. Milliseconds; default one week.
    pub group_expiry_ms: u64,
    /// Default: [`GroupExpiryPolicy::KeepUnread`].
    pub group_expiry_policy: GroupExpiryPolicy,
    /// Time without use after which a transactional id is forgotten. Milliseconds; default one week.
    pub transactional_id_expiry_ms: u64,
    /// Maximum timeout that a producer may set for its transactions. Milliseconds; default 900,000.
    pub transaction_timeout_ms_max: u32,
    /// Timeout for completing produce requests in progress when the node stops. Milliseconds; default 5,000.
    pub shutdown_limit_ms: u64,
}

/// Decides about a consumer group that is past its expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupExpiryPolicy {
    /// The group stays for the retention of its topics. Near the limit of groups, it stays only if it has unread records.
    KeepUnread,
    /// The group is deleted, as in Kafka.
    Unconditional,
}

/// The bucket or directory that has a copy of everything. It must be the same on all nodes.
#[derive(Clone, Debug)]
pub struct ArchiveConfig {
    pub store: ArchiveStore,
    /// The time between two recovery points.
    pub interval: Duration,
    /// How long recovery points are kept.
    pub retention: Duration,
    /// Whether a new cluster follows the archive instead of writing it.
    pub is_standby: bool,
}

impl BrokerConfig {
    /// The default settings.
    pub fn new(cluster: ClusterId, addresses: NodeAddresses) -> Self {
        Self {
            join: Vec::new(),
            auth: None,
            archive: None,
            secret_keys: None,
            secrets_directory: PathBuf::from("secrets"),
            tls: None,
            outbound: None,
            has_audit_log: false,
            tracer: None,
            cluster,
            addresses,
            kafka_address: None,
            kafka_external_address: None,
            zone: None,
            produce_bytes_in_flight_max: NODE_PRODUCE_BYTES_IN_FLIGHT_MAX,
            retention_check_ms: 10_000,
            compaction_memory_bytes: 128 << 20,
            leader_balance_ms: Some(5_000),
            leader_balance_patience_ms: 10_000,
            moves_max: 4,
            group_expiry_ms: GROUP_EXPIRY_MS,
            group_expiry_policy: GroupExpiryPolicy::KeepUnread,
            transactional_id_expiry_ms: TRANSACTIONAL_ID_EXPIRY_MS,
            transaction_timeout_ms_max: TRANSACTION_TIMEOUT_MS_MAX,
            shutdown_limit_ms: 5_000,
        }
    }

    pub(crate) fn retention_check(&self) -> Duration {
        Duration::from_millis(self.retention_check_ms.max(1))
    }

    pub(crate) fn leader_balance(&self) -> Option<Duration> {
        let interval = self.leader_balance_ms?;
        Some(Duration::from_millis(interval.max(1)))
    }

    pub(crate) fn leader_uptime_min(&self) -> Duration {
        Duration::from_millis(self.leader_balance_patience_ms)
    }

    pub(crate) fn shutdown_timeout(&self) -> Duration {
        Duration::from_millis(self.shutdown_limit_ms)
    }
}
