//! A running node: starts, monitors and stops its parts.

use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use flotilla_broker::{
    ArchiveConfig, Broker, BrokerConfig, BrokerParts, RecordRoom, SystemClock, peer_server,
    public_server,
};
use flotilla_net::{Keyring, OutboundClient, Port, PortKind, Security, Source};
use flotilla_otlp::Tracer;
use flotilla_raft::{Metadata, RaftConfig, RaftNode};
use flotilla_storage::{Storage, StorageConfig, WritePressure};
use flotilla_types::{NodeId, RaftGroupId};
use futures::{Stream, TryStreamExt};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use super::connections::GrpcConnection;
use super::error::NodeError;
use super::grpc_port::GrpcPort;
use super::ports::ReservedPort;
use super::restored_signal::RestoredSignal;
use super::status::{Parts, Status};
use super::survivors::{complete_recovery, is_recovery_pending, peer_connector};
use super::{connections, data_directory, peer_links};
use crate::config::{ServerConfig, StopConfig};

/// Timeout for clients and peers to read the last responses.
const PORT_CLOSE_TIMEOUT: Duration = Duration::from_millis(200);

const CLIENT_PORT: &str = "listen.client";
pub(super) const PEER_PORT: &str = "listen.peer";

pub(super) struct GrpcPorts {
    pub(super) client: ReservedPort,
    pub(super) peer: ReservedPort,
}

pub(super) struct RunningNode {
    storage_config: StorageConfig,
    storage: Storage,
    raft: Arc<RaftNode>,
    broker: Broker,
    outbound: OutboundClient,
    tracer: Option<Tracer>,
    client_port: GrpcPort,
    peer_port: GrpcPort,
}

impl RunningNode {
    /// Starts everything. `stop` ends the wait for other nodes after a lost majority, or with a restored directory.
    pub(super) async fn start(
        config: &ServerConfig,
        ports: GrpcPorts,
        keyring: Option<&Arc<Keyring>>,
        tracer: Option<Tracer>,
        status: &Status,
        stop: impl Future<Output = ()>,
    ) -> Result<Self, NodeError> {
        let (client_port, mut peer_port) = (ports.client, ports.peer);
        let outbound = OutboundClient::new(config.outbound_networks.clone())?;
        let archive = config.archive.open()?;
        status.starting("opening the data directory");
        let (storage, identity) = data_directory::open(config).await?;
        let mut stop = pin!(stop);
        if is_recovery_pending(config, &storage).await? {
            status.starting("waiting for the other survivors of the recovery");
            peer_port = complete_recovery(config, &storage, peer_port, keyring, &mut stop).await?;
        }
        let raft = RaftNode::start(
            raft_config(config),
            storage.clone(),
            identity,
            Arc::new(peer_connector(config, keyring)),
        );
        let metadata = open_metadata(&raft, config, status, stop).await?;
        let (pressure, room) = watch::channel(RecordRoom::Free);
        storage.on_write_pressure(Box::new(move |now| {
            pressure.send_replace(room_under(now));
        }));
        let parts = BrokerParts {
            raft: raft.clone(),
            metadata,
            room,
            clock: Arc::new(SystemClock),
        };
        let broker = Broker::start(
            BrokerConfig {
                tls: config.tls.client_certificates(),
                ..broker_config(config, archive, outbound.clone(), tracer.clone())
            },
            parts,
            CancellationToken::new(),
        )?;
        broker.look_for_successor().await;
        Ok(Self {
            storage_config: config.storage.clone(),
            peer_port: GrpcPort::open(
                PEER_PORT,
                peer_server(),
                broker.peer_routes(),
                peer_links::take_out(
                    connections::accept(
                        PEER_PORT,
                        peer_port.listen()?,
                        security(keyring, PortKind::Peer),
                        config.connections,
                    ),
                    peer_links::Sorter {
                        peers: raft.peer_server(),
                        domain: keyring.map(|keyring| Arc::new(keyring.domain().clone())),
                    },
                ),
            ),
            client_port: GrpcPort::open(
                CLIENT_PORT,
                public_server(),
                broker.public_routes(),
                accept_clients(config, client_port.listen()?, keyring),
            ),
            storage,
            raft,
            broker,
            outbound,
            tracer,
        })
    }

