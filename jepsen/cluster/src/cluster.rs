//! All nodes, and the network between them.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use flotilla_harness::cluster::launcher::{NodeOrigin, ProcessError};
use flotilla_proxy::{Network, OpenError, SplitError};
use tokio::time::Instant;

use crate::clock::Clocks;
use crate::damage::{DamageError, FileDamage, Written};
use crate::disk::{Disk, DiskError, Speed};
use crate::links::Links;
use crate::node::{Node, NodeError, NodeId};

/// Speed of a disk while a write on it is to be torn. It is so low that the node can be paused during a write.
const TEARING: Speed = Speed::WritesPerSecond(NonZeroU64::new(2).expect("two is not nought"));

/// A cluster on the loopback interface. It must be used within a Tokio runtime. Dropping it kills its processes and
/// unmounts its disks. The files are kept.
pub struct Cluster {
    options: ClusterOptions,
    /// Number of nodes at the start of the cluster.
    founder_count: usize,
    links: Vec<Links>,
    nodes: Vec<Node>,
    /// Nodes that were removed permanently. Their IDs are not reused.
    retired: BTreeSet<NodeId>,
    network: Network,
}

/// Options for a new cluster.
#[derive(Clone, Debug)]
pub struct ClusterOptions {
    /// Number of nodes at the start.
    pub nodes: u64,
    /// Number of zones, to which the nodes are assigned in turn. `None`: the nodes have no zones.
    pub zones: Option<NonZeroU64>,
    /// The `flotilla` binary.
    pub binary: PathBuf,
    /// Directory for all files of the cluster. It is created if it does not exist, and must be empty otherwise.
    pub directory: PathBuf,
    pub disks: DiskKind,
    /// Additional settings of every node: a key, such as `storage.disk_reserve_bytes`, and its value as TOML.
    pub settings: Vec<(String, String)>,
    /// Seed for the random decisions of the network.
    pub seed: u64,
    pub clocks: Clocks,
}

/// Type of the disks of the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskKind {
    /// Plain directories, without support for disk faults.
    Directory,
    /// A separate file system of this size for each node.
    Image { bytes: u64 },
}

/// Addresses of a node, through the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeAddresses {
    pub client: SocketAddr,
    pub http: SocketAddr,
    pub text: SocketAddr,
}

/// Errors of operations on a cluster.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    #[error("there is no node {0}")]
    NoSuchNode(NodeId),
    #[error("a cluster has 1 to 254 nodes, not {0}")]
    NodeCount(u64),
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error(transparent)]
    Process(#[from] ProcessError),
    #[error("the disk of node {node}")]
    Disk { node: NodeId, source: DiskError },
    #[error("the files of node {node}")]
    Damage { node: NodeId, source: DamageError },
    #[error("{}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Split(#[from] SplitError),
}

impl Cluster {
    /// Starts all nodes. Does not wait until they are ready.
    pub async fn start(options: ClusterOptions) -> Result<Self, ClusterError> {
        let ids = (1..=options.nodes).map(NodeId::new).collect();
        let ids: Option<Vec<_>> = ids;
        let ids = ids
            .filter(|ids| !ids.is_empty())
            .ok_or(ClusterError::NodeCount(options.nodes))?;
        let options = with_absolute_paths(options)?;
        let mut cluster = Self {
            network: Network::new(options.seed),
            options,
            founder_count: ids.len(),
            links: Vec::new(),
            nodes: Vec::new(),
            retired: BTreeSet::new(),
        };
        for id in ids {
            let zone = cluster
                .options
                .zones
                .map(|zones| (id.get() - 1) % zones + 1);
            cluster.build(id, zone).await?;
        }
        cluster.write_settings()?;
        for node in &mut cluster.nodes {
            node.start()?;
        }
        Ok(cluster)
    }

    /// Starts an additional node, which asks the others to let it join. Its ID was never used before.
    pub async fn add_node(&mut self) -> Result<NodeId, ClusterError> {
        self.add_node_in(None).await
    }

    /// As [`add_node`](Self::add_node), in the zone of this node, which may be retired.
    pub async fn add_node_beside(&mut self, id: NodeId) -> Result<NodeId, ClusterError> {
        self.add_node_in(self.node(id)?.zone()).await
    }

