//! The parameters of every process in a run.

use std::collections::HashSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flotilla_checker::history::{Action, ClientKind, RecordKey, RecordValue, TopicPartition};
use flotilla_client::{Client, ClientConfig, NewTopic, PartitionIndex, Routing, TopicName};
use flotilla_postgres::Source;
use parking_lot::Mutex;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::compacted;
use crate::recorder::{ProcessLog, Recorder};

/// The addresses of the cluster, the log of the run and the target rate.
#[derive(Clone)]
pub struct WorkloadContext {
    options: ContextOptions,
    topics: Arc<Mutex<Vec<LoadedTopic>>>,
    /// The current addresses of the nodes.
    addresses: Arc<Mutex<Addresses>>,
    /// Servers that the nodes call. They end with the last clone of this context.
    servers: Arc<Mutex<JoinSet<()>>>,
    /// The database whose changes are captured.
    database: Arc<OnceLock<Source>>,
    /// The messages that instances of a service have handled.
    pub(super) handled: Arc<Mutex<HashSet<RecordValue>>>,
}

#[derive(Debug, Default)]
struct Addresses {
    client: Vec<String>,
    http: Vec<String>,
}

#[derive(Clone, Debug)]
pub struct ContextOptions {
    pub recorder: Recorder,
    /// The initial addresses of the nodes, until [`set_addresses`](WorkloadContext::set_addresses) replaces them.
    pub client_addresses: Vec<String>,
    pub http_addresses: Vec<String>,
    pub seed: u64,
    /// Target rate in records per second.
    pub rate: u32,
    pub stop: CancellationToken,
}

/// The setting of a compacted topic.
pub(super) const COMPACT: (&str, &str) = ("cleanup_policy", "compact");

const USUAL_DEADLINE: Duration = Duration::from_millis(2_500);

/// How long a client waits for a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestTimeouts {
    /// Long enough for a new leader to respond.
    Usual,
    /// Too short to learn the outcome of a request to a leader that is paused.
    Little,
}

/// A topic that records are sent to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadedTopic {
    pub name: TopicName,
    pub partitions: u32,
    /// Whether only the newest record of each key is kept.
    pub is_compacted: bool,
}

impl WorkloadContext {
    pub fn new(options: ContextOptions) -> Self {
        let addresses = Addresses {
            client: options.client_addresses.clone(),
            http: options.http_addresses.clone(),
        };
        Self {
            options,
            topics: Arc::default(),
            addresses: Arc::new(Mutex::new(addresses)),
            servers: Arc::default(),
            database: Arc::default(),
            handled: Arc::default(),
        }
    }

    /// Sets the addresses for new clients.
    pub fn set_addresses(&self, client: Vec<String>, http: Vec<String>) {
        *self.addresses.lock() = Addresses { client, http };
    }

    pub(super) fn with_rate(&self, rate: u32) -> Self {
        let mut context = self.clone();
        context.options.rate = rate;
        context
    }

    /// Runs a server that must continue after the end of the workloads. It must not contain a clone of this context.
    pub(super) fn spawn_server(&self, server: impl Future<Output = ()> + Send + 'static) {
        self.servers.lock().spawn(server);
    }

    pub(super) fn set_database(&self, source: Source) {
        // A run has one database.
        let _ = self.database.set(source);
    }

    pub(crate) fn database(&self) -> Option<Source> {
        self.database.get().cloned()
    }

    pub(super) const fn seed(&self) -> u64 {
        self.options.seed
    }

    pub(super) const fn rate(&self) -> u32 {
        self.options.rate
    }

    pub(super) const fn stop(&self) -> &CancellationToken {
        &self.options.stop
    }

    pub(super) fn client_addresses(&self) -> Vec<String> {
        self.addresses.lock().client.clone()
    }

    pub(super) fn http_addresses(&self) -> Vec<String> {
        self.addresses.lock().http.clone()
    }

    /// A new client. Its timeouts are so short that its results show outages. Like all clients of a run, it refuses the copy
    /// of a node without a majority, because the checks take each read as a claim about the whole cluster.
    pub fn client(&self) -> anyhow::Result<Client> {
        self.client_with(RequestTimeouts::Usual)
    }

