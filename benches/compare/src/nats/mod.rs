//! NATS JetStream: `nats-server` from Debian, with streams in files and three replicas, and the client `async-nats`.
//!
//! This version does not sync files before an acknowledgement.

pub(crate) mod requests;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use async_nats::jetstream::stream::{self, ClusterInfo, StorageType};
use async_nats::jetstream::{self, Context};
use async_nats::{Client, ConnectOptions};
use flotilla_benches::server::Server;
use flotilla_harness::cluster::next_port;
use tokio::time::{Instant, sleep};

const NODE_COUNT: usize = 3;
/// Timeout for the servers to form a cluster and elect a leader.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) struct JetStream {
    nodes: Vec<Node>,
}

struct Node {
    name: String,
    port: u16,
    server: Server,
}

impl JetStream {
    pub(crate) async fn start(directory: &Path) -> Result<Self> {
        let routes: Vec<_> = (0..NODE_COUNT).map(|_| next_port()).collect();
        let urls: Vec<_> = routes
            .iter()
            .map(|port| format!("\"nats://127.0.0.1:{port}\""))
            .collect();
        let mut nodes = Vec::new();
        for (position, route) in routes.iter().enumerate() {
            let (name, port) = (format!("n{}", position + 1), next_port());
            let directory = directory.join(&name);
            fs::create_dir_all(&directory)?;
            let settings = format!(
                "server_name: {name}\nlisten: \"127.0.0.1:{port}\"\n\
                 jetstream {{ store_dir: \"data\", max_file_store: 100GB }}\n\
                 cluster {{ name: compared, listen: \"127.0.0.1:{route}\", routes: [{}] }}\n",
                urls.join(", ")
            );
            fs::write(directory.join("nats.conf"), settings)?;
            let mut command = Command::new("nats-server");
            command.args(["-c", "nats.conf"]);
            let server = Server::start(command, &directory)?;
            nodes.push(Node { name, port, server });
        }
        for node in &mut nodes {
            node.server.wait_listening(node.port).await?;
        }
        Ok(Self { nodes })
    }

    /// For calls of the JetStream API.
    async fn api(&self) -> Result<Context> {
        Ok(jetstream::new(connect(self.nodes[0].port).await?))
    }

    /// Returns the port of the server that leads a stream or a consumer.
    fn leader_port(&self, cluster: Option<&ClusterInfo>) -> Result<u16> {
        let name = cluster.and_then(|cluster| cluster.leader.as_deref());
        let name = name.context("there is no leader yet")?;
        let node = self.nodes.iter().find(|node| node.name == name);
        Ok(node.context("the leader is an unknown server")?.port)
    }

    async fn leader_of(&self, log: &str) -> Result<u16> {
        let stream = self.api().await?.get_stream(log).await?;
        let cluster = stream.cached_info().cluster.as_ref();
        let replicas = 1 + cluster.map_or(0, |cluster| cluster.replicas.len());
        ensure!(replicas == NODE_COUNT, "the stream has {replicas} replicas");
        self.leader_port(cluster)
    }

    /// Creates a stream, and waits until it is writable.
    async fn create(&self, log: &str) -> Result<()> {
        let begun = Instant::now();
        loop {
            match self.try_create(log).await {
                Ok(()) => return Ok(()),
                Err(error) if begun.elapsed() > READY_TIMEOUT => return Err(error),
                // There is no leader yet for the metadata or for the stream.
                Err(_) => sleep(RETRY_INTERVAL).await,
            }
        }
    }

    async fn try_create(&self, log: &str) -> Result<()> {
        let config = stream::Config {
            name: log.to_owned(),
            subjects: vec![log.to_owned()],
            storage: StorageType::File,
            num_replicas: NODE_COUNT,
            ..stream::Config::default()
        };
        self.api().await?.create_stream(config).await?;
        self.leader_of(log).await.map(drop)
    }
}

/// Connects to one server, and never to another one.
async fn connect(port: u16) -> Result<Client> {
    let options = ConnectOptions::new().ignore_discovered_servers();
    Ok(options.connect(format!("127.0.0.1:{port}")).await?)
}
