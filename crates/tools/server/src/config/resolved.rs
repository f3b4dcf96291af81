//! The resolved settings, with the configuration of all parts of a node.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use flotilla_broker::{AuthConfig, Zone};
use flotilla_http::HttpConfig;
use flotilla_monitor::MonitorConfig;
use flotilla_net::{AllowedNetworks, OutboundProxy};
use flotilla_otlp::TracingConfig;
use flotilla_raft::RaftConfig;
use flotilla_secrets::SecretKeys;
use flotilla_storage::StorageConfig;
use flotilla_text::TextConfig;
use flotilla_types::{ClusterId, NodeAddresses, NodeId};

use super::address::{HostPort, PartialAddress};
use super::archive::ArchiveSettings;
use super::auth::{WrittenAuth, read_key};
use super::broker_limits::BrokerLimits;
use super::checked::Checked;
use super::container;
use super::error::ConfigError;
use super::kafka::KafkaPort;
use super::kind::{Number, WrittenNode};
use super::listen::{CLIENT_PORT, ListenConfig, PEER_PORT};
use super::memory::MemoryConfig;
use super::setting::Setting;
use super::settings;
use super::tls::TlsConfig;
use crate::telemetry::{LogConfig, LogFormat};

/// The default of `http.header_timeout_ms`.
const HTTP_HEADER_TIMEOUT: Duration = Duration::from_secs(15);
/// Longer than the idle timeout of most load balancers.
const HTTP_IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// The default of `http.connections_max` on a node with enough memory.
const HTTP_CONNECTIONS_MAX: usize = 16_384;

/// The namespace in which cluster IDs are derived from cluster names. It must never change.
const CLUSTER_ID_NAMESPACE: uuid::Uuid =
    uuid::Uuid::from_u128(0x7b1e_6f0a_52c4_4d1c_9c53_3f0d_8e62_a917);

