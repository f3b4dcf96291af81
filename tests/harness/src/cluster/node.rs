//! One node: its directory, its ports and, while it runs, its process.

use std::error::Error;
use std::fmt::Write as _;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use flotilla_client::NodeId;

use super::certificates::Certificates;
use super::launcher::{Founder, NodeOrigin, NodeProcess, Ports, ProcessError, flotilla_binary};
use crate::condition::until;

const LOG_TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Tests count the partitions and requests of a cluster, and the monitor and the audit log would add their own. The first
/// release does not have these settings.
const DEFAULT_ENVIRONMENT: [(&str, &str); 2] = [
    ("FLOTILLA_MONITOR_INTERVAL_MS", "off"),
    ("FLOTILLA_AUDIT_ENABLED", "off"),
];

/// A node of a test. Its methods panic if the process cannot be controlled.
pub struct Node {
    id: NodeId,
    ports: Ports,
    environment: Vec<(&'static str, String)>,
    certificates: Option<Certificates>,
    /// Used instead of the binary that belongs to these tests.
    binary: Option<PathBuf>,
    process: NodeProcess,
}

impl Node {
    pub(super) fn new(id: NodeId, parent: &Path) -> Self {
        let directory = parent.join(format!("node-{id}"));
        fs::create_dir(&directory).expect("a directory for the node");
        Self {
            id,
            ports: Ports::find(Ipv4Addr::LOCALHOST.into()).expect("free ports for the node"),
            environment: Vec::new(),
            certificates: None,
            binary: None,
            process: NodeProcess::new(id.get(), directory),
        }
    }

