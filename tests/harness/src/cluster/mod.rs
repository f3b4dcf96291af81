//! A cluster of real processes on loopback. Nodes can be started, killed, stopped and restarted.
//!
//! Each node has its own directory with its configuration, data and log. When the cluster is dropped, the processes
//! are killed and the directories are deleted. A panic in the log of a node then fails the test. If the test fails, the
//! last lines of the logs are printed, and the directories are kept.

mod certificates;
mod command;
pub mod launcher;
mod node;
mod ports;

use std::thread;
use std::time::Duration;

use flotilla_client::{
    Client, ClientConfig, ClientTls, ClusterDescription, NodeId, PartitionDescription,
};
use tempfile::TempDir;

pub use certificates::Certificates;
pub use command::{CommandOutcome, flotilla};
pub use launcher::flotilla_binary;
use launcher::{NodeOrigin, log};
pub use node::Node;
pub use ports::{next_port, next_ports};

use crate::condition::until;

/// Timeout for nodes to become ready, and for partitions to get leaders.
const READY_TIMEOUT: Duration = Duration::from_secs(30);

pub struct Cluster {
    nodes: Vec<Node>,
    /// Number of initial nodes. The nodes after them joined later.
    founders: usize,
    directory: Option<TempDir>,
    /// TLS settings of clients, if connections are encrypted.
    tls: Option<ClientTls>,
}

/// Size and settings of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterOptions {
    pub node_count: u64,
    /// Settings of every node: a key such as `storage.disk_reserve_bytes`, and its value as TOML.
    pub settings: Vec<(&'static str, String)>,
}

impl Cluster {
    /// Starts nodes 1 to `node_count` with default settings, and waits until they are ready.
    pub async fn start(node_count: u64) -> Self {
        Self::start_with(ClusterOptions {
            node_count,
            settings: Vec::new(),
        })
        .await
    }

    pub async fn start_with(options: ClusterOptions) -> Self {
        Self::start_in(options, &[]).await
    }