    pub(super) fn broker(&self) -> Broker {
        self.broker.clone()
    }

    /// Sends the requests to addresses that users configure.
    pub(super) fn outbound(&self) -> OutboundClient {
        self.outbound.clone()
    }

    pub(super) fn tracer(&self) -> Option<Tracer> {
        self.tracer.clone()
    }

    /// The parts from which the status of the running node is computed.
    pub(super) fn parts(&self) -> Parts {
        Parts {
            storage: self.storage.clone(),
            raft: self.raft.clone(),
            joined: self.joined(),
            lagging: self.broker.lagging_replicas(),
            clock: Box::new(self.broker.clock()),
            is_standby: Box::new(self.broker.standby_test()),
            why_not_primary: Box::new(self.broker.primary_test()),
        }
    }

    /// Becomes true when the node is ready.
    pub(super) fn joined(&self) -> watch::Receiver<bool> {
        self.broker.joined()
    }

    /// Completes at a failure after which the node must not continue. Returns the reason.
    pub(super) async fn failure(&mut self) -> String {
        tokio::select! {
            reason = failed(self.raft.failure()) => reason,
            reason = failed(self.broker.failure()) => reason,
            reason = data_directory::until_deleted(&self.storage_config) => reason,
            reason = self.client_port.failure() => reason,
            reason = self.peer_port.failure() => reason,
        }
    }

    /// Transfers the leaderships that other nodes can take at once. The node still serves, so writes wait only for the transfers.
    pub(super) async fn hand_over(&self) {
        self.raft.transfer_to_healthy_peers().await;
    }

    /// Stops all parts in order. Each step has a timeout, after which the next one starts.
    pub(super) async fn stop(self, limits: StopConfig) {
        self.client_port.stop_accepting();
        self.broker.save_last_point().await;
        self.broker.shutdown().await;
        // The broker has ended its streams. Only responses that clients do not read can remain.
        self.client_port.finish(PORT_CLOSE_TIMEOUT).await;
        self.raft.shutdown(limits.handover_limit).await;
        self.peer_port.finish(PORT_CLOSE_TIMEOUT).await;
        let storage = self.storage;
        if let Err(error) = spawn_blocking(move || storage.close()).await {
            tracing::error!(%error, "closing the storage failed");
        }
    }
}

fn accept_clients(
    config: &ServerConfig,
    port: Port,
    keyring: Option<&Arc<Keyring>>,
) -> impl Stream<Item = io::Result<GrpcConnection>> + use<> {
    let (security, has_auth) = (security(keyring, PortKind::Client), config.auth.is_some());
    let accepted = connections::accept(CLIENT_PORT, port, security, config.connections);
    accepted.map_ok(move |mut connection| {
        if has_auth {
            connection.require_admission();
        }
        connection
    })
}

async fn open_metadata(
    raft: &Arc<RaftNode>,
    config: &ServerConfig,
    status: &Status,
    stop: impl Future<Output = ()>,
) -> Result<Metadata, NodeError> {
    raft.advertise(&config.addresses.peer);
    let others = config.cluster.nodes.iter();
    let others: Vec<_> = others
        .filter(|node| node.id != config.node)
        .map(|node| (node.id, node.peer.to_string()))
        .collect();
    if let Some(signal) = RestoredSignal::find(&config.storage.data_dir) {
        status.starting(
            "restored.signal marks the data directory as an old copy: waiting for a majority of the other nodes",
        );
        let seeds = join(config);
        tokio::select! {
            result = raft.give_up_outdated(&others, &seeds) => result?,
            () = stop => return Err(NodeError::StoppedInRecovery),
            reason = failed(raft.failure()) => return Err(NodeError::Failed { reason }),
        }
        signal.remove()?;
    }
    status.starting("opening the metadata group");
    let metadata = match raft.open_metadata(first_voters(config)).await {
        Err(_) if raft.damaged_replicas().contains(&RaftGroupId::METADATA) => {
            return Err(NodeError::DamagedMetadata);
        }
        opened => opened?,
    };
    // This must follow `open_metadata`, because the node sends the identity of its cluster to the peers.
    for (peer, address) in &others {
        raft.set_peer(*peer, address, None);
    }
    Ok(metadata)
}

