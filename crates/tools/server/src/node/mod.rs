//! Starts, runs and stops a node.
//!
//! ```text
//!   start   HTTP ─ directory ─ identity ─ raft ─ metadata ─ broker ─ peer port ─ client port ─ text port
//!   stop    not ready ─ leaderships ─ text port, client port ─ requests in progress ─ last leaderships ─ peer port ─ storage ─ HTTP
//! ```
//!
//! The HTTP port is opened first and closed last, so that monitoring sees the state of the node all the time. The port of
//! The other REST interfaces are opened and closed with it. All other ports are reserved at the beginning, so a port
//! that is in use is an error before any data is changed. They accept connections only when the node can serve them.

mod callers;
mod certificates;
mod client_clock;
mod connections;
mod data_directory;
mod error;
mod grpc_port;
mod memory;
mod observation;
mod obsolete_series;
mod open_files;
mod peer_links;
mod ports;
mod ready_file;
mod reload_signal;
mod restarts;
mod restored_signal;
mod running;
mod status;
mod stop_signals;
mod survivors;
mod takeover;

pub(crate) use error::NodeError;
pub(crate) use open_files::raise_limit as raise_open_file_limit;
pub(crate) use reload_signal::ReloadSignal;
pub(crate) use restored_signal::RestoredSignal;
pub(crate) use stop_signals::StopSignals;
pub(crate) use survivors::{peer_addresses, peer_connector};

use std::sync::Arc;

use flotilla_broker::Broker;
use flotilla_cdc::{CaptureConfig, Scratch};
use flotilla_http::HttpServer;
use flotilla_ingress::Callers;
use flotilla_kafka::{KafkaConfig, KafkaListener, KafkaServer, ShareDrain};
use flotilla_monitor::Monitor;
use flotilla_net::{Keyring, PortKind, essential};
use flotilla_otlp::{Exporter, Tracer};
use flotilla_push::PushConfig;
use flotilla_scheduler::ScheduleConfig;
use flotilla_text::{ClientBackend, TextServer};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::config::ServerConfig;
use crate::telemetry::MetricsRecorder;
use observation::{Monitored, Observation};
use ports::{Ports, ReservedPort};
use restarts::restart_after_panics;
use running::{GrpcPorts, RunningNode, security};
use status::Status;
use stop_signals::Audience;
use takeover::Advertised;

/// Runs a node until a stop signal or a failure.
pub(crate) async fn run(
    config: &ServerConfig,
    recorder: MetricsRecorder,
    mut stop_signals: StopSignals,
    reload_signal: ReloadSignal,
) -> Result<(), NodeError> {
    open_files::raise_limit();
    warn_of_open_ports(config);
    let keyring = config.tls.load(config.node)?;
    let keyring = keyring.as_ref();
    let status = Arc::new(Status::new(config));
    let mut config = config.clone();
    let ports = Ports::reserve(&mut config.listen, &status.own_conditions).await?;
    let config = &config;
    let last = CancellationToken::new();
    let tasks = watch_process(config, &status, &last);
    let authenticator = Arc::new(callers::BrokerAuthenticator::default());
    let callers = Callers::new(authenticator.clone(), config.publish_limit);
    let observation = Observation::new(config, status.clone(), &recorder);
    let http = HttpServer::new(
        config.http.clone(),
        callers.clone(),
        status.clone(),
        observation.metrics(),
    );
    let connect = http.kafka_connect(status.clone());
    let registry = http.schema_registry();
    let servers = [
        (http, Some(ports.http)),
        (connect, ports.connect),
        (registry, ports.registry),
    ];
    open_http_ports(servers, keyring, &tasks, &last)?;
    let _watches = certificates::watch_issuers(config);

    keep_certificates_fresh(config, keyring, reload_signal, &status, &tasks, &last);

    let tracer = start_tracing(config, &tasks, &last)?;
    let (client, peer) = (ports.client, ports.peer);
    let (grpc_ports, stop) = (GrpcPorts { client, peer }, stop_signals.stop());
    let mut node = RunningNode::start(config, grpc_ports, keyring, tracer, &status, stop).await?;
    authenticator.begin(node.broker());
    observation.report_to(&node.broker(), config);
    let serving = CancellationToken::new();
    let sweeping = obsolete_series::remove_regularly(recorder, node.broker());
    tasks.spawn(essential(
        serving.clone().run_until_cancelled_owned(sweeping),
    ));
    let delivering = start_internal_clients(
        config,
        callers.clone(),
        &node,
        Advertised::of(config, keyring),
        observation.monitor,
        serving.clone(),
    );
    let keeps_records = Box::new(node.broker().new_defaults_test());
    let text_backend = Arc::new(ClientBackend::new(callers.clone(), keeps_records));
    let text = TextServer::new(config.text.clone(), text_backend);
    let text_security = security(keyring, PortKind::Text);
    tasks.spawn(essential(text.serve(
        ports.text.listen()?,
        text_security,
        serving.clone(),
    )));
    let kafka = |config| {
        KafkaServer::new(config, callers.clone(), node.broker().local_interface())
            .with_conditions(status.own_conditions.clone())
    };
    let share_drain = open_kafka_ports(config, ports.kafka, kafka, keyring, &tasks, &serving)?;
    // All ports must accept connections before the node is reported as ready.
    status.running(node.parts());
    let announcing = announce_ready(node.broker(), stop_signals.audience());
    tasks.spawn(essential(
        last.clone().run_until_cancelled_owned(announcing),
    ));
    tokio::select! {
        () = stop_signals.stop() => {}
        reason = node.failure() => return Err(NodeError::Failed { reason }),
    }
    status.stopping();
    node.broker().announce_stop();
    let stop_serving = || {
        callers.close();
        serving.cancel();
    };
    tokio::select! {
        () = async {
            share_drain.run(config.stop.share_drain_limit).await;
            node.hand_over().await;
            stop_serving();
            // Deliveries save their progress through the broker.
            let _ = delivering.await;
            node.stop(config.stop).await;
        } => {}
        () = stop_signals.stop_at_once() => stop_serving(),
    }
    last.cancel();
    tasks.close();
    tasks.wait().await;
    tracing::info!("stopped");
    Ok(())
}