    pub fn set_environment(&mut self, environment: &[(&'static str, &str)]) {
        let variables = environment.iter();
        self.environment = variables
            .map(|(name, value)| (*name, (*value).to_owned()))
            .collect();
    }

    /// Adds a variable to the environment of the next starts.
    pub fn add_environment(&mut self, name: &'static str, value: &str) {
        self.environment.extend([(name, value.to_owned())]);
    }

    /// Sets the binary for the next starts, for example one of another release.
    pub fn use_binary(&mut self, binary: PathBuf) {
        self.binary = Some(binary);
    }

    /// Gives the node other ports, as if it had moved to another machine. They apply when it is configured again.
    pub fn change_ports(&mut self) {
        self.ports = Ports::find(Ipv4Addr::LOCALHOST.into()).expect("free ports for the node");
    }

    /// Kills the node, and deletes its data directory.
    pub fn wipe(&mut self) {
        self.kill();
        fs::remove_dir_all(self.data_dir()).expect("the node has a data directory");
    }

    /// Waits until the log of the node contains `text`.
    pub async fn wait_for_log(&self, text: &str) {
        let what = format!("node {} logs {text:?}", self.id);
        until(&what, LOG_TIMEOUT, async || {
            self.log().contains(text).then_some(())
        })
        .await;
    }

    pub(super) fn encrypted(self, certificates: Option<Certificates>) -> Self {
        Self {
            certificates,
            ..self
        }
    }

    pub(super) fn certificates(&self) -> Option<&Certificates> {
        self.certificates.as_ref()
    }

    pub fn id(&self) -> NodeId {
        self.id
    }

    pub fn peer_address(&self) -> String {
        self.ports.peer.to_string()
    }

    pub fn client_address(&self) -> String {
        self.ports.client.to_string()
    }

    pub fn http_address(&self) -> String {
        self.ports.http.to_string()
    }

    pub fn text_address(&self) -> String {
        self.ports.text.to_string()
    }

    /// Where the node serves Kafka's clients, if either `listen.kafka` or `listen.kafka_external` is given. Its value does not
    /// matter, because each node has its own port.
    pub fn kafka_address(&self) -> String {
        self.ports.kafka.to_string()
    }

    /// The same for the REST interface of the schema registry, and the setting `listen.registry`.
    pub fn registry_address(&self) -> String {
        self.ports.registry.to_string()
    }

    pub fn data_dir(&self) -> PathBuf {
        self.process.directory().join("data")
    }

    /// The log of the node since its first start.
    pub fn log(&self) -> String {
        self.process.log()
    }

    pub fn log_tail(&self, line_count: usize) -> String {
        self.process.log_tail(line_count)
    }

    /// Whether the node was started, and the test has not ended it or waited for its end since.
    pub fn is_running(&self) -> bool {
        self.process_id().is_some()
    }

    /// `None` if the node is not running.
    pub fn process_id(&self) -> Option<u32> {
        self.process.id()
    }

    /// # Panics
    ///
    /// If the node is already running.
    pub fn start(&mut self) {
        assert!(!self.is_running(), "node {} runs already", self.id);
        let mut environment = Vec::new();
        if self.binary.is_none() {
            environment.extend(DEFAULT_ENVIRONMENT.map(|(name, value)| (name, value.into())));
        }
        let own = self.environment.iter();
        environment.extend(own.map(|(name, value)| (*name, value.into())));
        let binary = self.binary.clone().unwrap_or_else(flotilla_binary);
        or_panic(self.process.start(&binary, environment));
    }

    /// Sends SIGKILL without waiting for the process to end. Does nothing if the node is not running.
    pub(super) fn begin_kill(&mut self) {
        self.process.begin_kill();
    }

    /// Kills the process and waits until it has ended. Does nothing if the node is not running.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Sends SIGSTOP: the process hangs, and its connections stay open.
    ///
    /// Returns when no thread runs any more. One thread must first get a processor to handle the signal, and until then the
    /// others can still acknowledge a write.
    pub fn pause(&mut self) {
        or_panic(self.process.pause());
        let deadline = Instant::now() + PAUSE_TIMEOUT;
        while !self.process.is_stopped() && !self.process.waits_for_disk() {
            assert!(Instant::now() < deadline, "node {} does not pause", self.id);
            std::thread::yield_now();
        }
    }

    /// Sends SIGCONT.
    pub fn resume(&mut self) {
        or_panic(self.process.resume());
    }

    /// Sends SIGTERM, and waits until the process has ended.
    pub async fn stop(&mut self) -> ExitStatus {
        or_panic(self.process.stop().await)
    }

    /// Waits until the process ends, for any reason.
    pub async fn wait_for_end(&mut self, timeout: Duration) -> ExitStatus {
        or_panic(self.process.wait_for_end(timeout).await)
    }

    pub async fn wait_ready(&self, timeout: Duration) {
        let certificates = self.certificates.as_ref();
        let tls = certificates.map(|certificates| certificates.client(None));
        let ready = self
            .process
            .wait_ready(self.ports.http, tls.as_ref(), timeout);
        or_panic(ready.await);
    }

    pub(super) fn peer(&self) -> SocketAddr {
        self.ports.peer
    }

    /// The entry of this node in `cluster.nodes`.
    pub(super) fn as_founder(&self) -> Founder {
        Founder {
            id: self.id.get(),
            peer: self.ports.peer,
            client: self.ports.client,
        }
    }

    /// Writes the settings file.
    pub(super) fn configure(&self, origin: &NodeOrigin, settings: &[(&str, String)]) {
        let Ports {
            client,
            peer,
            http,
            text,
            kafka,
            registry,
        } = self.ports;
        let [client, peer, http, text, kafka, registry] =
            [client, peer, http, text, kafka, registry].map(|address| address.port());
        let mut toml = format!(
            "node.id = {}\nnode.data_dir = \"data\"\n{}\nlisten.client = {client}\n\
             listen.peer = {peer}\nlisten.http = {http}\nlisten.text = {text}\n",
            self.id,
            origin.to_toml()
        );
        if let Some(certificates) = &self.certificates {
            toml.push_str(&certificates.settings_of(self.id));
        }
        for (key, value) in settings {
            let value = match *key {
                "listen.kafka" | "listen.kafka_external" => kafka.to_string(),
                "listen.registry" => registry.to_string(),
                _ => value.clone(),
            };
            writeln!(toml, "{key} = {value}").expect("writing to a string cannot fail");
        }
        or_panic(self.process.write_settings(&toml));
    }
}

#[track_caller]
fn or_panic<T>(result: Result<T, ProcessError>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => match error.source() {
            Some(source) => panic!("{error}: {source}"),
            None => panic!("{error}"),
        },
    }
}
