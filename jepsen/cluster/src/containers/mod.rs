//! Nodes in containers that are managed with compose. Containers can be killed, paused, stopped and disconnected
//! from their network.
//!
//! ```text
//!   client ──► port of this machine ──► node 1  ──┐
//!   client ──► port of this machine ──► node 2  ──┼── a network of their own
//!   client ──► port of this machine ──► node 3  ──┘
//! ```
//!
//! A published port uses the network of the containers. A disconnected container can therefore be reached neither
//! by other nodes nor by clients, and their connections end. It may have a different address when it is connected
//! again, but other nodes use its name.
//!
//! Everything belongs to one compose project. Remains of an earlier run are removed at the start, and everything is
//! removed when [`Containers`] is dropped. Other containers are not affected.

mod compose;
mod docker;
mod inspect;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr as LocalAddress, UnixListener};
use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_harness::cluster::launcher::{log, readiness};
use tokio::time::{Instant, sleep};

use self::compose::Compose;
use self::docker::Docker;
use self::inspect::Inspected;
use crate::node::NodeId;
use crate::program::ProgramError;

pub use inspect::ContainerState;

/// Name of the compose project.
const PROJECT: &str = "flotilla-chaos";
const IMAGE: &str = "flotilla:latest";
/// Ports of a node inside its container.
const CLIENT_PORT: u16 = 7400;
const HTTP_PORT: u16 = 7402;
/// Interval between two readiness checks.
const READINESS_INTERVAL: Duration = Duration::from_millis(50);
/// Number of log lines that are shown with an error.
const TAIL_LINES: usize = 30;
/// Exit code of a program that was killed because it did not stop when it was asked to.
const KILLED: i64 = 137;

/// A cluster in containers. Dropping it removes the containers.
pub struct Containers {
    docker: Docker,
    compose: Compose,
    nodes: BTreeMap<NodeId, Container>,
    /// A lock that one run at a time can hold.
    _name: UnixListener,
}

/// The container of a node.
#[derive(Clone, Debug)]
struct Container {
    id: String,
    client: SocketAddr,
    http: SocketAddr,
    /// The networks that it belongs to, with its aliases there.
    networks: BTreeMap<String, Vec<String>>,
    /// How many times it had ended by itself before this program last started it.
    ended_before: u64,
}

/// Status of a container at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContainerStatus {
    pub state: ContainerState,
    /// Whether it is connected to all of its networks.
    pub is_connected: bool,
}

/// Errors of operations on containers.
#[derive(Debug, thiserror::Error)]
pub enum ContainersError {
    #[error(transparent)]
    Program(#[from] ProgramError),
    #[error("docker does not answer: start its service, and be somebody who may use it")]
    NoService { source: ProgramError },
    #[error("there is no image {IMAGE}: `make image` makes it")]
    NoImage,
    #[error("there is no file {}: run this at the root of the repository, or name the compose file", .0.display())]
    NoFile(PathBuf),
    #[error("another run has the containers of the project {PROJECT}: wait for its end, or end it")]
    InUse,
    #[error(
        "this machine has no hundred ports from 7500 to 9999 that are free: end what listens there"
    )]
    NoPorts,
    #[error(
        "the compose file has no services node1, node2 and so on that publish {CLIENT_PORT} and {HTTP_PORT}"
    )]
    NoNodes,
    #[error("docker says something else than was asked")]
    Unreadable,
    #[error("there is no node {0}")]
    NoSuchNode(NodeId),
    #[error("node {node} is not ready after {timeout:?}: {said}\n{log}")]
    NotReady {
        node: NodeId,
        timeout: Duration,
        said: String,
        log: String,
    },
    #[error("node {node} was asked to stop and did not\n{log}")]
    DoesNotStop { node: NodeId, log: String },
}

impl Containers {
    /// Removes the remains of an earlier run, and starts the containers of a compose file. Does not wait until they
    /// are ready.
    pub async fn start(compose_file: &Path) -> Result<Self, ContainersError> {
        let docker = Docker::find().await?;
        if !compose_file.is_file() {
            return Err(ContainersError::NoFile(compose_file.to_owned()));
        }
        if !docker.has_image(IMAGE).await {
            return Err(ContainersError::NoImage);
        }
        let name = hold_name()?;
        let mut containers = Self {
            compose: Compose::find(&docker, compose_file).await?,
            docker,
            nodes: BTreeMap::new(),
            _name: name,
        };
        containers.compose.down().await?;
        containers.compose.up().await?;
        containers.nodes = containers.find_nodes().await?;
        Ok(containers)
    }