    /// A client with the default timeouts, to prepare a workload while others already load the cluster.
    pub(super) fn setup_client(&self) -> anyhow::Result<Client> {
        let config = ClientConfig::new(self.client_addresses());
        Ok(Client::unconnected(config)?.with_confirmed_reads())
    }

    pub(super) fn client_with(&self, timeouts: RequestTimeouts) -> anyhow::Result<Client> {
        let deadline = match timeouts {
            RequestTimeouts::Usual => USUAL_DEADLINE,
            RequestTimeouts::Little => Duration::from_millis(400),
        };
        let config = ClientConfig {
            deadline,
            ..config(self.client_addresses())
        };
        Ok(Client::unconnected(config)?.with_confirmed_reads())
    }

    /// A new client that sends all requests to the node at this address.
    pub(super) fn client_of(&self, address: &str) -> anyhow::Result<Client> {
        let config = ClientConfig {
            routing: Routing::ThroughBootstrap,
            ..config(vec![address.to_owned()])
        };
        Ok(Client::unconnected(config)?.with_confirmed_reads())
    }

    pub(super) fn process(&self, client: ClientKind) -> ProcessLog {
        self.options.recorder.process(client)
    }

    /// The random number generator of one process.
    pub(super) fn rng(&self, process: &ProcessLog) -> StdRng {
        let number = u64::from(process.number().get());
        StdRng::seed_from_u64(self.options.seed.wrapping_mul(1_000_003) ^ number)
    }

    /// All topics that have been created so far.
    pub fn topics(&self) -> Vec<LoadedTopic> {
        self.topics.lock().clone()
    }

    pub(super) fn topic(&self, name: &str) -> anyhow::Result<LoadedTopic> {
        let topics = self.topics.lock();
        let found = topics.iter().find(|topic| topic.name.as_str() == name);
        found
            .cloned()
            .ok_or_else(|| anyhow::anyhow!("there is no topic {name}"))
    }

    /// Adds a topic that the nodes have created.
    pub(super) fn add_topic(&self, topic: LoadedTopic) {
        self.topics.lock().push(topic);
    }

    pub(super) async fn create_topic(
        &self,
        name: &str,
        partitions: u32,
        config: &[(&str, &str)],
    ) -> anyhow::Result<()> {
        let name = TopicName::parse(name)?;
        let topic = NewTopic::new(name.clone()).partitions(partitions);
        let topic = config
            .iter()
            .fold(topic, |topic, (key, value)| topic.config(*key, *value));
        self.setup_client()?.admin().create_topic(topic).await?;
        let topic = LoadedTopic {
            name,
            partitions,
            is_compacted: config.contains(&COMPACT),
        };
        if topic.is_compacted {
            let log = self.process(ClientKind::Harness);
            for index in topic.indexes() {
                log.event(Action::Compacted {
                    partition: topic.partition(index),
                    // A run is shorter than `delete_retention_ms`.
                    drops_deletions: false,
                });
            }
        }
        self.add_topic(topic);
        Ok(())
    }
}

impl LoadedTopic {
    /// The key of the record with this value. Only records of compacted topics have keys.
    pub(super) fn key_of(&self, value: RecordValue) -> Option<RecordKey> {
        self.is_compacted.then(|| compacted::key_of(value))
    }

    pub fn partition(&self, index: PartitionIndex) -> TopicPartition {
        TopicPartition::new(self.name.as_str(), index.get())
    }

    pub fn indexes(&self) -> impl Iterator<Item = PartitionIndex> + use<> {
        (0..self.partitions).map(PartitionIndex::new)
    }
}

fn config(addresses: Vec<String>) -> ClientConfig {
    ClientConfig {
        deadline: USUAL_DEADLINE,
        attempt_timeout: Duration::from_millis(700),
        connect_timeout: Duration::from_secs(1),
        // All nodes that a client knows can be replaced within a minute.
        metadata_age_max: Duration::from_secs(2),
        ..ClientConfig::new(addresses)
    }
}
