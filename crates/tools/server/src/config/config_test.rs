//! Settings from their sources to what the parts of a node are started with.

use std::fs;
use std::path::Path;
use std::time::Duration;

use flotilla_raft::RaftConfig;
use flotilla_storage::StorageConfig;
use tempfile::TempDir;

use super::{Loaded, ServerConfig, Sources, load, to_toml};
use crate::limits::{GRPC_CONNECTIONS_MAX, GRPC_HANDSHAKE_TIMEOUT_MS};

struct Case {
    directory: TempDir,
    sources: Sources,
}

impl Case {
    fn new() -> Self {
        let directory = TempDir::new().unwrap();
        let working_directory = directory.path().to_path_buf();
        Self {
            directory,
            sources: Sources {
                working_directory,
                ..Sources::default()
            },
        }
    }

    /// A node whose defaults are not lowered to fit its memory, on any machine.
    fn large() -> Self {
        Self::new().set("node.memory_bytes_max", "8589934592")
    }

    /// With a file in the working directory.
    fn with(self, name: &str, text: &str) -> Self {
        fs::write(self.directory.path().join(name), text).unwrap();
        self
    }

    /// With a file that is asked for.
    fn given(mut self, text: &str) -> Self {
        let file = self.directory.path().join("given.toml");
        fs::write(&file, text).unwrap();
        self.sources.file = Some(file);
        self
    }

    fn variable(mut self, name: &str, value: &str) -> Self {
        self.sources
            .environment
            .push((name.to_owned(), value.to_owned()));
        self
    }

    fn set(mut self, key: &str, value: &str) -> Self {
        self.sources
            .flags
            .push((key.to_owned(), value.to_owned(), "set"));
        self
    }

    fn in_container(mut self) -> Self {
        self.sources.is_container = true;
        self
    }

    fn load(&self) -> Loaded {
        load(&self.sources).unwrap()
    }

    fn config(&self) -> ServerConfig {
        self.load().config
    }

    fn refusal(&self) -> String {
        load(&self.sources).unwrap_err().to_string()
    }
}

#[test]
fn a_node_needs_no_settings_at_all() {
    let config = Case::new().config();
    assert_eq!(config.node.get(), 1);
    let storage = Case::large().config().storage;
    assert_eq!(storage, StorageConfig::for_directory("./data"));
    assert_eq!(
        format!("{:?}", Case::large().config().raft),
        format!("{:?}", RaftConfig::default())
    );
    assert_eq!(config.listen.client.to_string(), "127.0.0.1:7400");
    assert_eq!(config.listen.peer.to_string(), "127.0.0.1:7401");
    assert_eq!(config.listen.http.to_string(), "127.0.0.1:7402");
    assert_eq!(config.listen.text.to_string(), "127.0.0.1:7403");
    assert_eq!(config.listen.connect, None);
    assert_eq!(config.cluster.nodes.len(), 1);
    assert_eq!(config.addresses.client, "127.0.0.1:7400");
    // Many load balancers keep idle connections for a minute.
    assert!(config.http.idle_limit.as_secs() > 60);
}

#[test]
fn broker_defaults_are_those_of_the_broker() {
    let ours = Case::large().config();
    let theirs = flotilla_broker::BrokerConfig::new(ours.cluster.id, ours.addresses.clone());
    let broker = &ours.broker;
    let bytes_max = theirs.produce_bytes_in_flight_max;
    assert_eq!(broker.produce_bytes_in_flight_max, bytes_max);
    assert_eq!(broker.retention_check_ms, theirs.retention_check_ms);
    assert_eq!(broker.leader_balance_ms, theirs.leader_balance_ms);
    let memory_bytes = theirs.compaction_memory_bytes;
    assert_eq!(broker.compaction_memory_bytes, memory_bytes);
    let expected_ms = theirs.leader_balance_patience_ms;
    assert_eq!(broker.leader_balance_patience_ms, expected_ms);
    assert_eq!(ours.broker.moves_max, theirs.moves_max);
    let timeout_ms_max = theirs.transaction_timeout_ms_max;
    assert_eq!(ours.broker.transaction_timeout_ms_max, timeout_ms_max);
    assert_eq!(
        ours.stop.drain_limit.as_millis(),
        u128::from(theirs.shutdown_limit_ms)
    );
}