/// Peers try to connect every 0.4 s. On a network, an attempt may first have to time out.
fn raft_config(config: &ServerConfig) -> RaftConfig {
    let is_local = config.listen.peer.is_loopback();
    RaftConfig {
        lone_founder_wait_ms: if is_local { 500 } else { 1_500 },
        ..config.raft.clone()
    }
}

/// The voters with which the metadata group is created. That of a running cluster already has some.
fn first_voters(config: &ServerConfig) -> Vec<NodeId> {
    let founders = config.cluster.nodes.iter().map(|node| node.id);
    founders
        .filter(|_| config.cluster.join.is_empty())
        .collect()
}

/// The source address of connections to other nodes. It is the listen address, so that firewall rules can contain it.
pub(super) fn peer_source(config: &ServerConfig) -> Source {
    let host = config
        .listen
        .peer
        .host
        .parse::<IpAddr>()
        .ok()
        .filter(|host| !host.is_unspecified());
    host.map_or(Source::Any, Source::Address)
}

/// The TLS configuration of a port. Without certificates, the port does not use TLS.
pub(super) fn security(keyring: Option<&Arc<Keyring>>, port: PortKind) -> Security {
    keyring.map_or_else(Security::default, |keyring| Security::of(keyring, port))
}

fn broker_config(
    config: &ServerConfig,
    archive: Option<ArchiveConfig>,
    outbound: OutboundClient,
    tracer: Option<Tracer>,
) -> BrokerConfig {
    let limits = config.broker;
    let shutdown_limit_ms = config.stop.drain_limit.as_millis();
    BrokerConfig {
        produce_bytes_in_flight_max: limits.produce_bytes_in_flight_max,
        retention_check_ms: limits.retention_check_ms,
        compaction_memory_bytes: limits.compaction_memory_bytes,
        leader_balance_ms: limits.leader_balance_ms,
        leader_balance_patience_ms: limits.leader_balance_patience_ms,
        moves_max: limits.moves_max,
        zone: config.zone.clone(),
        group_expiry_ms: limits.group_expiry_ms,
        group_expiry_policy: limits.group_expiry_policy,
        transactional_id_expiry_ms: limits.transactional_id_expiry_ms,
        transaction_timeout_ms_max: limits.transaction_timeout_ms_max,
        shutdown_limit_ms: u64::try_from(shutdown_limit_ms).unwrap_or(u64::MAX),
        join: join(config),
        archive,
        outbound: Some(outbound),
        has_audit_log: config.has_audit_log,
        tracer,
        auth: config.auth.clone(),
        secret_keys: config.secret_keys.clone(),
        secrets_directory: config.secrets_directory.clone(),
        kafka_address: config
            .listen
            .kafka
            .as_ref()
            .map(|_| config.kafka.advertised.to_string()),
        kafka_external_address: config
            .listen
            .kafka_external
            .as_ref()
            .map(|_| config.kafka.advertised_external.to_string()),
        ..BrokerConfig::new(config.cluster.id, config.addresses.clone())
    }
}

/// The nodes through which this node joins the cluster. Its own address is removed.
fn join(config: &ServerConfig) -> Vec<String> {
    let addresses = config.cluster.join.iter().map(ToString::to_string);
    addresses
        .filter(|address| *address != config.addresses.peer)
        .collect()
}

const fn room_under(pressure: WritePressure) -> RecordRoom {
    match pressure {
        WritePressure::None => RecordRoom::Free,
        WritePressure::JournalFull => RecordRoom::CatchingUp,
        WritePressure::DiskFull => RecordRoom::DiskFull,
    }
}

async fn failed(mut failure: watch::Receiver<Option<String>>) -> String {
    match failure.wait_for(Option::is_some).await {
        Ok(reason) => reason.clone().unwrap_or_default(),
        // The sender was dropped because the node is stopping.
        Err(_) => std::future::pending().await,
    }
}