    async fn add_node_in(&mut self, zone: Option<u64>) -> Result<NodeId, ClusterError> {
        let next = self.nodes.len() as u64 + 1;
        let id = NodeId::new(next).ok_or(ClusterError::NodeCount(next))?;
        self.build(id, zone).await?;
        self.write_settings_of(id)?;
        self.start_node(id)?;
        Ok(id)
    }

    /// The network between the nodes, and between them and their clients. Its endpoints are `client`, `node 1`,
    /// `node 2` and so on. `stranger` stands for connections to a peer port that do not come from a node.
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// IDs of all nodes that are not retired.
    pub fn ids(&self) -> Vec<NodeId> {
        let ids = self.nodes.iter().map(Node::id);
        ids.filter(|id| !self.retired.contains(id)).collect()
    }

    /// All nodes in the zone of this one that are not retired. A node without a zone is alone in its zone.
    pub fn zone_of(&self, id: NodeId) -> Vec<NodeId> {
        let zone = |id| self.node(id).ok().and_then(Node::zone);
        let mut ids = self.ids();
        ids.retain(|other| *other == id || (zone(id).is_some() && zone(*other) == zone(id)));
        ids
    }

    /// Removes a node permanently, and deletes its disk.
    pub async fn retire(&mut self, id: NodeId) -> Result<(), ClusterError> {
        let node = self.node_mut(id)?;
        node.kill();
        node.lift_cpu_limit();
        self.retired.insert(id);
        let disk = self.node_mut(id)?.disk_mut();
        disk.discard().await.map_err(on_disk(id))
    }

    pub fn node(&self, id: NodeId) -> Result<&Node, ClusterError> {
        let mut nodes = self.nodes.iter();
        let node = nodes.find(|node| node.id() == id);
        node.ok_or(ClusterError::NoSuchNode(id))
    }

    pub fn node_mut(&mut self, id: NodeId) -> Result<&mut Node, ClusterError> {
        let mut nodes = self.nodes.iter_mut();
        let node = nodes.find(|node| node.id() == id);
        node.ok_or(ClusterError::NoSuchNode(id))
    }

    /// Addresses for clients, one for each node, through the proxy.
    pub fn client_addresses(&self) -> Vec<SocketAddr> {
        let advertised = self.present_links().map(Links::advertised);
        advertised.map(|advertised| advertised.client).collect()
    }

    /// HTTP addresses, like [`client_addresses`](Self::client_addresses).
    pub fn http_addresses(&self) -> Vec<SocketAddr> {
        self.present_links().map(Links::http).collect()
    }

    /// Addresses of one node, like [`client_addresses`](Self::client_addresses).
    pub fn addresses_of(&self, id: NodeId) -> Result<NodeAddresses, ClusterError> {
        let mut links = self.links.iter();
        let own = links
            .find(|links| links.node() == id)
            .ok_or(ClusterError::NoSuchNode(id))?;
        Ok(NodeAddresses {
            client: own.advertised().client,
            http: own.http(),
            text: own.text(),
        })
    }

    pub fn start_node(&mut self, id: NodeId) -> Result<(), ClusterError> {
        Ok(self.node_mut(id)?.start()?)
    }

    /// Kills the process. Data that it has written is not lost, because the operating system keeps running. Has no
    /// effect if the process does not run.
    pub fn kill(&mut self, id: NodeId) -> Result<(), ClusterError> {
        self.node_mut(id)?.kill();
        Ok(())
    }

    /// Pauses the process until it is resumed.
    pub fn pause(&mut self, id: NodeId) -> Result<(), ClusterError> {
        Ok(self.node_mut(id)?.pause()?)
    }

    pub fn resume(&mut self, id: NodeId) -> Result<(), ClusterError> {
        Ok(self.node_mut(id)?.resume()?)
    }

    /// Asks the node to stop, and waits until it has stopped.
    pub async fn stop(&mut self, id: NodeId) -> Result<ExitStatus, ClusterError> {
        Ok(self.node_mut(id)?.stop().await?)
    }

