//! The environment of a measurement: a cluster with its own disks, producers, and the history of all client
//! operations.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail};
use flotilla_chaos_cluster::{Clocks, Cluster, ClusterOptions, Disk, DiskKind, NodeId};
use flotilla_checker::history::{Action, Assign, AssignedBy, ClientKind, Fetch, Fetched, Nanos};
use flotilla_checker::{Contract, Demand, History};
use flotilla_client::{Admin, Client, ClientConfig, PartitionIndex, PartitionLeader};
use flotilla_harness::http::{HttpRequest, ask_once};
use flotilla_proxy::{Condition, Plan};
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::FigureOptions;
use crate::final_phase::{self, read_whole};
use crate::recorder::{ProcessLog, Recorder};
use crate::run::RunVerdict;
use crate::workload::{
    self, ContextOptions, LoadedTopic, Stream, StreamGauge, Workload, WorkloadContext,
};

/// Timeout for the start of a node.
pub(super) const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for a cluster without faults to become complete.
pub(super) const WHOLE_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout after the last fault. By then every partition must accept and return records.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for the final reads of all replicas.
const FINAL_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout for reading one partition of the stream.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for clients to finish their operations.
const STOP_TIMEOUT: Duration = Duration::from_secs(100);
/// Size of a disk image in bytes. The image is sparse: only written data uses space.
const DISK_BYTES: u64 = 4 << 30;
/// Maximum lag, in log entries, at which a replica counts as complete. These entries are in transit.
const LAG_MAX: u64 = 500;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Number of nodes. Each one has a replica of every partition.
const NODES: usize = 3;
/// Logs when connections between nodes open and close. Without this, it is not possible to find out afterwards which
/// node did not respond.
const LOG_LEVEL: (&str, &str) = ("log.level", "\"info,flotilla_raft=debug\"");

/// The parameters of a [`FigureCluster`].
pub(super) struct FigureClusterOptions<'a> {
    pub(super) figure: &'a FigureOptions,
    pub(super) stream: Stream,
    /// Workloads in addition to the stream.
    pub(super) workloads: &'a [Workload],
    /// Target rate of these workloads together, in records per second.
    pub(super) rate: u32,
    /// Settings of the nodes by key, with values in TOML.
    pub(super) settings: &'a [(&'a str, &'a str)],
}

pub(super) struct FigureCluster {
    pub(super) cluster: Cluster,
    pub(super) context: WorkloadContext,
    pub(super) gauge: StreamGauge,
    /// The client of the operator, with longer timeouts.
    client: Client,
    stream: Stream,
    recorder: Recorder,
    log: ProcessLog,
    processes: JoinSet<()>,
    stop: CancellationToken,
    /// Failures that are not visible in the history.
    breakdowns: Vec<String>,
    directory: TempDir,
}

/// The results after the final reads and the checks.
pub(super) struct Conclusion {
    pub(super) history: History,
    pub(super) judgement: RunVerdict,
    pub(super) breakdowns: Vec<String>,
}

impl FigureCluster {
    /// Starts the cluster, and then the load.
    pub(super) async fn start(options: &FigureClusterOptions<'_>) -> anyhow::Result<Self> {
        Disk::can_mount().context("a figure needs disks of its own for the nodes")?;
        let directory = tempfile::Builder::new()
            .prefix("flotilla-figure-")
            .tempdir()?;
        let settings = options.settings.iter().chain(&[LOG_LEVEL]);
        let mut cluster = Cluster::start(ClusterOptions {
            nodes: NODES as u64,
            zones: None,
            binary: options.figure.binary.clone(),
            directory: directory.path().join("cluster"),
            disks: DiskKind::Image { bytes: DISK_BYTES },
            settings: settings
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect(),
            seed: options.figure.seed,
            clocks: Clocks::Shared,
        })
        .await?;
        cluster.wait_all_ready(READY_TIMEOUT).await?;
        let (recorder, stop) = (Recorder::new(), CancellationToken::new());
        let client_addresses = texts(cluster.client_addresses());
        let context = WorkloadContext::new(ContextOptions {
            recorder: recorder.clone(),
            client_addresses: client_addresses.clone(),
            http_addresses: texts(cluster.http_addresses()),
            seed: options.figure.seed,
            rate: options.rate,
            stop: stop.clone(),
        });
        let mut processes = JoinSet::new();
        let gauge = options.stream.start(&context, &mut processes).await?;
        workload::start(options.workloads, &context, &mut processes).await?;
        Ok(Self {
            client: operator(client_addresses)?,
            log: recorder.process(ClientKind::Harness),
            stream: options.stream,
            cluster,
            context,
            gauge,
            recorder,
            processes,
            stop,
            breakdowns: Vec::new(),
            directory,
        })
    }

    pub(super) fn now(&self) -> Nanos {
        self.log.now()
    }

    pub(super) fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub(super) fn admin(&self) -> Admin {
        self.client.admin()
    }