#[test]
fn connection_defaults_equal_the_documented_limits() {
    let ours = Case::large().config().connections;
    assert_eq!(ours.connections_max, GRPC_CONNECTIONS_MAX);
    assert_eq!(
        ours.handshake_limit,
        Duration::from_millis(GRPC_HANDSHAKE_TIMEOUT_MS)
    );
}

#[test]
fn flags_win_over_variables_over_files_over_defaults() {
    let file = "[raft]\nheartbeat_ms = 50\nelection_min_ms = 250\nsave_interval_ms = 2000\n";
    let case = Case::new()
        .given(file)
        .variable("FLOTILLA_RAFT_HEARTBEAT_MS", "60")
        .variable("FLOTILLA_RAFT_ELECTION_MIN_MS", "260")
        .set("raft.heartbeat_ms", "70");
    let raft = case.config().raft;
    assert_eq!(raft.heartbeat_ms, 70, "the flag");
    assert_eq!(raft.election_min_ms, 260, "the variable");
    assert_eq!(raft.save_interval_ms, 2_000, "the file");
    let default = RaftConfig::default().election_max_ms;
    assert_eq!(raft.election_max_ms, default, "the default");
}

#[test]
fn an_unknown_key_is_refused_with_the_nearest_one() {
    let refusal = Case::new()
        .given("[storage]\nsegment_byte_target = 1\n")
        .refusal();
    assert!(
        refusal.contains("unknown setting storage.segment_byte_target"),
        "{refusal}"
    );
    assert!(refusal.contains("given.toml"), "{refusal}");
    assert!(
        refusal.ends_with("did you mean storage.segment_bytes_target?"),
        "{refusal}"
    );

    let refusal = Case::new().given("[zebra]\nx = 1\n").refusal();
    assert!(refusal.contains("unknown setting zebra.x"), "{refusal}");
    assert!(!refusal.contains("did you mean"), "{refusal}");

    let refusal = Case::new().given("node_id = 1\n").refusal();
    assert!(refusal.ends_with("did you mean node.id?"), "{refusal}");

    let refusal = Case::new().set("log.fromat", "json").refusal();
    assert!(
        refusal.contains("(given with --set); did you mean log.format?"),
        "{refusal}"
    );

    let nodes = "[[cluster.nodes]]\nid = 1\npear = \"a:1\"\n";
    let refusal = Case::new().given(nodes).refusal();
    assert!(
        refusal.ends_with("did you mean cluster.nodes.peer?"),
        "{refusal}"
    );
}

#[test]
fn invalid_value_is_refused_with_its_source_and_the_expected_form() {
    let cases = [
        (
            "[node]\nid = 0\n",
            "node.id cannot be 0 (in ",
            "a number from 1",
        ),
        (
            "[node]\nid = \"one\"\n",
            "node.id cannot be \"one\"",
            "a number from 1",
        ),
        (
            "[raft]\nheartbeat_ms = 1\n",
            "heartbeat_ms cannot be 1",
            "milliseconds from 10 to 3600000",
        ),
        (
            "[log]\nformat = \"xml\"\n",
            "cannot be \"xml\"",
            "\"text\" or \"json\"",
        ),
        (
            "[listen]\nclient = \"a b\"\n",
            "listen.client cannot be \"a b\"",
            "\"host:port\"",
        ),
        (
            "[listen]\nhttp = 70000\n",
            "listen.http cannot be 70000",
            "a port",
        ),
        (
            "[node]\ndata_dir = true\n",
            "node.data_dir cannot be true",
            "a path",
        ),
        (
            "[broker]\nleader_balance_ms = \"never\"\n",
            "cannot be \"never\"",
            "or \"off\"",
        ),
        (
            "[log]\nlevel = \"inof\"\n",
            "log.level cannot be \"inof\"",
            "error, warn, info",
        ),
        (
            "[cluster]\nnodes = []\n",
            "cluster.nodes cannot be",
            "a list of",
        ),
        (
            "[cluster]\nnodes = [{id = 1, peer = 7401}]\n",
            "cluster.nodes cannot be",
            "a list of",
        ),
    ];
    for (file, place, taken) in cases {
        let refusal = Case::new().given(file).refusal();
        assert!(refusal.contains(place), "{file:?}: {refusal}");
        assert!(refusal.contains(taken), "{file:?}: {refusal}");
    }
    let refusal = Case::new().variable("FLOTILLA_NODE_ID", "-1").refusal();
    assert!(
        refusal.contains("(in the environment variable FLOTILLA_NODE_ID)"),
        "{refusal}"
    );
}

