//! The nodes of the cluster with their ports and settings.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use flotilla_broker::{Clock, SystemClock};
use flotilla_net::{DevAuthority, IssuedFor, KeyFiles, NodeDomain};
use flotilla_storage::lock_directory;
use flotilla_types::NodeId;
use toml::{Table, Value};

use super::addresses::Addresses;
use super::error::DevError;
use super::ports::{NodePorts, OptionalPorts, PORT_STEP, Reservations};
use crate::args::DevArgs;
use crate::config::settings::{
    ARCHIVE_URL, LISTEN_CONNECT, LISTEN_KAFKA, LISTEN_KAFKA_EXTERNAL, LISTEN_REGISTRY,
};
use crate::config::{self, Sources};

const HOST: &str = "127.0.0.1";
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(90 * 86_400);
const LOCAL_PAGES: &str =
    "http://localhost:*,http://127.0.0.1:*,http://[::1]:*,https://localhost:*";

/// The cluster to run.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) nodes: Vec<NodePlan>,
    directory: PathBuf,
    settings: Vec<(String, String)>,
    /// The certificate authority that clients must trust, if TLS is enabled.
    authority: Option<PathBuf>,
    /// Prevents another `flotilla dev` process from using the directory.
    _lock: File,
    reservations: Reservations,
}

/// One node of the cluster.
#[derive(Clone, Debug)]
pub(super) struct NodePlan {
    /// From 1.
    pub(super) id: u16,
    ports: NodePorts,
    directory: PathBuf,
    certificate: Option<KeyFiles>,
}

impl Plan {
    pub(super) fn make(args: &DevArgs) -> Result<Self, DevError> {
        let directory = make_directory(&args.data_dir).map_err(|source| DevError::File {
            file: args.data_dir.clone(),
            source,
        })?;
        let mut settings: Vec<_> = args
            .set
            .iter()
            .map(|pair| {
                let (key, value) = pair.split_once('=')?;
                key.contains('.')
                    .then(|| (key.to_owned(), value.to_owned()))
            })
            .collect::<Option<_>>()
            .ok_or(DevError::SetSyntax)?;
        // The ports of a development cluster are automatic anyway, and differ between its nodes.
        settings.retain(|(key, value)| {
            !(key.starts_with("listen.") && value.eq_ignore_ascii_case("auto"))
        });
        let mut plan = Self {
            nodes: Vec::new(),
            settings,
            authority: None,
            _lock: lock(&directory)?,
            reservations: Reservations::default(),
            directory,
        };
        plan.refuse_other_size(args.nodes)?;
        for id in 1..=args.nodes {
            plan.add_node(id, args.base_port)?;
        }
        if let Some(given) = &args.archive {
            let url = plan.archive_url(given.as_deref())?;
            plan.settings.push((ARCHIVE_URL.key.to_owned(), url));
        }
        if args.tls {
            plan.certify()?;
        }
        Ok(plan)
    }

    /// A path becomes absolute, so that the settings files work from any directory.
    fn archive_url(&self, given: Option<&str>) -> Result<String, DevError> {
        let path = match given {
            Some(url) if url.contains("://") || url == "off" => return Ok(url.to_owned()),
            Some(path) => PathBuf::from(path),
            None => self.directory.join("archive"),
        };
        match std::path::absolute(&path) {
            Ok(path) => Ok(path.display().to_string()),
            Err(source) => Err(DevError::File { file: path, source }),
        }
    }

    fn add_node(&mut self, id: u16, base_port: u16) -> Result<(), DevError> {
        let wanted = OptionalPorts {
            connect: self.setting(LISTEN_CONNECT.key).is_none(),
            registry: self.setting(LISTEN_REGISTRY.key).is_none(),
            kafka: self.setting(LISTEN_KAFKA.key).is_none(),
        };
        let ports = match base_port {
            0 => NodePorts::free(wanted, &mut self.reservations).map_err(DevError::FreePorts)?,
            _ => NodePorts::from_first(base_port + PORT_STEP * (id - 1), wanted, &node_name(id)),
        };
        self.nodes.push(NodePlan {
            id,
            ports,
            directory: self.directory.clone(),
            certificate: None,
        });
        Ok(())
    }