    /// The topic of the stream.
    pub(super) fn topic(&self) -> LoadedTopic {
        let mut topics = self
            .context
            .topics()
            .into_iter()
            .filter(|topic| topic.name.as_str() == self.stream.topic);
        topics.next().expect("the stream has its topic")
    }

    /// Kills a node while its machine keeps running: connections to the ports of the node are reset.
    pub(super) fn kill(&mut self, id: NodeId) -> anyhow::Result<()> {
        self.cluster.kill(id)?;
        let to = id.name();
        let network = self.cluster.network();
        for route in network.routes() {
            if route.to() == to {
                network.set_plan(route.from(), &to, Plan::both(Condition::Reset))?;
            }
        }
        Ok(())
    }

    /// Kills a node together with its machine. Other nodes receive no more packets, not even the end of a connection.
    pub(super) fn kill_with_machine(&mut self, id: NodeId) -> anyhow::Result<()> {
        self.cluster.network().isolate(&id.name())?;
        self.cluster.kill(id)?;
        Ok(())
    }

    /// Starts a node that was killed. When it accepts connections, all links are restored.
    pub(super) async fn start_again(&mut self, id: NodeId) -> anyhow::Result<()> {
        self.cluster.start_node(id)?;
        let peer = self.cluster.node(id)?.ports().peer;
        let end = Instant::now() + READY_TIMEOUT;
        while TcpStream::connect(peer).await.is_err() && Instant::now() < end {
            sleep(POLL_INTERVAL).await;
        }
        self.cluster.network().heal();
        Ok(())
    }

    /// Records a fault in the history.
    pub(super) fn note_fault(&self, name: &str) {
        let name = name.to_owned();
        self.log.event(Action::Fault { name });
    }

    pub(super) fn note_breakdown(&mut self, what: String) {
        self.breakdowns.push(what);
    }

    /// Updates the addresses for the operator and for new clients to those of the current nodes.
    pub(super) fn refresh_addresses(&mut self) -> anyhow::Result<()> {
        let client_addresses = texts(self.cluster.client_addresses());
        self.client = operator(client_addresses.clone())?;
        self.context
            .set_addresses(client_addresses, texts(self.cluster.http_addresses()));
        Ok(())
    }

    /// The leader of each partition of the stream.
    pub(super) async fn leaders(&self) -> anyhow::Result<Vec<(PartitionIndex, PartitionLeader)>> {
        let described = self.admin().describe_cluster().await?;
        let of_stream = described
            .partitions
            .into_iter()
            .filter(|partition| partition.topic.as_str() == self.stream.topic);
        let leaders = of_stream.map(|partition| {
            let leader = partition.leader;
            let leader = leader.with_context(|| format!("nobody leads {}", partition.index))?;
            Ok((partition.index, leader))
        });
        leaders.collect()
    }