/// The configuration of one node.
#[derive(Clone, Debug)]
pub(crate) struct ServerConfig {
    pub(crate) node: NodeId,
    pub(crate) zone: Option<Zone>,
    pub(crate) ready_file: Option<PathBuf>,
    pub(crate) cluster: ClusterConfig,
    pub(crate) listen: ListenConfig,
    /// The advertised addresses of this node.
    pub(crate) addresses: NodeAddresses,
    pub(crate) runtime: RuntimeConfig,
    pub(crate) memory: MemoryConfig,
    pub(crate) stop: StopConfig,
    pub(crate) storage: StorageConfig,
    pub(crate) archive: ArchiveSettings,
    pub(crate) raft: RaftConfig,
    pub(crate) broker: BrokerLimits,
    pub(crate) connections: ConnectionLimits,
    /// `None` disables authentication.
    pub(crate) auth: Option<AuthConfig>,
    pub(crate) written_auth: WrittenAuth,
    pub(crate) tls: TlsConfig,
    pub(crate) http: HttpConfig,
    pub(crate) text: TextConfig,
    pub(crate) kafka: KafkaPort,
    pub(crate) outbound_networks: AllowedNetworks,
    pub(crate) outbound_proxy: Option<OutboundProxy>,
    pub(crate) secrets_directory: PathBuf,
    /// The content of `secrets.key_file`.
    pub(crate) secret_keys: Option<SecretKeys>,
    /// Timeout for publishing a record over HTTP or the text protocol.
    pub(crate) publish_limit: Duration,
    pub(crate) monitor: MonitorConfig,
    pub(crate) has_audit_log: bool,
    pub(crate) tracing: Option<TracingConfig>,
    pub(crate) log: LogConfig,
    /// The values of all settings by key, as they are printed. [`super::load`] adds them.
    pub(super) values: BTreeMap<&'static str, toml::Value>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClusterConfig {
    pub(crate) name: String,
    pub(crate) id: ClusterId,
    /// The initial nodes, in the order of their IDs, including this one. Only this node if it joins a cluster.
    pub(crate) nodes: Vec<ClusterNode>,
    /// Peer addresses of the running cluster that this node joins.
    pub(crate) join: Vec<HostPort>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClusterNode {
    pub(crate) id: NodeId,
    pub(crate) peer: HostPort,
    pub(crate) client: HostPort,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RuntimeConfig {
    pub(crate) worker_threads: usize,
    pub(crate) blocking_threads_max: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StopConfig {
    pub(crate) drain_limit: Duration,
    pub(crate) handover_limit: Duration,
    pub(crate) share_drain_limit: Duration,
}

/// Limits of each gRPC port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionLimits {
    /// Open connections.
    pub(crate) connections_max: usize,
    /// Timeout for the HTTP/2 preface of a new connection.
    pub(crate) handshake_limit: Duration,
}

impl ServerConfig {
    /// Computes defaults that depend on other settings, and refuses contradictory settings.
    pub(crate) fn resolve(checked: &Checked, is_container: bool) -> Result<Self, ConfigError> {
        let node = NodeId::new(checked.get(&settings::NODE_ID));
        let listen = ListenConfig::resolve(checked)?;
        let listed = listed_nodes(checked, node, &listen)?;
        let join = checked.get(&settings::CLUSTER_JOIN);
        let own_entry = listed.iter().find(|entry| entry.id == node);
        let fallback_host = if is_container {
            container::advertised_host(&join)
        } else {
            None
        };
        let addresses = addresses(checked, &listen, own_entry, fallback_host)?;
        if !join.is_empty() && listed.len() > 1 {
            return Err(ConfigError::JoinAndNodes);
        }
        let nodes = if listed.is_empty() {
            vec![addresses.of_node(node)]
        } else {
            listed
        };
        let memory = MemoryConfig::resolve(checked)?;
        let text = text(checked, &listen, &memory);
        let kafka = KafkaPort::resolve(checked, node, &listen, &addresses.client, &memory)?;
        let written_auth = WrittenAuth::read(checked);
        let tls = TlsConfig::resolve(checked)?;
        // `--check-config` must report invalid certificates.
        tls.load(node)?;
        let name = checked.get(&settings::CLUSTER_NAME);
        let key_file = checked.get(&settings::SECRETS_KEY_FILE);
        Ok(Self {
            node,
            zone: checked.get(&settings::NODE_ZONE),
            ready_file: checked.get(&settings::NODE_READY_FILE),
            cluster: ClusterConfig {
                id: cluster_id(&name),
                name,
                nodes,
                join,
            },
            http: http(checked, &listen, &addresses, &memory, &tls)?,
            listen,
            addresses: NodeAddresses {
                client: addresses.client.to_string(),
                peer: addresses.peer.to_string(),
            },
            runtime: RuntimeConfig::resolve(checked),
            stop: StopConfig::resolve(checked),
            storage: storage(checked, &memory)?,
            archive: ArchiveSettings::resolve(checked)?,
            raft: raft(checked, &memory)?,
            broker: BrokerLimits::resolve(checked, &memory),
            connections: ConnectionLimits::resolve(checked, &memory),
            auth: written_auth.resolve(&tls)?,
            written_auth,
            tls,
            memory,
            text,
            kafka,
            secrets_directory: checked
                .optional(&settings::SECRETS_DIRECTORY)
                .unwrap_or_else(|| checked.get(&settings::NODE_DATA_DIR).join("secrets")),
            secret_keys: key_file.as_deref().map(SecretKeys::load).transpose()?,
            outbound_networks: checked.get(&settings::OUTBOUND_ALLOWED_NETWORKS),
            outbound_proxy: super::outbound::proxy(checked)?,
            publish_limit: duration(checked, &settings::GATEWAY_PUBLISH_LIMIT_MS),
            monitor: super::monitor::resolve(checked),
            has_audit_log: checked.get(&settings::AUDIT_ENABLED),
            tracing: super::monitor::tracing(checked),
            log: log(checked),
            values: BTreeMap::new(),
        })
    }
}

/// The cluster ID: a version 5 UUID of the cluster name in [`CLUSTER_ID_NAMESPACE`].
fn cluster_id(name: &str) -> ClusterId {
    ClusterId::new(*uuid::Uuid::new_v5(&CLUSTER_ID_NAMESPACE, name.as_bytes()).as_bytes())
}

/// The nodes in `cluster.nodes`. Empty if it is not set.
fn listed_nodes(
    checked: &Checked,
    node: NodeId,
    listen: &ListenConfig,
) -> Result<Vec<ClusterNode>, ConfigError> {
    let Some(mut written) = checked.optional(&settings::CLUSTER_NODES) else {
        return Ok(Vec::new());
    };
    written.sort_by_key(|entry| entry.id);
    if let Some(pair) = written.windows(2).find(|pair| pair[0].id == pair[1].id) {
        return Err(ConfigError::NodeTwice { node: pair[0].id });
    }
    if !written.iter().any(|entry| entry.id == node.get()) {
        let listed: Vec<_> = written.iter().map(|entry| entry.id.to_string()).collect();
        return Err(ConfigError::NodeNotListed {
            node: node.get(),
            listed: listed.join(", "),
        });
    }
    let nodes = written.into_iter().map(|entry| {
        let own_port = (entry.id == node.get()).then_some(listen.client.port);
        cluster_node(entry, own_port.unwrap_or(CLIENT_PORT))
    });
    Ok(nodes.collect())
}

fn cluster_node(entry: WrittenNode, client_port: u16) -> ClusterNode {
    let peer = entry.peer.or("", PEER_PORT);
    let client = entry.client.unwrap_or_default().or(&peer.host, client_port);
    ClusterNode {
        id: NodeId::new(entry.id),
        peer,
        client,
    }
}

struct ClusterAddresses {
    client: HostPort,
    peer: HostPort,
}

impl ClusterAddresses {
    fn of_node(&self, id: NodeId) -> ClusterNode {
        ClusterNode {
            id,
            peer: self.peer.clone(),
            client: self.client.clone(),
        }
    }
}

/// The advertised addresses of this node.
fn addresses(
    checked: &Checked,
    listen: &ListenConfig,
    listed: Option<&ClusterNode>,
    fallback_host: Option<&str>,
) -> Result<ClusterAddresses, ConfigError> {
    let client = Advertised {
        written: checked.optional(&settings::ADVERTISE_CLIENT),
        listed: listed.map(|entry| &entry.client),
        listen: &listen.client,
        fallback_host,
        names: (
            settings::LISTEN_CLIENT.key,
            settings::ADVERTISE_CLIENT.key,
            "advertise-client",
        ),
    };
    let peer = Advertised {
        written: checked.optional(&settings::ADVERTISE_PEER),
        listed: listed.map(|entry| &entry.peer),
        listen: &listen.peer,
        fallback_host: None,
        names: (
            settings::LISTEN_PEER.key,
            settings::ADVERTISE_PEER.key,
            "advertise-peer",
        ),
    };
    let client = client.resolve()?;
    // A single node has no peers, so the address for clients is sufficient.
    let peer = match (peer.resolve(), listed) {
        (Err(_), None) => HostPort::new(client.host.clone(), listen.peer.port),
        (peer, _) => peer?,
    };
    Ok(ClusterAddresses { client, peer })
}

struct Advertised<'a> {
    written: Option<PartialAddress>,
    listed: Option<&'a HostPort>,
    listen: &'a HostPort,
    /// Replaces a host such as `0.0.0.0`.
    fallback_host: Option<&'a str>,
    /// The keys of the listen address and the advertised address, and the flag of the latter.
    names: (&'static str, &'static str, &'static str),
}

impl Advertised<'_> {
    fn resolve(self) -> Result<HostPort, ConfigError> {
        let otherwise = self.listed.unwrap_or(self.listen);
        let has_host = self
            .written
            .as_ref()
            .is_some_and(|written| written.host.is_some());
        let address = match self.written {
            Some(written) => written.or(&otherwise.host, otherwise.port),
            None => otherwise.clone(),
        };
        if address.is_unspecified() {
            let (listen, advertise, flag) = self.names;
            if has_host {
                return Err(ConfigError::AdvertisesAllInterfaces {
                    advertise,
                    address: address.host,
                });
            }
            if let Some(host) = self.fallback_host {
                return Ok(HostPort::new(host, address.port));
            }
            let address = self.listen.to_string();
            return Err(ConfigError::NoAddressForOthers {
                listen,
                address,
                advertise,
                flag,
            });
        }
        Ok(address)
    }
}

impl RuntimeConfig {
    fn resolve(checked: &Checked) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        // Fewer threads cause fewer wake-ups and leave a core to the journal and the sealer.
        let workers_default = (cores - 1).max(1);
        let workers = checked.optional(&settings::NODE_WORKER_THREADS);
        Self {
            worker_threads: workers.map_or(workers_default, to_usize),
            blocking_threads_max: to_usize(checked.get(&settings::NODE_BLOCKING_THREADS_MAX)),
        }
    }
}