    /// Issues a new certificate for each node. This happens at each start.
    fn certify(&mut self) -> Result<(), DevError> {
        let now = u64::try_from(SystemClock.now().as_millis()).unwrap_or_default();
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(now);
        let authority =
            DevAuthority::open(&self.directory.join("certs"), now, CERTIFICATE_LIFETIME)?;
        authority.renew()?;
        for node in &mut self.nodes {
            let domain = NodeDomain::new(NodeDomain::DEFAULT);
            let certificate = authority.issue(&IssuedFor::Node {
                node: NodeId::new(node.id.into()),
                domain: domain.expect("invariant: the default is a domain"),
                hosts: vec!["localhost".to_owned(), HOST.to_owned()],
            });
            node.certificate = Some(certificate?);
        }
        self.authority = Some(authority.file());
        Ok(())
    }

    /// The certificate authority that clients must trust, if TLS is enabled.
    pub(super) fn authority(&self) -> Option<&Path> {
        self.authority.as_deref()
    }

    /// The last value that `--set` gives this key.
    pub(super) fn setting(&self, key: &str) -> Option<&str> {
        let found = self.settings.iter().rfind(|(given, _)| given == key);
        found.map(|(_, value)| value.as_str())
    }

    /// Reads the settings files as the nodes will, so that the addresses include those of `--set`.
    pub(super) fn addresses(&self) -> Result<Addresses, DevError> {
        let mut configs = Vec::new();
        for node in &self.nodes {
            let mut sources = Sources {
                file: Some(node.settings_file()),
                environment: config::environment_of_process(),
                ..Sources::default()
            };
            sources
                .environment
                .retain(|(name, _)| is_passed_to_nodes(name));
            let loaded = config::load(&sources).map_err(|source| DevError::Settings {
                name: node.name(),
                source: Box::new(source),
            })?;
            configs.push(loaded.config);
        }
        Ok(Addresses::new(
            &configs,
            self.directory.clone(),
            self.authority.clone(),
        ))
    }

    /// Writes the settings of every node.
    pub(super) fn write(&self) -> Result<(), DevError> {
        self.write_secret_key()?;
        let secrets = self.secrets_directory();
        fs::create_dir_all(&secrets).map_err(|source| DevError::File {
            file: secrets,
            source,
        })?;
        for node in &self.nodes {
            let file = node.settings_file();
            fs::write(&file, self.settings_of(node).to_string())
                .map_err(|source| DevError::File { file, source })?;
        }
        Ok(())
    }

    /// The same for all nodes.
    fn secrets_directory(&self) -> PathBuf {
        self.directory.join("secrets")
    }

    fn secret_key_file(&self) -> PathBuf {
        self.directory.join("secret-key")
    }

    /// Writes a random key for the secrets of connectors, unless there is one from an earlier start.
    fn write_secret_key(&self) -> Result<(), DevError> {
        let file = self.secret_key_file();
        if file.exists() {
            return Ok(());
        }
        let halves =
            [uuid::Uuid::new_v4(), uuid::Uuid::new_v4()].map(|half| half.simple().to_string());
        let written = fs::OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&file)
            .and_then(|mut created| created.write_all(halves.concat().as_bytes()));
        written.map_err(|source| DevError::File { file, source })
    }

    fn settings_of(&self, node: &NodePlan) -> Table {
        let nodes = self.nodes.iter().map(|node| {
            let mut entry = Table::new();
            entry.insert("id".to_owned(), integer(node.id));
            entry.insert("peer".to_owned(), address(node.ports.peer).into());
            entry.insert("client".to_owned(), address(node.ports.client).into());
            Value::Table(entry)
        });
        let data = node.data_directory().display().to_string();
        let mut settings = Table::new();
        let mut set = |section: &str, name: &str, value: Value| {
            let section = settings
                .entry(section)
                .or_insert_with(|| Table::new().into());
            if let Value::Table(section) = section {
                section.insert(name.to_owned(), value);
            }
        };
        set("node", "id", integer(node.id));
        set("node", "data_dir", data.into());
        set("cluster", "name", "dev".into());
        set("cluster", "nodes", Value::Array(nodes.collect()));
        set("listen", "client", integer(node.ports.client));
        set("listen", "peer", integer(node.ports.peer));
        set("listen", "http", integer(node.ports.http));
        set("listen", "text", integer(node.ports.text));
        for (name, port) in [
            ("connect", node.ports.connect),
            ("registry", node.ports.registry),
            ("kafka", node.ports.kafka),
        ] {
            set("listen", name, port.map_or_else(|| "off".into(), integer));
        }
        // Endpoints and pages on this machine are what a developer has.
        set("outbound", "allowed_networks", "127.0.0.0/8,::1".into());
        set("http", "allowed_origins", LOCAL_PAGES.into());
        let secrets = self.secrets_directory().display().to_string();
        set("secrets", "directory", secrets.into());
        set(
            "secrets",
            "key_file",
            self.secret_key_file().display().to_string().into(),
        );
        if let (Some(files), Some(authority)) = (&node.certificate, &self.authority) {
            let path = |path: &Path| Value::from(path.display().to_string());
            set("tls", "certificate_file", path(&files.certificate));
            set("tls", "key_file", path(&files.key));
            set("tls", "ca_file", path(authority));
        }
        for (key, value) in &self.settings {
            if let Some((section, name)) = key.split_once('.') {
                set(section, name, node.own_value(key, value).into());
            }
        }
        settings
    }

    /// Refuses a different number of nodes, because the initial nodes of a cluster cannot change.
    fn refuse_other_size(&self, wanted: u16) -> Result<(), DevError> {
        let there = (1..=u16::MAX).take_while(|id| self.directory.join(node_name(*id)).is_dir());
        let found = there.count();
        if found == 0 || found == usize::from(wanted) {
            return Ok(());
        }
        Err(DevError::OtherSize {
            directory: self.directory.clone(),
            found,
        })
    }
}