/// Starts the tasks that report the memory and the readiness of the node.
fn watch_process(
    config: &ServerConfig,
    status: &Arc<Status>,
    stop: &CancellationToken,
) -> TaskTracker {
    let tasks = TaskTracker::new();
    tasks.spawn(essential(memory::start(config, status, stop.clone())));
    if let Some(path) = config.ready_file.clone() {
        let updating = ready_file::update_while_ready(path, status.clone());
        tasks.spawn(essential(stop.clone().run_until_cancelled_owned(updating)));
    }
    tasks
}

/// `None` if tracing is off.
fn start_tracing(
    config: &ServerConfig,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> Result<Option<Tracer>, NodeError> {
    let Some(tracing) = &config.tracing else {
        return Ok(None);
    };
    let exporter = Exporter::new(tracing, config.node)?;
    let tracer = exporter.tracer();
    tasks.spawn(essential(exporter.run(stop.clone())));
    Ok(Some(tracer))
}

/// Reloads the certificates periodically, and at a signal.
fn keep_certificates_fresh(
    config: &ServerConfig,
    keyring: Option<&Arc<Keyring>>,
    signal: ReloadSignal,
    status: &Status,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) {
    let reload = keyring.cloned().map(|keyring| {
        let reload_now = Arc::default();
        tasks.spawn(essential(keyring.keep_fresh(
            config.tls.reload_interval,
            Arc::clone(&reload_now),
            status.own_conditions.clone(),
            stop.clone(),
        )));
        reload_now
    });
    tasks.spawn(essential(
        stop.clone()
            .run_until_cancelled_owned(signal.reload_on_signal(reload)),
    ));
}

/// Opens those of the HTTP ports that are configured.
fn open_http_ports(
    servers: [(HttpServer, Option<ReservedPort>); 3],
    keyring: Option<&Arc<Keyring>>,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> Result<(), NodeError> {
    for (server, port) in servers {
        let Some(port) = port else {
            continue;
        };
        let security = security(keyring, PortKind::Http);
        tasks.spawn(essential(server.serve(
            port.listen()?,
            security,
            stop.clone(),
        )));
    }
    Ok(())
}

/// Opens the configured ports for Kafka's clients.
fn open_kafka_ports(
    config: &ServerConfig,
    ports: Vec<(KafkaListener, ReservedPort)>,
    server_for: impl Fn(KafkaConfig) -> KafkaServer,
    keyring: Option<&Arc<Keyring>>,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> Result<ShareDrain, NodeError> {
    let share_drain = ShareDrain::default();
    for (listener, port) in ports {
        let has_tls = listener == KafkaListener::Main || config.kafka.has_external_tls;
        let security = security(if has_tls { keyring } else { None }, PortKind::Text);
        let config = KafkaConfig {
            listener,
            ..config.kafka.config.clone()
        };
        let server = server_for(config).with_share_drain(share_drain.clone());
        tasks.spawn(essential(server.serve(
            port.listen()?,
            security,
            stop.clone(),
        )));
    }
    Ok(share_drain)
}

fn start_internal_clients(
    config: &ServerConfig,
    callers: Callers,
    node: &RunningNode,
    advertised: Advertised,
    monitor: Arc<Monitor>,
    stop: CancellationToken,
) -> JoinHandle<()> {
    let broker = node.broker();
    let push = PushConfig {
        node: config.node,
        outbound: match config.outbound_proxy.clone() {
            Some(proxy) => node.outbound().with_proxy(proxy),
            None => node.outbound(),
        },
        tracer: node.tracer(),
        clock: Arc::new(broker.clock()),
        deletion_clock: Arc::new(broker.deletion_clock()),
        secrets_directory: config.secrets_directory.clone(),
        secret_keys: config.secret_keys.clone(),
        queues: broker.local_queues(),
    };
    let scratch = Scratch {
        directory: config.storage.data_dir.clone(),
        reserve_bytes: config.storage.disk_reserve_bytes,
    };
    tokio::spawn(essential(run_internal_clients(
        callers, broker, push, scratch, advertised, monitor, stop,
    )))
}

/// Runs the parts that are clients of the broker: the HTTP port, the text port, push delivery, scheduled
/// messages, change capture and the monitor.
async fn run_internal_clients(
    callers: Callers,
    broker: Broker,
    push: PushConfig,
    scratch: Scratch,
    advertised: Advertised,
    monitor: Arc<Monitor>,
    stop: CancellationToken,
) {
    let partitions = broker.watch_schedule();
    client_clock::follow(&broker);
    let (for_interfaces, for_workers) = tokio::join!(
        callers::connect(broker.interface_routes(), &stop),
        callers::connect(broker.local_routes(), &stop),
    );
    if let Some((for_interfaces, client)) = for_interfaces.zip(for_workers) {
        for client in [&for_interfaces, &client] {
            flotilla_client::internal::follow_partition_counts(client, broker.partition_counts());
        }
        callers.open(for_interfaces);
        // Workers decide what to deliver and to delete by what they read.
        let client = client.with_confirmed_reads();
        let schedule = ScheduleConfig {
            node: push.node,
            clock: Arc::clone(&push.clock),
            partitions,
        };
        let capture = CaptureConfig {
            node: push.node,
            outbound: push.outbound.clone(),
            clock: Arc::clone(&push.clock),
            secrets_directory: push.secrets_directory.clone(),
            secret_keys: push.secret_keys.clone(),
            scratch,
        };
        let checker = takeover::checker(advertised, client.clone(), push.clone(), capture.clone());
        broker.check_takeover_with(checker);
        let workers = |stop: CancellationToken| {
            let client = &client;
            let capture = &capture;
            let push = &push;
            let schedule = &schedule;
            async move {
                let cdc = || flotilla_cdc::run(client.clone(), capture.clone(), stop.clone());
                let push = || flotilla_push::run(client.clone(), push.clone(), stop.clone());
                let scheduler =
                    || flotilla_scheduler::run(client.clone(), schedule.clone(), stop.clone());
                tokio::join!(
                    restart_after_panics("change capture", &stop, cdc),
                    restart_after_panics("push delivery", &stop, push),
                    restart_after_panics("scheduler", &stop, scheduler),
                );
            }
        };
        let monitoring = || {
            let monitor = Arc::clone(&monitor);
            let client = client.clone();
            let node = Monitored(broker.clone());
            let stop = stop.clone();
            async move { monitor.run(client, node, stop).await }
        };
        tokio::join!(
            restart_after_panics("monitor", &stop, monitoring),
            broker.run_workers(workers, &stop),
        );
    }
}

/// Logs a warning if other machines can connect without authentication or TLS.
fn warn_of_open_ports(config: &ServerConfig) {
    if config.auth.is_none() && !config.listen.is_loopback() {
        tracing::warn!(
            "auth.enabled is off: every client that can connect to this node has full access"
        );
    }
    if config.auth.is_some() && !config.tls.is_on() && !config.listen.is_loopback() {
        tracing::warn!(
            "tls.certificate_file is off: tokens are sent unencrypted, and the peer port trusts every \
             connection"
        );
    }
}

async fn announce_ready(broker: Broker, audience: Audience) {
    // The node has joined, and knows whether its replicas are behind.
    let mut lagging = broker.lagging_replicas();
    if lagging.wait_for(Option::is_some).await.is_ok() {
        audience.announce_ready();
    }
}