fn storage(checked: &Checked, memory: &MemoryConfig) -> Result<StorageConfig, ConfigError> {
    let data_dir: PathBuf = checked.get(&settings::NODE_DATA_DIR);
    let mut defaults = StorageConfig::for_directory(&data_dir);
    if let Some(journal_dir) = checked.get(&settings::STORAGE_JOURNAL_DIR) {
        defaults = defaults.with_journal_in(journal_dir);
    }
    let journal_file_bytes = checked.optional(&settings::STORAGE_JOURNAL_FILE_BYTES);
    let journal_file_bytes = journal_file_bytes.unwrap_or(defaults.journal_file_bytes);
    let journal_bytes_max = checked.optional(&settings::STORAGE_JOURNAL_BYTES_MAX);
    let journal_bytes_min = 4 * journal_file_bytes;
    let journal_bytes_max =
        journal_bytes_max.unwrap_or_else(|| defaults.journal_bytes_max.max(journal_bytes_min));
    let journal_bytes_kept = checked.optional(&settings::STORAGE_JOURNAL_BYTES_KEPT);
    let open_files_max = checked.get(&settings::STORAGE_OPEN_FILES_MAX);
    let config = StorageConfig {
        data_dir,
        journal_dir: defaults.journal_dir,
        journal_file_bytes,
        journal_bytes_max,
        journal_bytes_kept: journal_bytes_kept.unwrap_or(journal_bytes_max / 2),
        journal_index_bytes_max: memory.journal_index_bytes,
        tail_cache_bytes: memory.tail_cache_bytes,
        segment_bytes_target: checked.get(&settings::STORAGE_SEGMENT_BYTES_TARGET),
        segment_bytes_min: checked.get(&settings::STORAGE_SEGMENT_BYTES_MIN),
        disk_reserve_bytes: checked
            .optional(&settings::STORAGE_DISK_RESERVE_BYTES)
            .unwrap_or(defaults.disk_reserve_bytes),
        block_cache_bytes: memory.block_cache_bytes,
        memtables_bytes: memory.memtables_bytes(defaults.memtables_bytes),
        open_files_max: u32::try_from(open_files_max).expect("invariant: its range is smaller"),
        scrub_bytes_per_second: checked.get(&settings::STORAGE_SCRUB_BYTES_PER_SECOND),
        erase_within: Duration::from_millis(checked.get(&settings::STORAGE_ERASE_WITHIN_MS)),
        sync_interval_max: Duration::from_millis(
            checked.get(&settings::STORAGE_SYNC_INTERVAL_MAX_MS),
        ),
        scrub_interval: Duration::from_millis(checked.get(&settings::STORAGE_SCRUB_INTERVAL_MS)),
    };
    config.validate()?;
    Ok(config)
}

