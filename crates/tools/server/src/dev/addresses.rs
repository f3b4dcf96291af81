//! Tells the user where the cluster is.

use std::io::{self, Write};
use std::path::PathBuf;

use flotilla_cli::{OutputFormat, Table, current_context};
use serde_json::{Value, json};

use super::say;
use crate::config::{HostPort, ServerConfig};

/// The addresses of all nodes, as their settings have them.
#[derive(Debug)]
pub(super) struct Addresses {
    nodes: Vec<NodeAddresses>,
    data_directory: PathBuf,
    /// The certificate authority that clients must trust, if TLS is enabled.
    authority: Option<PathBuf>,
    has_authentication: bool,
}

#[derive(Debug)]
struct NodeAddresses {
    id: u64,
    grpc: String,
    http: String,
    text: String,
    kafka: Option<String>,
    kafka_external: Option<String>,
    connect: Option<String>,
    registry: Option<String>,
    peer: String,
}

impl Addresses {
    pub(super) fn new(
        configs: &[ServerConfig],
        data_directory: PathBuf,
        authority: Option<PathBuf>,
    ) -> Self {
        Self {
            nodes: configs.iter().map(NodeAddresses::of).collect(),
            data_directory,
            authority,
            has_authentication: configs.iter().all(|config| config.auth.is_some()),
        }
    }

    /// The addresses for gRPC clients, as `host:port,..`.
    pub(super) fn bootstrap(&self) -> String {
        self.join(|node| Some(&node.grpc)).unwrap_or_default()
    }

    /// Programs wait for the line on stdout, so it comes last.
    pub(super) fn announce(&self, format: OutputFormat) {
        say(&self.table().to_string());
        say(&format!("the console is at {}", self.console()));
        if let Some(authority) = &self.authority {
            say(&format!(
                "TLS is enabled: clients connect with --ca-file {}",
                authority.display()
            ));
        }
        if !self.has_authentication {
            say(
                "authentication is off: every client has full access; --set auth.enabled=on enables it",
            );
        }
        if let Some(context) = current_context() {
            say(&format!(
                "warning: commands go to the current context {context}; for this cluster, export FLOTILLA_BOOTSTRAP={}",
                self.bootstrap()
            ));
        }
        let line = match format {
            OutputFormat::Table => self.line(),
            OutputFormat::Json => self.to_json().to_string(),
        };
        let mut stdout = io::stdout().lock();
        // The line is optional, so a closed stdout is not an error.
        let _ = writeln!(stdout, "{line}");
        let _ = stdout.flush();
    }

    /// Programs read its fields from both ends, so it cannot get more.
    fn line(&self) -> String {
        let http = self.join(|node| Some(&node.http)).unwrap_or_default();
        format!("ready: bootstrap {} http {http}", self.bootstrap())
    }

    fn table(&self) -> Table<7> {
        let mut table = Table::new([
            "NODE",
            "GRPC",
            "KAFKA",
            "HTTP",
            "TEXT",
            "KAFKA CONNECT",
            "SCHEMA REGISTRY",
        ]);
        let or_off = |address: Option<String>| address.unwrap_or_else(|| "off".to_owned());
        for node in &self.nodes {
            let kafka = join([&node.kafka, &node.kafka_external].into_iter().flatten());
            table.row([
                node.id.to_string(),
                node.grpc.clone(),
                or_off(kafka),
                node.http.clone(),
                node.text.clone(),
                or_off(node.connect.clone()),
                or_off(node.registry.clone()),
            ]);
        }
        table
    }

    fn to_json(&self) -> Value {
        let nodes = self.nodes.iter().map(|node| {
            json!({
                "id": node.id,
                "grpc": node.grpc,
                "http": node.http,
                "text": node.text,
                "kafka": node.kafka,
                "kafka_external": node.kafka_external,
                "connect": node.connect,
                "registry": node.registry,
                "peer": node.peer,
            })
        });
        json!({
            "bootstrap": self.bootstrap(),
            "kafka": self.join(|node| node.kafka.as_ref()),
            "http": self.nodes[0].http,
            "registry": self.join(|node| node.registry.as_ref()),
            "console": self.console(),
            "ca_file": self.authority.as_ref().map(|file| file.to_string_lossy()),
            "data_dir": self.data_directory.to_string_lossy(),
            "nodes": nodes.collect::<Value>(),
        })
    }

    fn console(&self) -> String {
        format!("{}/console", self.nodes[0].http)
    }

    fn join(&self, address: fn(&NodeAddresses) -> Option<&String>) -> Option<String> {
        join(self.nodes.iter().filter_map(address))
    }
}

impl NodeAddresses {
    fn of(config: &ServerConfig) -> Self {
        let listen = &config.listen;
        let scheme = if config.tls.is_on() { "https" } else { "http" };
        let url = |address: &HostPort| format!("{scheme}://{}", reachable(address));
        Self {
            id: config.node.get(),
            grpc: reachable(&listen.client),
            http: url(&listen.http),
            text: reachable(&listen.text),
            kafka: listen.kafka.as_ref().map(reachable),
            kafka_external: listen.kafka_external.as_ref().map(reachable),
            connect: listen.connect.as_ref().map(url),
            registry: listen.registry.as_ref().map(url),
            peer: reachable(&listen.peer),
        }
    }
}

/// Where this machine reaches a port.
fn reachable(address: &HostPort) -> String {
    if address.is_unspecified() {
        format!("127.0.0.1:{}", address.port)
    } else {
        address.to_string()
    }
}

/// With commas between. `None` without addresses.
fn join<'a>(addresses: impl Iterator<Item = &'a String>) -> Option<String> {
    let addresses: Vec<_> = addresses.map(String::as_str).collect();
    (!addresses.is_empty()).then(|| addresses.join(","))
}