#[test]
fn a_file_that_is_missing_or_broken_is_named() {
    let mut case = Case::new();
    case.sources.file = Some(case.directory.path().join("absent.toml"));
    assert!(case.refusal().contains("absent.toml"));
    let refusal = Case::new().given("[node\n").refusal();
    assert!(
        refusal.contains("given.toml is not valid TOML"),
        "{refusal}"
    );
}

#[test]
fn settings_that_contradict_each_other_are_refused() {
    let refusal = Case::new().set("raft.election_min_ms", "9000").refusal();
    assert!(
        refusal.contains("raft.election_min_ms is 9000"),
        "{refusal}"
    );
    assert!(
        refusal.contains("be less than raft.election_max_ms"),
        "{refusal}"
    );

    let refusal = Case::new()
        .set("storage.journal_bytes_max", "5000000")
        .refusal();
    assert!(
        refusal.starts_with("storage.journal_bytes_max is 5000000"),
        "{refusal}"
    );

    let refusal = Case::new().set("listen.http", "7400").refusal();
    assert_eq!(
        refusal,
        "listen.client and listen.http are both 127.0.0.1:7400: use different ports"
    );
}

const THREE_NODES: &str = r#"
[node]
id = 2
[cluster]
name = "orders"
nodes = [
  { id = 3, peer = "node3", client = "outside:9003" },
  { id = 1, peer = "node1:7401" },
  { id = 2, peer = "node2:7411" },
]
[listen]
host = "0.0.0.0"
client = 7410
"#;

#[test]
fn a_cluster_is_listed_the_same_on_every_node() {
    let config = Case::new().given(THREE_NODES).config();
    let nodes: Vec<_> = config
        .cluster
        .nodes
        .iter()
        .map(|node| node.id.get())
        .collect();
    assert_eq!(nodes, [1, 2, 3]);
    assert_eq!(config.cluster.nodes[2].peer.to_string(), "node3:7401");
    assert_eq!(config.cluster.nodes[2].client.to_string(), "outside:9003");
    assert_eq!(config.addresses.peer, "node2:7411");
    assert_eq!(config.addresses.client, "node2:7410");
    assert_eq!(config.listen.peer.to_string(), "0.0.0.0:7401");

    let refusal = Case::new().given(THREE_NODES).set("node.id", "4").refusal();
    assert!(
        refusal.contains("node.id is 4, but cluster.nodes lists only 1, 2, 3"),
        "{refusal}"
    );
    let twice = Case::new().set("cluster.nodes", "1=a:1,1=b:1").refusal();
    assert_eq!(twice, "node 1 is listed twice in cluster.nodes");
}

#[test]
fn a_node_that_joins_lists_no_other_nodes() {
    let join = "node1:7401, node2:7401";
    let case = Case::new().set("cluster.join", join).set("node.id", "4");
    let config = case.config();
    let addresses: Vec<_> = config
        .cluster
        .join
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(addresses, ["node1:7401", "node2:7401"]);
    assert_eq!(config.cluster.nodes.len(), 1);

    let refusal = Case::new()
        .given(THREE_NODES)
        .set("cluster.join", join)
        .refusal();
    assert!(refusal.contains("cannot be combined"), "{refusal}");
    let refusal = Case::new().set("cluster.join", "7401").refusal();
    assert!(refusal.contains("cluster.join cannot be"), "{refusal}");
    assert!(
        Case::new()
            .set("cluster.join", "off")
            .config()
            .cluster
            .join
            .is_empty()
    );
}

#[test]
fn a_cluster_can_be_listed_in_one_line() {
    let line = "1=node1:7401/outside:9001,2=node2";
    let config = Case::new()
        .variable("FLOTILLA_CLUSTER_NODES", line)
        .config();
    assert_eq!(config.addresses.client, "outside:9001");
    assert_eq!(config.cluster.nodes[1].peer.to_string(), "node2:7401");
}