    /// Like [`start_with`](Self::start_with), with additional environment variables for every process.
    pub async fn start_in(options: ClusterOptions, environment: &[(&'static str, &str)]) -> Self {
        let mut prepare = |node: &mut Node| node.set_environment(environment);
        Self::start_at(new_directory(), None, options, &mut prepare).await
    }

    /// Like [`start_with`](Self::start_with), but calls `prepare` for each node before its start.
    pub async fn start_prepared(
        options: ClusterOptions,
        mut prepare: impl FnMut(&mut Node),
    ) -> Self {
        Self::start_at(new_directory(), None, options, &mut prepare).await
    }

    /// Like [`start_with`](Self::start_with), with encrypted connections and a certificate for each of the given
    /// clients.
    pub async fn start_encrypted(options: ClusterOptions, clients: &[&str]) -> Self {
        let directory = new_directory();
        let certificates = Certificates::make(directory.path(), options.node_count, clients).await;
        Self::start_at(directory, Some(certificates), options, &mut |_| ()).await
    }

    async fn start_at(
        directory: TempDir,
        certificates: Option<Certificates>,
        options: ClusterOptions,
        prepare: &mut dyn FnMut(&mut Node),
    ) -> Self {
        let mut nodes: Vec<_> = (1..=options.node_count)
            .map(|id| Node::new(NodeId::new(id), directory.path()))
            .map(|node| node.encrypted(certificates.clone()))
            .collect();
        let origin = NodeOrigin::Founders(nodes.iter().map(Node::as_founder).collect());
        for node in &mut nodes {
            node.configure(&origin, &options.settings);
            prepare(node);
            node.start();
        }
        let cluster = Self {
            founders: nodes.len(),
            nodes,
            directory: Some(directory),
            tls: certificates.map(|certificates| certificates.client(None)),
        };
        cluster.wait_ready().await;
        cluster
    }

    /// Starts a new node that joins the cluster through the running nodes, and waits until it is ready. Its ID was not
    /// used before.
    ///
    /// # Panics
    ///
    /// If no node is running.
    pub async fn start_joining(&mut self, settings: &[(&'static str, String)]) -> NodeId {
        let directory = self.directory.as_ref().expect("the cluster is there");
        let id = NodeId::new(self.nodes.len() as u64 + 1);
        let running = self.nodes.iter().filter(|node| node.is_running());
        let peers: Vec<_> = running.map(Node::peer).collect();
        assert!(!peers.is_empty(), "there is nobody to ask");
        let certificates = self.nodes.first().and_then(Node::certificates).cloned();
        let mut node = Node::new(id, directory.path()).encrypted(certificates);
        node.configure(&NodeOrigin::Join(peers), settings);
        node.start();
        node.wait_ready(READY_TIMEOUT).await;
        self.nodes.push(node);
        id
    }

    /// Adds initial nodes without starting them. The configuration of every node then lists all of them, as for a
    /// cluster that does not exist yet.
    ///
    /// # Panics
    ///
    /// If other nodes have joined the cluster.
    pub fn add_founders(&mut self, count: u64) {
        let directory = self.directory.as_ref().expect("the cluster is there");
        assert_eq!(self.founders, self.nodes.len(), "nodes have joined");
        for _ in 0..count {
            let id = NodeId::new(self.nodes.len() as u64 + 1);
            self.nodes.push(Node::new(id, directory.path()));
        }
        self.founders = self.nodes.len();
        self.configure(&[]);
    }

    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// # Panics
    ///
    /// If there is no such node.
    pub fn node(&self, id: NodeId) -> &Node {
        &self.nodes[self.index_of(id)]
    }

    pub fn node_mut(&mut self, id: NodeId) -> &mut Node {
        let index = self.index_of(id);
        &mut self.nodes[index]
    }

    /// Kills all processes at the same time, like a power failure of the whole site.
    pub fn kill_all(&mut self) {
        for node in &mut self.nodes {
            node.begin_kill();
        }
        for node in &mut self.nodes {
            node.kill();
        }
    }

    /// Starts every stopped node, and waits until all nodes are ready.
    pub async fn start_all(&mut self) {
        for node in &mut self.nodes {
            if !node.is_running() {
                node.start();
            }
        }
        self.wait_ready().await;
    }

    /// Replaces the settings of all nodes. They apply from the next start.
    pub fn configure(&mut self, settings: &[(&'static str, String)]) {
        let (founders, joined) = self.nodes.split_at(self.founders);
        let origin = NodeOrigin::Founders(founders.iter().map(Node::as_founder).collect());
        for node in founders {
            node.configure(&origin, settings);
        }
        let origin = NodeOrigin::Join(founders.iter().map(Node::peer).collect());
        for node in joined {
            node.configure(&origin, settings);
        }
    }

    /// Waits until every running node reports that it is ready.
    pub async fn wait_ready(&self) {
        for node in self.nodes.iter().filter(|node| node.is_running()) {
            node.wait_ready(READY_TIMEOUT).await;
        }
    }

    /// The client addresses of all nodes.
    pub fn bootstrap(&self) -> Vec<String> {
        self.nodes.iter().map(Node::client_address).collect()
    }

    /// The same addresses as a command-line argument.
    pub fn bootstrap_argument(&self) -> String {
        format!("--bootstrap={}", self.bootstrap().join(","))
    }

    pub async fn client(&self) -> Client {
        Client::connect(self.client_config())
            .await
            .expect("a client connects")
    }

    /// A client for changes of metadata that cannot be retried, after a node has ended. It has no connection to the
    /// ended process, and a running node leads the metadata.
    pub async fn client_after_failover(&self) -> Client {
        let client = self.client().await;
        until("the metadata has a leader", READY_TIMEOUT, async || {
            let cluster = client.admin().describe_cluster().await.ok()?;
            let leader = cluster.metadata_leader?;
            self.node(leader.node).is_running().then_some(())
        })
        .await;
        client
    }

    /// The configuration for clients of this cluster.
    pub fn client_config(&self) -> ClientConfig {
        ClientConfig {
            tls: self.tls.clone(),
            ..ClientConfig::new(self.bootstrap())
        }
    }

    /// TLS settings for clients without a certificate, if connections are encrypted.
    pub fn tls(&self) -> Option<&ClientTls> {
        self.tls.as_ref()
    }

    /// The certificates of this cluster.
    ///
    /// # Panics
    ///
    /// If its connections are not encrypted.
    pub fn certificates(&self) -> &Certificates {
        let certificates = self.nodes.first().and_then(Node::certificates);
        certificates.expect("the cluster has certificates")
    }

    /// Waits until the leader of every partition is a running node, and returns the description of the cluster.
    pub async fn wait_for_leaders(&self, client: &Client) -> ClusterDescription {
        let is_led = |partition: &PartitionDescription| {
            partition
                .leader
                .is_some_and(|leader| self.node(leader.node).is_running())
        };
        until("every partition has a leader", READY_TIMEOUT, async || {
            let cluster = client.admin().describe_cluster().await.ok()?;
            cluster.partitions.iter().all(is_led).then_some(cluster)
        })
        .await
    }

    fn index_of(&self, id: NodeId) -> usize {
        let index = self.nodes.iter().position(|node| node.id() == id);
        index.unwrap_or_else(|| panic!("the cluster has no node {id}"))
    }
}

fn new_directory() -> TempDir {
    TempDir::with_prefix("flotilla-").expect("a directory for the cluster")
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            node.kill();
        }
        let logs: String = self.nodes.iter().map(Node::log).collect();
        if thread::panicking() || !log::panics(&logs).is_empty() {
            for node in &self.nodes {
                eprintln!(
                    "--- the end of the log of node {}\n{}",
                    node.id(),
                    node.log_tail(40)
                );
            }
            if let Some(directory) = self.directory.take() {
                eprintln!(
                    "--- the cluster's files are in {}",
                    directory.keep().display()
                );
            }
        }
        log::assert_no_panic("a node", &logs);
    }
}
