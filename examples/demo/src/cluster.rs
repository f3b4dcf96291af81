//! The nodes for the demo: its own processes, or an existing cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, fs};

use anyhow::{Context, ensure};
use flotilla_client::{Client, ClientConfig, ClientTls, ClientTlsFiles, Credentials, NodeId};
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

use flotilla_harness::cluster::Cluster;

const NODE_COUNT: u64 = 3;
/// Timeout until the other nodes see a restarted node as running.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Lines of each node's log that are printed if the demo fails.
const LOG_LINES: usize = 40;

pub(crate) enum DemoCluster {
    Own(Cluster),
    Foreign(ExternalCluster),
}

/// An existing cluster, and the shell commands that kill and start one of its nodes. In the commands, `{node}` stands
/// for the node's ID.
#[derive(Clone, Debug)]
pub struct ExternalCluster {
    pub bootstrap: Vec<String>,
    pub kill_command: String,
    pub restart_command: String,
    /// The certificate authorities, if the cluster uses TLS.
    pub ca_file: Option<PathBuf>,
    /// The key that creates, writes and reads the topic.
    pub token_file: Option<PathBuf>,
    /// The key that watches the nodes and moves leaders, if the other one may not.
    pub operator_token_file: Option<PathBuf>,
}

impl ExternalCluster {
    fn client_config(&self) -> anyhow::Result<ClientConfig> {
        let mut config = ClientConfig::new(self.bootstrap.clone());
        if let Some(ca_file) = &self.ca_file {
            let files = ClientTlsFiles {
                authorities: Some(ca_file.clone()),
                own: None,
            };
            config.tls = Some(ClientTls::load(&files)?);
        }
        if let Some(token_file) = &self.token_file {
            config.credentials = Some(read_credentials(token_file)?);
        }
        Ok(config)
    }
}

impl DemoCluster {
    pub(crate) async fn start_own() -> Self {
        Self::Own(Cluster::start(NODE_COUNT).await)
    }

    pub(crate) async fn client(&self) -> anyhow::Result<Client> {
        let config = match self {
            Self::Own(cluster) => ClientConfig::new(cluster.bootstrap()),
            Self::Foreign(foreign) => foreign.client_config()?,
        };
        let context = format!("cannot connect to {}", config.bootstrap.join(","));
        Client::connect(config).await.context(context)
    }

    /// The client that watches the nodes and moves leaders.
    pub(crate) fn operator(&self, client: &Client) -> anyhow::Result<Client> {
        match self {
            Self::Foreign(ExternalCluster {
                operator_token_file: Some(token_file),
                ..
            }) => Ok(client.with_credentials(read_credentials(token_file)?)),
            _ => Ok(client.clone()),
        }
    }

    /// Kills a node without a graceful stop.
    pub(crate) async fn kill(&mut self, node: NodeId) -> anyhow::Result<()> {
        match self {
            Self::Own(cluster) => {
                cluster.node_mut(node).kill();
                Ok(())
            }
            Self::Foreign(foreign) => run(&foreign.kill_command, node).await,
        }
    }

    /// Starts a node again, and returns when it is ready.
    pub(crate) async fn restart(&mut self, node: NodeId, client: &Client) -> anyhow::Result<()> {
        match self {
            Self::Own(cluster) => {
                cluster.node_mut(node).start();
                cluster.wait_ready().await;
                Ok(())
            }
            Self::Foreign(foreign) => {
                run(&foreign.restart_command, node).await?;
                wait_alive(client, node).await
            }
        }
    }

    /// Prints the end of each node's log to stderr, if the demo has started the nodes.
    #[expect(
        clippy::print_stderr,
        reason = "stdout has the progress and the verdict"
    )]
    pub(crate) fn show_logs(&self) {
        if let Self::Own(cluster) = self {
            for node in cluster.nodes() {
                eprintln!(
                    "--- the end of the log of node {}\n{}",
                    node.id(),
                    node.log_tail(LOG_LINES)
                );
            }
        }
    }
}

impl fmt::Display for DemoCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Own(cluster) => {
                let nodes: Vec<_> = cluster
                    .nodes()
                    .iter()
                    .map(|node| format!("{} at {}", node.id(), node.client_address()))
                    .collect();
                write!(f, "started nodes, each a process: {}", nodes.join(", "))
            }
            Self::Foreign(foreign) => {
                write!(f, "using the cluster at {}", foreign.bootstrap.join(","))
            }
        }
    }
}

fn read_credentials(token_file: &Path) -> anyhow::Result<Credentials> {
    let context = || format!("cannot read a key from {}", token_file.display());
    let token = fs::read_to_string(token_file).with_context(context)?;
    Credentials::bearer(token.trim()).with_context(context)
}

async fn run(command: &str, node: NodeId) -> anyhow::Result<()> {
    let command = command.replace("{node}", &node.to_string());
    let context = || format!("cannot run: {command}");
    let mut shell = Command::new("sh");
    // The output of the command is not part of the output of the demo.
    shell
        .args(["-c", &command])
        .stdout(std::process::Stdio::null());
    let status = timeout(COMMAND_TIMEOUT, shell.kill_on_drop(true).status()).await;
    let status = status.with_context(context)?.with_context(context)?;
    ensure!(status.success(), "{status}: {command}");
    Ok(())
}

async fn wait_alive(client: &Client, node: NodeId) -> anyhow::Result<()> {
    let begun = Instant::now();
    loop {
        let cluster = client.admin().describe_cluster().await?;
        let mut nodes = cluster.nodes.iter();
        if nodes.any(|member| member.id == node && member.alive) {
            return Ok(());
        }
        ensure!(
            begun.elapsed() < START_TIMEOUT,
            "node {node} is not back after {START_TIMEOUT:?}"
        );
        // Another process cannot notify this one, so it is polled.
        sleep(POLL_INTERVAL).await;
    }
}