    pub fn ids(&self) -> Vec<NodeId> {
        self.nodes.keys().copied().collect()
    }

    /// Addresses for clients, one for each node.
    pub fn client_addresses(&self) -> Vec<SocketAddr> {
        self.nodes.values().map(|node| node.client).collect()
    }

    /// HTTP addresses, like [`client_addresses`](Self::client_addresses).
    pub fn http_addresses(&self) -> Vec<SocketAddr> {
        self.nodes.values().map(|node| node.http).collect()
    }

    pub async fn status(&self, id: NodeId) -> Result<ContainerStatus, ContainersError> {
        let inspected = self.inspect(id).await?;
        let mut networks = self.node(id)?.networks.keys();
        Ok(ContainerStatus {
            state: inspected.state,
            is_connected: networks.all(|network| inspected.networks.contains_key(network)),
        })
    }

    /// Kills the processes of all these nodes at the same time. Data that they have written is not lost, because the
    /// operating system keeps running.
    pub async fn kill(&self, ids: &[NodeId]) -> Result<(), ContainersError> {
        let mut arguments = vec!["kill", "--signal", "KILL"];
        for id in ids {
            arguments.push(&self.node(*id)?.id);
        }
        self.docker.run(&arguments).await.map(drop)
    }

    pub async fn start_node(&mut self, id: NodeId) -> Result<(), ContainersError> {
        // Docker resets its restart counter here.
        let ended = self.inspect(id).await?.restart_count;
        let node = self
            .nodes
            .get_mut(&id)
            .ok_or(ContainersError::NoSuchNode(id))?;
        node.ended_before += ended;
        self.docker.run(&["start", &node.id]).await.map(drop)
    }

    /// Asks the node to stop, and waits until it has stopped. The compose file contains the timeout.
    pub async fn stop(&self, id: NodeId) -> Result<(), ContainersError> {
        self.docker.run(&["stop", &self.node(id)?.id]).await?;
        if self.inspect(id).await?.state == (ContainerState::Down { exit_code: KILLED }) {
            let log = self.log_tail(id, TAIL_LINES).await;
            return Err(ContainersError::DoesNotStop { node: id, log });
        }
        Ok(())
    }

    pub async fn pause(&self, id: NodeId) -> Result<(), ContainersError> {
        self.docker.run(&["pause", &self.node(id)?.id]).await?;
        Ok(())
    }

    pub async fn resume(&self, id: NodeId) -> Result<(), ContainersError> {
        self.docker.run(&["unpause", &self.node(id)?.id]).await?;
        Ok(())
    }

    /// Disconnects the container from all of its networks.
    pub async fn disconnect(&self, id: NodeId) -> Result<(), ContainersError> {
        let present = self.inspect(id).await?.networks;
        let node = self.node(id)?;
        for network in present.keys() {
            let arguments = ["network", "disconnect", network, &node.id];
            self.docker.run(&arguments).await?;
        }
        Ok(())
    }

    /// Connects the container to its networks again, with its aliases.
    pub async fn connect(&self, id: NodeId) -> Result<(), ContainersError> {
        let present = self.inspect(id).await?.networks;
        let node = self.node(id)?;
        let missing = node.networks.iter();
        for (network, aliases) in missing.filter(|(name, _)| !present.contains_key(*name)) {
            let mut arguments = vec!["network", "connect"];
            for alias in aliases {
                arguments.extend(["--alias", alias]);
            }
            arguments.extend([network.as_str(), &node.id]);
            self.docker.run(&arguments).await?;
        }
        Ok(())
    }

    /// Waits until the node reports that it is ready.
    pub async fn wait_ready(&self, id: NodeId, timeout: Duration) -> Result<(), ContainersError> {
        let end = Instant::now() + timeout;
        let http = self.node(id)?.http;
        while let Err(said) = readiness::check(http, None).await {
            if Instant::now() > end {
                return Err(ContainersError::NotReady {
                    node: id,
                    timeout,
                    said,
                    log: self.log_tail(id, TAIL_LINES).await,
                });
            }
            sleep(READINESS_INTERVAL).await;
        }
        Ok(())
    }

    pub async fn log_tail(&self, id: NodeId, line_count: usize) -> String {
        log::tail(&self.log(id).await, line_count)
    }