    /// Simulates a power failure of all these nodes at the same moment. Data that was not synced is lost. Afterwards,
    /// the nodes are down and their disks can be used again. This also repairs a disk that was shut down under a
    /// running node.
    ///
    /// First, all processes are paused, so that none of them reacts to the power failure, for example to the errors of
    /// its disk. Other processes see that their connections end. If they must not see this either, use half-open
    /// connections in the network.
    pub async fn power_cut(&mut self, ids: &[NodeId]) -> Result<(), ClusterError> {
        for id in ids {
            let node = self.node(*id)?;
            node.disk().check_power().map_err(on_disk(*id))?;
        }
        for id in ids {
            // A node that does not run needs no pause.
            let _ = self.node_mut(*id)?.pause();
        }
        for id in ids {
            self.node(*id)?.wait_for_standstill().await;
        }
        let mut outcome = Ok(());
        for id in ids {
            let shut_down = self.node(*id)?.disk().shut_down().await;
            outcome = outcome.and_then(|()| shut_down.map_err(on_disk(*id)));
        }
        for id in ids {
            self.node_mut(*id)?.begin_kill();
        }
        for id in ids {
            let node = self.node_mut(*id)?;
            node.kill();
            let revived = node.disk_mut().revive().await;
            outcome = outcome.and_then(|()| revived.map_err(on_disk(*id)));
        }
        outcome
    }

    /// Simulates a power failure while the node writes to its journal, so that only a part of this write is on the
    /// disk. The node is down afterwards. It may also be down after an error.
    pub async fn tear_write(&mut self, id: NodeId, seed: u64) -> Result<FileDamage, ClusterError> {
        let node = self.node_mut(id)?;
        node.disk().check_power().map_err(on_disk(id))?;
        let slowed = node.disk_mut().set_speed(Some(TEARING));
        slowed.map_err(on_disk(id))?;
        if let Err(error) = node.pause_while_writing().await {
            node.disk_mut().set_speed(None).map_err(on_disk(id))?;
            return Err(error.into());
        }
        let in_files = |source| ClusterError::Damage { node: id, source };
        let kept = node.disk().keep_instant().await;
        let written = Written::read(&node.data_directory());
        // The process can only end when its writes have completed, so the speed limit must be removed first.
        node.begin_kill();
        node.disk_mut().set_speed(None).map_err(on_disk(id))?;
        node.kill();
        kept.map_err(on_disk(id))?;
        let returned = node.disk_mut().return_to_instant().await;
        returned.map_err(on_disk(id))?;
        written
            .and_then(|written| written.tear(seed))
            .map_err(in_files)
    }

    /// Kills the node, and replaces its disk with an empty one.
    pub async fn replace_disk(&mut self, id: NodeId) -> Result<(), ClusterError> {
        let node = self.node_mut(id)?;
        node.kill();
        node.disk_mut().replace().await.map_err(on_disk(id))
    }

    /// Copies the disk of a running node to the new directory `copy`, as a snapshot of its volume does. The node is
    /// paused meanwhile.
    pub async fn copy_disk(&mut self, id: NodeId, copy: &Path) -> Result<(), ClusterError> {
        let node = self.node_mut(id)?;
        node.pause()?;
        node.wait_for_standstill().await;
        let copied = node.disk().copy_to(copy).await;
        node.resume()?;
        copied.map_err(on_disk(id))
    }

    /// Kills the node, and replaces its disk with `copy`, which is used up.
    pub async fn restore_disk(&mut self, id: NodeId, copy: &Path) -> Result<(), ClusterError> {
        let node = self.node_mut(id)?;
        node.kill();
        node.disk_mut().restore(copy).await.map_err(on_disk(id))
    }

    /// Waits until the node reports that it is ready. The request does not go through the proxy.
    pub async fn wait_ready(&mut self, id: NodeId, timeout: Duration) -> Result<(), ClusterError> {
        Ok(self.node_mut(id)?.wait_ready(timeout).await?)
    }

    /// Waits until all nodes are ready. `timeout` is the total time for all of them.
    pub async fn wait_all_ready(&mut self, timeout: Duration) -> Result<(), ClusterError> {
        let end = Instant::now() + timeout;
        let retired = &self.retired;
        let present = self.nodes.iter_mut();
        for node in present.filter(|node| !retired.contains(&node.id())) {
            let left = end.saturating_duration_since(Instant::now());
            node.wait_ready(left).await?;
        }
        Ok(())
    }