#[test]
fn wildcard_listen_address_requires_an_advertised_address() {
    let open = Case::new().set("listen.host", "0.0.0.0");
    let refusal = open.refusal();
    assert!(
        refusal.contains("listen.client is 0.0.0.0:7400"),
        "{refusal}"
    );
    assert!(
        refusal.contains("advertise.client (--advertise-client HOST)"),
        "{refusal}"
    );

    let config = open.set("advertise.client", "broker.example").config();
    assert_eq!(config.addresses.client, "broker.example:7400");
    assert_eq!(config.addresses.peer, "broker.example:7401");
}

#[test]
fn the_cluster_id_follows_from_the_name_alone() {
    let first = Case::new().config().cluster.id;
    assert_eq!(first, Case::new().set("node.id", "7").config().cluster.id);
    assert_ne!(
        first,
        Case::new().set("cluster.name", "other").config().cluster.id
    );
    // Data directories hold it, so it must be the same in every version.
    assert_eq!(first.to_string(), "113fbcfc8af95ed388524bc123f13ba8");
}

#[test]
fn printed_settings_round_trip() {
    let config = Case::new()
        .given(THREE_NODES)
        .set("broker.leader_balance_ms", "off")
        .config();
    let printed = to_toml(&config);
    let again = Case::new().given(&printed).config();
    assert_eq!(format!("{again:?}"), format!("{config:?}"));
    assert!(
        printed
            .lines()
            .all(|line| !line.starts_with('#') || line.len() <= 100)
    );
    for setting in super::settings::ALL {
        let name = setting.key().split_once('.').unwrap().1;
        assert!(
            printed.contains(&format!("\n{name} = ")),
            "{}",
            setting.key()
        );
    }
}