    /// Lists panics in the nodes, and nodes that ended by themselves, one per line.
    pub async fn breakdowns(&self) -> Vec<String> {
        let mut told = Vec::new();
        for (id, node) in &self.nodes {
            let name = id.name();
            let panics = log::panics(&self.log(*id).await).into_iter();
            told.extend(panics.map(|panic| format!("{name}: {panic}")));
            match self.inspect(*id).await {
                Ok(now) => {
                    let ended = node.ended_before + now.restart_count;
                    if ended > 0 {
                        told.push(format!("{name} ended by itself {ended} times"));
                    }
                    if now.was_out_of_memory {
                        told.push(format!("{name} ran out of memory"));
                    }
                }
                Err(error) => told.push(format!("nothing is known of {name}: {error}")),
            }
        }
        told
    }

    /// Describes every node as text, with the end of its log.
    pub async fn describe(&self) -> String {
        let mut text = String::new();
        for (id, node) in &self.nodes {
            let (name, client) = (id.name(), node.client);
            // Writing to a `String` cannot fail, here and below.
            let _ = match self.inspect(*id).await {
                Ok(now) => {
                    let networks = now.networks.iter();
                    let networks: Vec<_> = networks
                        .map(|(network, attachment)| format!("{network} {}", attachment.address))
                        .collect();
                    let (state, networks) = (now.state, networks.join(", "));
                    writeln!(text, "{name}: {state:?}, at {client}, on {networks}")
                }
                Err(error) => writeln!(text, "{name}: {error}"),
            };
            let _ = writeln!(text, "{}\n", self.log_tail(*id, TAIL_LINES).await);
        }
        text
    }

    /// The complete log of the node, across all its starts.
    pub async fn log(&self, id: NodeId) -> String {
        match self.nodes.get(&id) {
            Some(node) => self.docker.log(&node.id).await.unwrap_or_default(),
            None => String::new(),
        }
    }

    fn node(&self, id: NodeId) -> Result<&Container, ContainersError> {
        self.nodes.get(&id).ok_or(ContainersError::NoSuchNode(id))
    }

    async fn inspect(&self, id: NodeId) -> Result<Inspected, ContainersError> {
        let said = self.docker.run(&["inspect", &self.node(id)?.id]).await?;
        let inspected = inspect::read(&said).and_then(|mut all| all.pop());
        inspected.ok_or(ContainersError::Unreadable)
    }

    /// The containers of the project that are nodes.
    async fn find_nodes(&self) -> Result<BTreeMap<NodeId, Container>, ContainersError> {
        let filter = format!("label=com.docker.compose.project={PROJECT}");
        let all = ["ps", "--all", "--quiet", "--no-trunc", "--filter", &filter];
        let ids = self.docker.run(&all).await?;
        let mut arguments = vec!["inspect"];
        arguments.extend(ids.lines());
        let said = match arguments.len() {
            1 => return Err(ContainersError::NoNodes),
            _ => self.docker.run(&arguments).await?,
        };
        let inspected = inspect::read(&said).ok_or(ContainersError::Unreadable)?;
        let nodes = inspected.into_iter().filter_map(container);
        let nodes: BTreeMap<_, _> = nodes.collect();
        // The IDs of the nodes must be consecutive and start at 1.
        let expected = (1..).map_while(NodeId::new);
        if nodes.is_empty() || !nodes.keys().copied().eq(expected.take(nodes.len())) {
            return Err(ContainersError::NoNodes);
        }
        Ok(nodes)
    }
}

impl Drop for Containers {
    fn drop(&mut self) {
        if let Err(error) = self.compose.down_now() {
            tracing::error!(%error, project = PROJECT, "containers stay");
        }
    }
}

/// `None` if it is not a node.
fn container(inspected: Inspected) -> Option<(NodeId, Container)> {
    let port = |inside| inspected.published.get(&inside).copied();
    let networks = inspected.networks.iter();
    let container = Container {
        client: port(CLIENT_PORT)?,
        http: port(HTTP_PORT)?,
        networks: networks
            .map(|(name, attachment)| (name.clone(), attachment.aliases.clone()))
            .collect(),
        id: inspected.id.clone(),
        ended_before: 0,
    };
    Some((inspected.node?, container))
}

/// Acquires a lock that one process on this machine can hold. It is a socket name, which the kernel releases when the
/// process ends for any reason.
fn hold_name() -> Result<UnixListener, ContainersError> {
    let name = LocalAddress::from_abstract_name(PROJECT);
    let held = name.and_then(|name| UnixListener::bind_addr(&name));
    held.map_err(|_| ContainersError::InUse)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn container_lock_is_exclusive() {
        let Ok(held) = hold_name() else {
            // Another run holds the lock.
            return;
        };
        assert!(matches!(hold_name(), Err(ContainersError::InUse)));
        drop(held);
    }
}