    /// Locations and messages of all panics in the nodes since the start of the cluster.
    pub fn panics(&self) -> Vec<String> {
        let of_node = |node: &Node| {
            let panics = node.panics().into_iter();
            let told = panics.map(|panic| format!("{}: {panic}", node.id().name()));
            told.collect::<Vec<_>>()
        };
        self.nodes.iter().flat_map(of_node).collect()
    }

    /// Log files of all nodes, including retired ones.
    pub fn log_files(&self) -> Vec<(NodeId, PathBuf)> {
        let nodes = self.nodes.iter();
        nodes.map(|node| (node.id(), node.log_file())).collect()
    }

    /// Describes every node and every route as text.
    pub fn describe(&mut self) -> String {
        let mut text = String::new();
        for node in &mut self.nodes {
            if self.retired.contains(&node.id()) {
                writeln!(text, "{}: gone for good", node.id().name())
                    .expect("writing to a string cannot fail");
                continue;
            }
            let status = node.status();
            let (id, restarts) = (node.id(), node.restart_count());
            let (client, disk) = (node.ports().client, node.disk().path().display());
            writeln!(
                text,
                "{}: {status:?}, started again {restarts} times, at {client}, data in {disk}",
                id.name()
            )
            .expect("writing to a string cannot fail");
        }
        for report in self.network.describe() {
            writeln!(text, "{report}").expect("writing to a string cannot fail");
        }
        text
    }

    /// Creates a node and its routes to and from the others. Does not start it.
    async fn build(&mut self, id: NodeId, zone: Option<u64>) -> Result<(), ClusterError> {
        let directory = self.options.directory.join(format!("node-{id}"));
        fs::create_dir(&directory).map_err(in_file(&directory))?;
        let at = directory.join("disk");
        let disk = match self.options.disks {
            DiskKind::Directory => Disk::directory(&at),
            DiskKind::Image { bytes } => Disk::image(&at, bytes).await,
        };
        let disk = disk.map_err(on_disk(id))?;
        let mut node = Node::new(id, directory, self.options.binary.clone(), disk, zone)?;
        if self.options.clocks == Clocks::Own {
            node.use_own_clock()?;
        }
        let own = Links::open(&self.network, id, node.ports())?;
        for other in &self.links {
            other.admit(&self.network, id)?;
            own.admit(&self.network, other.node())?;
        }
        self.links.push(own);
        self.nodes.push(node);
        Ok(())
    }

    fn present_links(&self) -> impl Iterator<Item = &Links> {
        let links = self.links.iter();
        links.filter(|links| !self.retired.contains(&links.node()))
    }

    fn write_settings(&self) -> Result<(), ClusterError> {
        for id in self.ids() {
            self.write_settings_of(id)?;
        }
        Ok(())
    }

    fn write_settings_of(&self, id: NodeId) -> Result<(), ClusterError> {
        let (founders, _) = self.links.split_at(self.founder_count);
        let is_founder = founders.iter().any(|links| links.node() == id);
        let origin = if is_founder {
            let founders = founders.iter();
            NodeOrigin::Founders(
                founders
                    .map(|links| links.advertised().to_founder(links.node()))
                    .collect(),
            )
        } else {
            let others = self.present_links().filter(|links| links.node() != id);
            NodeOrigin::Join(others.map(|links| links.advertised().peer).collect())
        };
        let mut links = self.links.iter();
        let own = links
            .find(|links| links.node() == id)
            .ok_or(ClusterError::NoSuchNode(id))?;
        let node = self.node(id)?;
        Ok(node.configure(own.advertised(), origin, &self.options.settings)?)
    }
}

/// Makes all paths absolute, because every process has its own working directory.
fn with_absolute_paths(mut options: ClusterOptions) -> Result<ClusterOptions, ClusterError> {
    fs::create_dir_all(&options.directory).map_err(in_file(&options.directory))?;
    for path in [&mut options.directory, &mut options.binary] {
        let whole = path.canonicalize().map_err(in_file(path))?;
        *path = whole;
    }
    Ok(options)
}

fn in_file(path: &Path) -> impl FnOnce(io::Error) -> ClusterError + use<> {
    let path = path.to_owned();
    |source| ClusterError::File { path, source }
}

fn on_disk(node: NodeId) -> impl FnOnce(DiskError) -> ClusterError {
    move |source| ClusterError::Disk { node, source }
}