impl NodePlan {
    pub(super) fn name(&self) -> String {
        node_name(self.id)
    }

    /// The nodes cannot share a port for Kafka's clients or tools, so a given port is that of the first node.
    fn own_value(&self, key: &str, value: &str) -> String {
        let keys = [
            LISTEN_CONNECT.key,
            LISTEN_REGISTRY.key,
            LISTEN_KAFKA.key,
            LISTEN_KAFKA_EXTERNAL.key,
        ];
        let (host, port) = value.split_at(value.rfind(':').map_or(0, |colon| colon + 1));
        let first = port.parse::<u16>().ok();
        let first = first.filter(|port| *port > 0 && keys.contains(&key));
        let own = first.and_then(|port| port.checked_add(PORT_STEP * (self.id - 1)));
        own.map_or_else(|| value.to_owned(), |port| format!("{host}{port}"))
    }

    pub(super) fn settings_file(&self) -> PathBuf {
        self.file("toml")
    }

    pub(super) fn log_file(&self) -> PathBuf {
        self.file("log")
    }

    pub(super) fn pid_file(&self) -> PathBuf {
        self.file("pid")
    }

    fn data_directory(&self) -> PathBuf {
        self.directory.join(self.name())
    }

    fn file(&self, extension: &str) -> PathBuf {
        self.directory.join(format!("{}.{extension}", self.name()))
    }
}

/// Environment variables with settings of a single node must not apply to all nodes. Secrets are no settings. The health
/// check of the image needs the ready file.
pub(super) fn is_passed_to_nodes(variable: &str) -> bool {
    !variable.trim_start_matches('_').starts_with("FLOTILLA_")
        || variable.starts_with("FLOTILLA_SECRET_")
        || variable == "FLOTILLA_NODE_READY_FILE"
}

fn node_name(id: u16) -> String {
    format!("node-{id}")
}

fn lock(directory: &Path) -> Result<File, DevError> {
    let directory = directory.to_path_buf();
    match lock_directory(&directory) {
        Ok(Some(lock)) => Ok(lock),
        Ok(None) => Err(DevError::InUse { directory }),
        Err(source) => Err(DevError::File {
            file: directory,
            source,
        }),
    }
}

/// Creates the directory if necessary. Returns its absolute path, so that the settings files work from any directory.
fn make_directory(directory: &Path) -> io::Result<PathBuf> {
    fs::create_dir_all(directory)?;
    directory.canonicalize()
}

fn address(port: u16) -> String {
    format!("{HOST}:{port}")
}