#[test]
fn existing_config_json_is_used_unchanged() {
    let file =
        r#"{"server": {"host": "localhost", "port": 9090}, "storage": {"path": "./messages"}}"#;
    let case = Case::new().with("config.json", file);
    let config = case.config();
    assert_eq!(config.listen.text.to_string(), "localhost:9090");
    assert_eq!(config.storage.data_dir, Path::new("./messages"));
    assert_eq!(config.listen.client.to_string(), "127.0.0.1:7400");
    let loaded = case.load();
    assert!(loaded.files[0].ends_with("config.json"));
    assert!(loaded.warnings.is_empty(), "{:?}", loaded.warnings);

    let text_port = Case::new()
        .with("config.json", r#"{"server": {"port": "9091"}}"#)
        .config();
    assert_eq!(text_port.listen.text.to_string(), "127.0.0.1:9091");
    assert_eq!(text_port.storage.data_dir, Path::new("./data"));

    let everywhere = r#"{"server": {"host": "", "port": 9092}}"#;
    let everywhere = Case::new().with("config.json", everywhere).config();
    assert_eq!(everywhere.listen.text.to_string(), "127.0.0.1:9092");

    let refusal = Case::new()
        .with("config.json", r#"{"server": {"port": "http"}}"#)
        .refusal();
    assert!(refusal.contains("config.json"), "{refusal}");
}

#[test]
fn file_extension_selects_the_format() {
    let given = |name: &str, text: &str| {
        let mut case = Case::new().with(name, text);
        case.sources.file = Some(case.directory.path().join(name));
        case.sources.working_directory = "elsewhere".into();
        case
    };
    let json = given("seed.json", r#"{"storage": {"path": "messages"}}"#);
    assert_eq!(json.config().storage.data_dir, Path::new("messages"));
    let yaml = given("seed.yaml", "server:\n  grpc_port: \"9000\"\n");
    assert_eq!(yaml.config().listen.client.to_string(), "127.0.0.1:9000");
    let mut missing = Case::new();
    missing.sources.file = Some("missing.json".into());
    assert!(missing.refusal().contains("missing.json"));
}

#[test]
fn existing_config_yaml_is_used_unchanged() {
    let file = r#"# config.yaml
server:
  grpc_port: "9000"
  http_port: 8080

repositories:
  postgres:
    host: "localhost"
    port: "5432"
"#;
    let loaded = Case::new().with("config.yaml", file).load();
    assert_eq!(loaded.config.listen.client.to_string(), "127.0.0.1:9000");
    assert_eq!(loaded.config.listen.http.to_string(), "127.0.0.1:8080");
    assert_eq!(loaded.warnings.len(), 1);
    assert!(
        loaded.warnings[0].contains("repositories"),
        "{}",
        loaded.warnings[0]
    );

    let empty = Case::new().with("config.yaml", "").load();
    assert_eq!(empty.config.listen.client.to_string(), "127.0.0.1:7400");
}

/// Goal: a broken file that may belong to another program is reported and does not stop the start, unless it is asked
/// for by name.
#[test]
fn invalid_implicit_file_is_ignored() {
    let twice = r#"{"server": {"port": 9090, "port": 9091}}"#;
    for (name, text, reason) in [
        ("config.json", "{", "config.json is not valid JSON"),
        ("config.json", twice, "duplicate key \"port\""),
        (
            "config.yaml",
            "server: [\n",
            "config.yaml is not valid YAML",
        ),
    ] {
        let loaded = Case::new().with(name, text).load();
        assert_eq!(loaded.config.listen.text.to_string(), "127.0.0.1:7403");
        let [warning] = &loaded.warnings[..] else {
            panic!("{:?}", loaded.warnings);
        };
        assert!(warning.contains(reason), "{warning}");
        assert!(warning.ends_with("it is not used"), "{warning}");
        let refusal = named(name, text.as_bytes()).refusal();
        assert!(refusal.contains(reason), "{refusal}");
    }
}

#[test]
fn duplicate_keys_are_refused_in_every_format() {
    for (name, text) in [
        ("own.json", r#"{"node": {"id": 1, "id": 2}}"#),
        ("own.yaml", "node:\n  id: 1\n  id: 2\n"),
        ("own.toml", "[node]\nid = 1\nid = 2\n"),
    ] {
        let refusal = named(name, text.as_bytes()).refusal();
        let is_named = ["duplicate key", "written twice"].map(|words| refusal.contains(words));
        assert!(
            refusal.contains(name) && is_named.contains(&true),
            "{refusal}"
        );
    }
}

#[test]
fn files_of_the_working_directory_are_read_only_when_none_is_asked_for() {
    let case = Case::new()
        .with(
            "config.yaml",
            "server:\n  grpc_port: 9000\n  http_port: 9002\n",
        )
        .with("flotilla.toml", "[listen]\nclient = 9100\n");
    let config = case.config();
    assert_eq!(config.listen.client.port, 9_100, "our own file wins");
    assert_eq!(config.listen.http.port, 9_002);

    let config = case.given("[node]\nid = 5\n").config();
    assert_eq!(config.listen.client.port, 7_400);
    assert_eq!(config.listen.http.port, 7_402);
}

#[test]
fn issuers_are_a_list_of_tables_in_a_file() {
    let written = "[auth]\nenabled = \"on\"\nissuers = [{ issuer = \"https://id.example/oidc\", \
                   audiences = \"a,b\", algorithms = \"ES384\", principal_claim = \"azp\" }]\n";
    let config = Case::new().given(written).load().config;
    let issuers = config.auth.unwrap().issuers;
    assert_eq!(issuers.len(), 1);
    assert_eq!(issuers[0].principal_claim.as_deref(), Some("azp"));
    let misspelt = written.replace("audiences", "audience");
    let refused = Case::new().given(&misspelt).refusal();
    assert!(
        refused.contains("auth.issuers.audience") && refused.contains("auth.issuers.audiences?"),
        "{refused}"
    );
}

#[test]
fn certificate_requires_a_key_and_an_authority() {
    let missing = |set: &[&str]| {
        let keys = set.iter().map(|name| format!("tls.{name}"));
        let case = keys.fold(Case::new(), |case, key| case.set(&key, "file.pem"));
        case.refusal()
    };
    for (set, lacking) in [
        (&["certificate_file"][..], "tls.key_file"),
        (&["key_file", "ca_file"], "tls.certificate_file"),
        (&["certificate_file", "key_file"], "tls.ca_file"),
        (&["public_certificate_file"], "tls.public_key_file"),
        (
            &["public_certificate_file", "public_key_file"],
            "tls.certificate_file",
        ),
    ] {
        let refused = missing(set);
        assert!(
            refused.starts_with(&format!("{lacking} is missing")),
            "{refused}"
        );
    }
    let refused = missing(&["certificate_file", "key_file", "ca_file"]);
    assert!(refused.contains("cannot read file.pem"), "{refused}");
    let refused = Case::new().set("tls.node_domain", "Not A Domain").refusal();
    assert!(refused.contains("not a valid domain"), "{refused}");
}

/// A file that is asked for by name.
fn named(name: &str, bytes: &[u8]) -> Case {
    let mut case = Case::new();
    let file = case.directory.path().join(name);
    fs::write(&file, bytes).unwrap();
    case.sources.file = Some(file);
    case
}

#[test]
fn a_config_json_of_another_program_is_left_alone() {
    let shop = r#"{"name": "shop", "server": {"host": "0.0.0.0", "port": 3000},
        "storage": {"path": "uploads"}, "db": {"url": "x"}}"#;
    let loaded = Case::new().with("config.json", shop).load();
    assert_eq!(loaded.config.listen.text.to_string(), "127.0.0.1:7403");
    assert_eq!(loaded.config.storage.data_dir, Path::new("./data"));
    assert!(loaded.files.is_empty());
    let [warning] = &loaded.warnings[..] else {
        panic!("{:?}", loaded.warnings);
    };
    assert!(
        warning.contains("db") && warning.contains("name"),
        "{warning}"
    );

    let config = named("config.json", shop.as_bytes()).config();
    assert_eq!(config.listen.text.to_string(), "0.0.0.0:3000");
    let yaml = "server:\n  http_port: 8080\nlogging: debug\n";
    let config = Case::new().with("config.yaml", yaml).config();
    assert_eq!(config.listen.http.port, 7_402);
}

#[test]
fn implicit_file_opens_no_port_to_other_machines() {
    let everywhere = r#"{"server": {"host": "0.0.0.0", "port": 9090}}"#;
    let loaded = Case::new().with("config.json", everywhere).load();
    assert_eq!(loaded.config.listen.text.to_string(), "127.0.0.1:9090");
    assert!(
        loaded.warnings[0].contains("only this machine can connect"),
        "{:?}",
        loaded.warnings
    );
}

#[test]
fn own_settings_can_be_yaml_or_json() {
    let yaml = "node:
  id: 2
  data_dir: /var/lib/flotilla
cluster:
  name: shop
  nodes: 1=10.0.0.1,2=10.0.0.2,3=10.0.0.3
listen:
  host: 10.0.0.2
storage:
  journal_bytes_max: 2.147483648e+09
auth:
  enabled: off
  issuers:
    - issuer: https://id.example
";
    let config = named("node-2.yaml", yaml.as_bytes()).config();
    assert_eq!(config.node.get(), 2);
    assert_eq!(config.cluster.nodes.len(), 3);
    assert_eq!(config.listen.client.to_string(), "10.0.0.2:7400");
    assert_eq!(config.storage.journal_bytes_max, 2 << 30);
    let json = r#"{"node": {"id": 3}, "cluster": {"nodes": [{"id": 3, "peer": "a"}]}}"#;
    assert_eq!(named("node.json", json.as_bytes()).config().node.get(), 3);

    for (name, text, expected) in [
        ("a.yaml", "node: {di: 2}", "unknown setting node.di (in "),
        (
            "a.yaml",
            "node:\n  id: 1\n  id: 2\n",
            "line 3: duplicate key id",
        ),
        (
            "a.json",
            "{\"name\": \"shop\"}",
            "unknown setting name (in ",
        ),
        ("a.json", "[]", "contains no settings"),
        ("a.yaml", "node: {id: 1.5}", "node.id cannot be 1.5"),
    ] {
        let refusal = named(name, text.as_bytes()).refusal();
        assert!(refusal.contains(expected), "{text}: {refusal}");
    }
    assert_eq!(named("a.yml", b"# nothing\n").config().node.get(), 1);
}

#[test]
fn empty_sections_are_accepted() {
    let config = named("a.yaml", b"cluster:\nnode:\n  id: 7\n").config();
    assert_eq!(config.node.get(), 7);
}

#[test]
fn toml_errors_name_a_no_break_space() {
    let refusal = named("a.toml", "[node]\nid =\u{a0}7\n".as_bytes()).refusal();
    assert!(refusal.contains("no-break space"), "{refusal}");
}

#[test]
fn windows_encodings_are_accepted() {
    for (name, text) in [
        ("a.toml", "[node]\r\nid = 7\r\n"),
        ("a.yaml", "node:\r\n  id: 7\r\n"),
        ("a.json", "{\"node\": {\"id\": 7}}\r\n"),
    ] {
        let marked = format!("\u{feff}{text}");
        let units = marked.encode_utf16();
        let utf_16: Vec<u8> = units.clone().flat_map(u16::to_le_bytes).collect();
        let utf_16_be: Vec<u8> = units.flat_map(u16::to_be_bytes).collect();
        for bytes in [text.as_bytes(), marked.as_bytes(), &utf_16, &utf_16_be] {
            assert_eq!(
                named(name, bytes).config().node.get(),
                7,
                "{name}: {bytes:?}"
            );
        }
    }
    let case = Case::new().with("config.json", "\u{feff}{\"server\":{\"port\":\"9091\"}}");
    assert_eq!(case.config().listen.text.port, 9_091);
    let refusal = named("a.toml", b"[node]\n# \xe4").refusal();
    assert!(refusal.ends_with("a.toml is not a text file"), "{refusal}");
}

#[test]
fn files_may_name_variables_and_the_home_directory() {
    let file = "[cluster]\nname = \"${CLUSTER_NAME}\"\n[node]\ndata_dir = \"~/flotilla-data\"\n";
    let case = Case::new()
        .given(file)
        .variable("HOME", "/home/ann")
        .variable("CLUSTER_NAME", "shop");
    let config = case.config();
    assert_eq!(config.cluster.name, "shop");
    assert_eq!(
        config.storage.data_dir,
        Path::new("/home/ann/flotilla-data")
    );
    let refusal = Case::new().given(file).refusal();
    assert!(
        refusal.starts_with("cannot expand the value of cluster.name (in "),
        "{refusal}"
    );

    // The shell leaves this one alone in --data-dir=~/x, and it has looked for variables itself.
    let flags = Case::new()
        .variable("HOME", "/home/ann")
        .set("node.data_dir", "~/x")
        .set("cluster.name", "${x}");
    assert_eq!(flags.config().storage.data_dir, Path::new("/home/ann/x"));
    assert_eq!(flags.config().cluster.name, "${x}");
    let printed = to_toml(&flags.config());
    assert_eq!(Case::new().given(&printed).config().cluster.name, "${x}");
}

#[test]
fn node_lists_tolerate_spaces_and_trailing_commas() {
    let nodes = " 1 = node1:7401 , 2=node2/ outside:9001,\n";
    let config = Case::new().set("cluster.nodes", nodes).config();
    assert_eq!(config.cluster.nodes[1].peer.to_string(), "node2:7401");
    assert_eq!(config.cluster.nodes[1].client.to_string(), "outside:9001");
    let config = Case::new()
        .set("cluster.join", "node1, node2:7411,")
        .config();
    let join: Vec<_> = config
        .cluster
        .join
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(join, ["node1:7401", "node2:7411"]);
    let refusal = Case::new().set("cluster.join", ",").refusal();
    assert!(refusal.contains("cluster.join"), "{refusal}");
}

#[test]
fn a_profile_decides_what_tokens_must_contain_unless_it_is_set() {
    let issuer = "[auth]\nenabled = \"on\"\nissuers = \"https://login.example.com\"\n";
    let auth = |more: &str| {
        let case = Case::new().given(&format!("{issuer}{more}"));
        case.config().auth.unwrap()
    };
    let kbroker = auth("");
    assert_eq!(kbroker.issuers[0].audiences, ["kbroker-inbox"]);
    let scope = kbroker.publish_scope.as_deref();
    assert_eq!(scope, Some("kbroker-inbox.event-publish"));

    let other = auth("profile = \"none\"\naudience = \"https://events.example.com\"\n");
    assert_eq!(other.issuers[0].audiences, ["https://events.example.com"]);
    assert_eq!(other.publish_scope, None);

    let missing = format!("{issuer}profile = \"none\"\n");
    let error = Case::new().given(&missing).refusal();
    assert!(error.contains("auth.audience has to be set"), "{error}");
}

#[test]
fn settings_of_earlier_releases_keep_their_names() {
    let case = Case::new().given("[doors]\npublish_limit_ms = 1234\n");
    assert_eq!(case.config().publish_limit.as_millis(), 1_234);
}

#[test]
fn the_interface_of_kafka_connect_has_its_usual_port() {
    let listen = Case::new().set("listen.connect", "on").config().listen;
    assert_eq!(listen.connect.unwrap().to_string(), "127.0.0.1:8083");
}

#[test]
fn schema_registry_listens_by_default_only_in_a_container() {
    assert_eq!(Case::new().config().listen.registry, None);
    let listen = Case::new().in_container().config().listen;
    assert_eq!(listen.registry.unwrap().to_string(), "0.0.0.0:8081");
    assert!(listen.automatic.contains(&"listen.registry"));
}

#[test]
fn no_single_setting_closes_the_ports_of_a_container() {
    for (key, value) in [
        ("log.level", "debug"),
        ("listen.kafka", "9092"),
        ("listen.connect", "on"),
        ("listen.host", "0.0.0.0"),
        ("advertise.client", "32771"),
        ("cluster.name", "shop"),
        ("node.id", "7"),
    ] {
        let config = Case::new().in_container().set(key, value).config();
        assert_eq!(config.listen.http.to_string(), "0.0.0.0:7402", "{key}");
        assert_eq!(
            config.listen.kafka.unwrap().to_string(),
            "0.0.0.0:9092",
            "{key}"
        );
        assert_eq!(
            config.kafka.advertised.to_string(),
            "127.0.0.1:9092",
            "{key}"
        );
    }
}

#[test]
fn explicit_settings_override_the_defaults_of_a_container() {
    let file = "[listen]\nhost = '127.0.0.1'\nkafka = 'off'";
    let config = Case::new().in_container().given(file).config();
    assert!(config.listen.is_loopback());
    assert_eq!(config.listen.kafka, None);
    let config = Case::new()
        .in_container()
        .set("listen.client", "127.0.0.1")
        .config();
    assert!(config.listen.kafka.unwrap().is_loopback());
    let listed = Case::new()
        .in_container()
        .set("cluster.nodes", "1=a,2=b")
        .config();
    assert_eq!(listed.kafka.advertised.to_string(), "a:9092");
}

#[test]
fn container_that_joins_other_machines_needs_its_address() {
    let refusal = Case::new()
        .in_container()
        .set("cluster.join", "a")
        .refusal();
    assert!(refusal.contains("advertise.client"), "{refusal}");
}

#[test]
fn container_that_opens_only_its_peer_port_joins_with_a_warning() {
    let loaded = Case::new()
        .in_container()
        .set("cluster.join", "192.0.2.1")
        .set("listen.peer", "192.0.2.4")
        .load();
    assert_eq!(loaded.config.addresses.peer, "192.0.2.4:7401");
    assert!(loaded.config.listen.client.is_loopback());
    assert!(loaded.config.listen.http.is_loopback());
    assert_eq!(loaded.config.listen.kafka, None);
    assert!(loaded.warnings.concat().contains("set advertise.client"));
}

#[test]
fn all_interfaces_cannot_be_advertised() {
    for key in ["advertise.client", "advertise.kafka"] {
        let refusal = Case::new().in_container().set(key, "0.0.0.0").refusal();
        assert!(
            refusal.starts_with(&format!("{key} cannot be 0.0.0.0")),
            "{refusal}"
        );
    }
}

#[test]
fn automatic_port_stays_automatic_when_it_is_printed() {
    let config = Case::new()
        .set("listen.kafka", "auto")
        .set("listen.http", "9092")
        .config();
    let read_again = Case::new().given(&to_toml(&config)).config();
    assert_eq!(read_again.listen.automatic, ["listen.kafka"]);
}

#[test]
fn durations_and_sizes_may_have_units() {
    let case = Case::large()
        .set("http.body_limit_ms", "1m30s")
        .set("http.body_bytes_max", "2Mi");
    assert_eq!(case.config().http.body_limit.as_secs(), 90);
    assert_eq!(case.config().http.body_bytes_max, 2 << 20);
}