fn raft(checked: &Checked, memory: &MemoryConfig) -> Result<RaftConfig, ConfigError> {
    let in_order = [
        &settings::RAFT_HEARTBEAT_MS,
        &settings::RAFT_ELECTION_MIN_MS,
        &settings::RAFT_ELECTION_MAX_MS,
    ];
    for pair in in_order.windows(2) {
        let (smaller_value, larger_value) = (checked.get(pair[0]), checked.get(pair[1]));
        if smaller_value >= larger_value {
            let (smaller, larger) = (pair[0].key, pair[1].key);
            return Err(ConfigError::Order {
                smaller,
                smaller_value,
                larger,
                larger_value,
            });
        }
    }
    Ok(RaftConfig {
        heartbeat_ms: checked.get(&settings::RAFT_HEARTBEAT_MS),
        election_min_ms: checked.get(&settings::RAFT_ELECTION_MIN_MS),
        election_max_ms: checked.get(&settings::RAFT_ELECTION_MAX_MS),
        birth_patience_ms: checked.get(&settings::RAFT_BIRTH_PATIENCE_MS),
        lone_founder_wait_ms: 0,
        replication_timeout_ms: checked.get(&settings::RAFT_REPLICATION_TIMEOUT_MS),
        save_interval_ms: checked.get(&settings::RAFT_SAVE_INTERVAL_MS),
        image_entries: checked.get(&settings::RAFT_IMAGE_ENTRIES),
        quiesce_after_ms: checked.get(&settings::RAFT_QUIESCE_AFTER_MS),
        deduplication_memory_bytes: to_usize(memory.deduplication_bytes),
        catch_up_bytes_per_second: checked.get(&settings::RAFT_CATCH_UP_BYTES_PER_SECOND),
    })
}

impl ConnectionLimits {
    fn resolve(checked: &Checked, memory: &MemoryConfig) -> Self {
        Self {
            connections_max: memory.grpc_connections(checked),
            handshake_limit: duration(checked, &settings::BROKER_HANDSHAKE_LIMIT_MS),
        }
    }
}