    /// Waits until each of these partitions has acknowledged a record that was sent after `moment`.
    pub(super) async fn wait_acknowledged(
        &self,
        partitions: &[PartitionIndex],
        moment: Nanos,
        timeout: Duration,
    ) -> anyhow::Result<()> {
        let end = Instant::now() + timeout;
        for partition in partitions {
            while !self.gauge.is_acknowledged_since(*partition, moment) {
                if Instant::now() > end {
                    bail!("partition {partition} acknowledges nothing for {timeout:?}");
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Waits for this time while the load continues.
    pub(super) async fn load_for(&self, time: Duration) {
        sleep(time).await;
    }

    /// Waits until all nodes are running and all replicas are complete.
    pub(super) async fn wait_whole(&self, timeout: Duration) -> anyhow::Result<()> {
        let end = Instant::now() + timeout;
        loop {
            let lacks = match self.describe_incomplete().await {
                Ok(None) => return Ok(()),
                Ok(Some(lacks)) => lacks,
                Err(error) => format!("{error:#}"),
            };
            if Instant::now() > end {
                bail!("the cluster is not whole after {timeout:?}: {lacks}");
            }
            sleep(5 * POLL_INTERVAL).await;
        }
    }

    /// Describes why the cluster is not complete. `None` if it is.
    pub(super) async fn describe_incomplete(&self) -> anyhow::Result<Option<String>> {
        let cluster = self.admin().describe_cluster().await?;
        if let Some(node) = cluster.nodes.iter().find(|node| !node.alive) {
            return Ok(Some(format!("node {} is down", node.id)));
        }
        if !cluster.is_settled() {
            return Ok(Some("something moves, or has no leader".to_owned()));
        }
        for partition in &cluster.partitions {
            let name = format!("{}/{}", partition.topic, partition.index);
            let Some(leader) = partition.leader else {
                return Ok(Some(format!("nobody leads {name}")));
            };
            let is_whole = |replica: &flotilla_client::ReplicaDescription| {
                replica.is_voter == Some(true)
                    && (replica.node == leader.node
                        || replica.lag_entries.is_some_and(|lag| lag <= LAG_MAX))
            };
            if let Some(replica) = partition.replicas.iter().find(|one| !is_whole(one)) {
                return Ok(Some(format!(
                    "{name} on node {}: {replica:?}",
                    replica.node
                )));
            }
        }
        for id in self.cluster.ids() {
            let health = self.health(id).await?;
            if !health.contains("no replica is damaged") {
                return Ok(Some(format!("{}: {health}", id.name())));
            }
        }
        Ok(None)
    }

    /// Reads every partition of the stream from one node, each with its own process in the history. Returns the number
    /// of partitions that were read completely.
    pub(super) async fn read_replicas(&self, node: NodeId) -> usize {
        let topic = self.topic();
        let mut served = 0;
        for index in topic.indexes() {
            let log = self.recorder.process(ClientKind::Native);
            let partition = topic.partition(index);
            log.begin(Assign {
                partitions: [partition.clone()].into(),
            })
            .ok(());
            let fetching = log.begin(Fetch {
                assigned_by: AssignedBy::Assign,
            });
            let replica = flotilla_client::NodeId::new(node.get());
            let reading = read_whole(&self.client, &topic.name, index, Some(replica));
            match timeout(READ_TIMEOUT, reading).await {
                Ok(Ok(stored)) => {
                    served += 1;
                    fetching.ok(Fetched {
                        records: [(partition, stored.records)].into(),
                        ..Fetched::default()
                    });
                }
                Ok(Err(error)) => fetching.error(&error),
                Err(_) => fetching.unknown("it was not read in time"),
            }
        }
        served
    }

    /// The health report of a node.
    pub(super) async fn health(&self, id: NodeId) -> anyhow::Result<String> {
        let address = self.cluster.node(id)?.ports().http.to_string();
        let request = HttpRequest::get("/health");
        let response = ask_once(&address, None, request, Duration::from_secs(2)).await;
        Ok(response
            .map_err(|error| anyhow::anyhow!("{error:?}"))?
            .text())
    }

    /// Restores the links, stops the load, reads everything from each replica and checks the history. `faults` are the
    /// names of the events that must have occurred.
    pub(super) async fn conclude(mut self, faults: &[&str]) -> anyhow::Result<Conclusion> {
        self.cluster.network().heal();
        self.log.event(Action::Healed);
        if let Err(error) = self.cluster.wait_all_ready(READY_TIMEOUT).await {
            self.note_breakdown(format!("the cluster did not come back: {error}"));
        }
        self.stop.cancel();
        let processes = &mut self.processes;
        let ended = async { while processes.join_next().await.is_some() {} };
        if timeout(STOP_TIMEOUT, ended).await.is_err() {
            self.note_breakdown("clients still waited for an answer at the end".to_owned());
            self.processes.shutdown().await;
        }
        final_phase::run(&self.context, &self.recorder, FINAL_TIMEOUT).await?;
        self.breakdowns.extend(self.cluster.panics());
        let history = self.recorder.history();
        let faults = faults.iter().map(|name| Demand::Fault((*name).to_owned()));
        let within = Nanos::new(RECOVERY_TIMEOUT.as_nanos() as u64);
        let contract = Contract::new(faults.chain([
            Demand::AcknowledgedRecord,
            Demand::FinalReads { replicas: NODES },
            Demand::RecoveryWithin(within),
        ]));
        let judgement = RunVerdict::of(&history, &contract, &self.breakdowns);
        Ok(Conclusion {
            history,
            judgement,
            breakdowns: self.breakdowns,
        })
    }

    /// Saves the logs of all nodes, including those that were replaced.
    pub(super) fn keep_logs(&self, out: &Path) -> anyhow::Result<()> {
        fs::create_dir_all(out)?;
        for (id, log) in self.cluster.log_files() {
            fs::copy(log, out.join(format!("node-{id}.log")))?;
        }
        Ok(())
    }

    /// The partitions of the stream.
    pub(super) fn partitions(&self) -> Vec<PartitionIndex> {
        self.topic().indexes().collect()
    }
}

impl Conclusion {
    /// Saves the history and the findings.
    pub(super) fn keep(&self, out: &Path) -> anyhow::Result<()> {
        fs::create_dir_all(out)?;
        let file = fs::File::create(out.join("history.jsonl"))?;
        let file = std::io::BufWriter::new(file);
        self.history.write_json_lines(file)?;
        let mut text = self.judgement.report.to_string();
        for breakdown in &self.breakdowns {
            text.push_str(breakdown);
            text.push('\n');
        }
        fs::write(out.join("judgement.txt"), text)?;
        Ok(())
    }
}

fn texts(addresses: Vec<SocketAddr>) -> Vec<String> {
    addresses.iter().map(ToString::to_string).collect()
}

fn operator(addresses: Vec<String>) -> anyhow::Result<Client> {
    let config = ClientConfig {
        deadline: Duration::from_secs(10),
        attempt_timeout: Duration::from_secs(2),
        ..ClientConfig::new(addresses)
    };
    Ok(Client::unconnected(config)?)
}

/// Converts the node id of the client library into that of the cluster.
pub(super) fn node_of(leader: PartitionLeader) -> anyhow::Result<NodeId> {
    NodeId::new(leader.node.get()).context("there is no such node")
}