fn integer(number: u16) -> Value {
    Value::Integer(number.into())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use clap::Parser;

    use super::*;
    use crate::args::{Arguments, Command};
    use crate::dev::ports::CONNECT_DISTANCE;

    fn plan(directory: &Path, more: &[&str]) -> Result<Plan, DevError> {
        let directory = directory.to_str().unwrap();
        let fixed = ["flotilla", "dev", "--data-dir", directory];
        let arguments = fixed.iter().chain(more);
        let Command::Dev(args) = Arguments::parse_from(arguments).command else {
            panic!("dev was asked for");
        };
        Plan::make(&args)
    }

    #[test]
    fn planned_node_settings_are_valid() {
        let directory = tempfile::tempdir().unwrap();
        let more = ["--base-port", "17400", "--set", "raft.heartbeat_ms=50"];
        let plan = plan(directory.path(), &more).unwrap();
        plan.write().unwrap();
        assert_eq!(
            plan.addresses().unwrap().bootstrap(),
            "127.0.0.1:17400,127.0.0.1:17410,127.0.0.1:17420"
        );
        for node in &plan.nodes {
            let sources = Sources {
                file: Some(node.settings_file()),
                ..Sources::default()
            };
            let config = config::load(&sources).unwrap().config;
            assert_eq!(config.node.get(), u64::from(node.id));
            assert_eq!(config.cluster.nodes.len(), 3);
            assert_eq!(config.listen.peer.port, 17_401 + 10 * (node.id - 1));
            assert_eq!(
                config.addresses.client,
                format!("127.0.0.1:{}", node.ports.client)
            );
            let connect = config.listen.connect.map(|address| address.port);
            assert_eq!(connect, node.ports.connect);
            let registry = config.listen.registry.map(|address| address.port);
            assert_eq!(registry, node.ports.registry);
            let kafka = config.listen.kafka.map(|address| address.port);
            assert_eq!(kafka, node.ports.kafka);
            assert!(config.storage.data_dir.is_absolute());
            assert_eq!(config.raft.heartbeat_ms, 50);
        }
    }

    #[test]
    fn only_free_ports_serve_kafkas_clients_and_tools() {
        let taken = TcpListener::bind((HOST, 0)).unwrap();
        let port = taken.local_addr().unwrap().port();
        let base = (port - CONNECT_DISTANCE).to_string();
        let directory = tempfile::tempdir().unwrap();
        let more = ["--nodes", "2", "--base-port", &base];
        let ports = |more: &[&str]| {
            let plan = plan(directory.path(), more).unwrap();
            let ports = plan.nodes.iter().map(|node| node.ports.connect);
            ports.collect::<Vec<_>>()
        };
        assert_eq!(ports(&more)[0], None);
        drop(taken);
        assert_eq!(ports(&more)[0], Some(port));
        let off = [&more[..], &["--set", "listen.connect=off"]].concat();
        assert_eq!(ports(&off), [None, None]);
    }

    #[test]
    fn all_nodes_share_one_archive() {
        let directory = tempfile::tempdir().unwrap();
        let default = directory.path().canonicalize().unwrap().join("archive");
        for (more, url) in [
            (&["--archive"][..], default.to_str().unwrap()),
            (&["--archive", "s3://bucket/dev"], "s3://bucket/dev"),
        ] {
            let plan = plan(directory.path(), more).unwrap();
            for node in &plan.nodes {
                assert_eq!(plan.settings_of(node)["archive"]["url"].as_str(), Some(url));
            }
        }
    }

    #[test]
    fn given_kafka_port_is_that_of_the_first_node() {
        let directory = tempfile::tempdir().unwrap();
        let plan = plan(directory.path(), &["--set", "listen.kafka_external=29092"]).unwrap();
        let settings = plan.nodes.iter().map(|node| plan.settings_of(node));
        let ports = settings.map(|settings| settings["listen"]["kafka_external"].clone());
        assert!(ports.eq(["29092", "29102", "29112"].map(Value::from)));
    }

    #[test]
    fn node_count_of_an_existing_directory_cannot_change() {
        let directory = tempfile::tempdir().unwrap();
        for node in 1..=3 {
            fs::create_dir(directory.path().join(format!("node-{node}"))).unwrap();
        }
        assert!(plan(directory.path(), &["--nodes", "3"]).is_ok());
        let refused = plan(directory.path(), &["--nodes", "5"])
            .unwrap_err()
            .to_string();
        assert!(refused.contains("a cluster of 3 nodes"), "{refused}");
    }
}