impl StopConfig {
    fn resolve(checked: &Checked) -> Self {
        Self {
            drain_limit: duration(checked, &settings::NODE_DRAIN_LIMIT_MS),
            handover_limit: duration(checked, &settings::NODE_HANDOVER_LIMIT_MS),
            share_drain_limit: duration(checked, &settings::KAFKA_SHARE_DRAIN_LIMIT_MS),
        }
    }
}

fn http(
    checked: &Checked,
    listen: &ListenConfig,
    addresses: &ClusterAddresses,
    memory: &MemoryConfig,
    tls: &TlsConfig,
) -> Result<HttpConfig, ConfigError> {
    let hosts = |port: &HostPort| {
        let own = [&addresses.client, &addresses.peer];
        let listed = checked.get(&settings::HTTP_ALLOWED_HOSTS);
        listed.for_port(port, &own, checked.get(&settings::AUTH_ENABLED))
    };
    let header_timeout = duration(checked, &settings::HTTP_HEADER_TIMEOUT_MS);
    let idle_limit = checked.optional(&settings::HTTP_IDLE_LIMIT_MS);
    // In earlier releases, the header timeout also limited idle connections. A configured value still does.
    let idle_limit_default = if header_timeout == HTTP_HEADER_TIMEOUT {
        HTTP_IDLE_TIMEOUT
    } else {
        header_timeout
    };
    let key_file = checked.get(&settings::HTTP_METRICS_KEY_FILE);
    let metrics_key = key_file.map(|file| read_key(settings::HTTP_METRICS_KEY_FILE.key, &file));
    Ok(HttpConfig {
        metrics_key: metrics_key.transpose()?.map(|key| key.hash()),
        allowed_origins: checked.get(&settings::HTTP_ALLOWED_ORIGINS),
        allowed_hosts: hosts(&listen.http),
        connect_allowed_hosts: hosts(listen.connect.as_ref().unwrap_or(&listen.http)),
        registry_allowed_hosts: hosts(listen.registry.as_ref().unwrap_or(&listen.http)),
        console: super::console::resolve(checked),
        has_tls: tls.is_on(),
        body_bytes_max: to_usize(checked.get(&settings::HTTP_BODY_BYTES_MAX)),
        bodies_bytes_max: to_usize(memory.http_bodies_bytes),
        body_limit: duration(checked, &settings::HTTP_BODY_LIMIT_MS),
        header_timeout,
        idle_limit: idle_limit.map_or(idle_limit_default, Duration::from_millis),
        write_stall_limit: duration(checked, &settings::GATEWAY_WRITE_STALL_MS),
        tails_max: to_usize(checked.get(&settings::HTTP_TAILS_MAX)),
        connections_max: memory.connections_of(
            checked,
            &settings::HTTP_CONNECTIONS_MAX,
            HTTP_CONNECTIONS_MAX,
        ),
        drain_limit: duration(checked, &settings::NODE_DRAIN_LIMIT_MS),
    })
}

fn text(checked: &Checked, listen: &ListenConfig, memory: &MemoryConfig) -> TextConfig {
    let usual = TextConfig::default();
    TextConfig {
        payload_bytes_max: to_usize(checked.get(&settings::TEXT_PAYLOAD_BYTES_MAX)),
        create_topics: checked.get(&settings::TEXT_CREATE_TOPICS),
        connections_max: memory.connections_of(
            checked,
            &settings::TEXT_CONNECTIONS_MAX,
            usual.connections_max,
        ),
        idle_limit: duration(checked, &settings::TEXT_IDLE_LIMIT_MS),
        write_stall_timeout: duration(checked, &settings::GATEWAY_WRITE_STALL_MS),
        drain_limit: duration(checked, &settings::NODE_DRAIN_LIMIT_MS),
        http_address: Some(listen.http.to_string()),
        grpc_address: Some(listen.client.to_string()),
        ..usual
    }
}

fn log(checked: &Checked) -> LogConfig {
    let format = match checked.get(&settings::LOG_FORMAT) {
        "json" => LogFormat::Json,
        _ => LogFormat::Text,
    };
    LogConfig {
        format,
        level: checked.get(&settings::LOG_LEVEL),
    }
}

pub(super) fn duration(checked: &Checked, setting: &Setting<Number>) -> Duration {
    Duration::from_millis(checked.get(setting))
}

pub(super) fn to_usize(value: u64) -> usize {
    usize::try_from(value).unwrap_or(usize::MAX)
}
