//! Checks the repository against its own rules. This file contains the tables, and applies the rules to the files.

use crate::manifests::{self, Manifest, Rows};
use crate::{RustFile, TextFile, Workspace, assert_none, cycles, documents, sources, words};

/// The folders in `crates`, each with the folders whose crates it may use.
const FOLDERS: &Rows<'_> = &[
    ("base", &[]),
    ("log", &["base"]),
    ("broker", &["base", "log"]),
    ("sdk", &["base"]),
    ("interfaces", &["base", "sdk"]),
    ("workers", &["base", "sdk"]),
    (
        "tools",
        &["base", "log", "broker", "sdk", "interfaces", "workers"],
    ),
];

/// The dependencies between our crates: each crate, with the crates that it uses.
#[rustfmt::skip]
const DEPENDENCIES: &Rows<'_> = &[
    // base
    ("archive", &["batch", "encoding", "protocol", "types"]),
    ("avro", &["json"]),
    ("batch", &["types"]),
    ("cdc-config", &["encoding", "json", "regex-cost"]),
    ("compute", &["types"]),
    ("config", &["batch", "encoding", "types"]),
    ("dial", &["encoding"]),
    ("encoding", &[]),
    ("filter", &["batch", "json", "types"]),
    ("formats", &["avro", "json", "protobuf", "schema", "types"]),
    ("identity", &["compute", "encoding", "json", "types"]),
    ("json", &[]),
    ("local", &["pages", "protocol", "types"]),
    ("net", &["dial", "encoding", "types"]),
    ("otlp", &["batch", "net", "protocol", "types"]),
    ("pages", &[]),
    ("protobuf", &["json"]),
    ("protocol", &["batch", "config", "types"]),
    ("quota", &["config", "protocol", "types"]),
    ("regex-cost", &[]),
    ("schema", &["json", "regex-cost", "types"]),
    ("secrets", &["encoding"]),
    ("types", &[]),
    // log
    ("raft", &["batch", "compute", "config", "net", "pages", "protocol", "state", "storage", "types"]),
    ("state", &["batch", "config", "types"]),
    ("storage", &["pages", "types"]),
    // broker
    ("broker", &["archive", "batch", "cdc-config", "compute", "config", "filter", "formats", "identity", "local", "net", "otlp", "pages", "protocol", "quota", "raft", "regex-cost", "schema", "secrets", "state", "types"]),
    // sdk
    ("client", &["batch", "compute", "config", "dial", "kbroker-config", "protocol", "types"]),
    ("codec", &["client", "compute", "formats", "json", "types"]),
    ("kbroker-config", &[]),
    ("receiver", &["identity", "kbroker-config", "types"]),
    ("selection", &["client", "codec", "compute", "config", "filter", "json", "types"]),
    ("services", &["client", "encoding", "protocol", "types"]),
    // interfaces
    ("api-json", &["client", "doctor", "selection"]),
    ("doctor", &["client", "codec", "config", "filter", "selection", "types"]),
    ("http", &["api-json", "cdc-config", "client", "codec", "compute", "config", "doctor", "filter", "identity", "ingress", "json", "net", "selection", "types"]),
    ("ingress", &["client", "identity", "net", "quota", "types"]),
    ("kafka", &["batch", "client", "config", "identity", "ingress", "local", "net", "pages", "types"]),
    ("text", &["client", "ingress", "net", "types"]),
    // workers
    ("cdc", &["avro", "cdc-config", "client", "codec", "compute", "formats", "json", "net", "postgres", "protocol", "secrets", "transforms", "types", "worker"]),
    ("monitor", &["client"]),
    ("postgres", &["net", "types"]),
    ("push", &["client", "compute", "config", "filter", "local", "net", "otlp", "protocol", "secrets", "selection", "types", "worker"]),
    ("scheduler", &["batch", "client", "protocol", "types", "worker"]),
    ("transforms", &["avro", "cdc-config", "json"]),
    ("worker", &["client", "types"]),
    // tools
    ("cli", &["api-json", "archive", "batch", "cdc-config", "client", "codec", "config", "doctor", "encoding", "formats", "identity", "import", "json", "net", "schema", "selection", "state", "types"]),
    ("import", &["batch", "cdc-config", "client", "config", "encoding", "net", "types"]),
    ("server", &["archive", "broker", "cdc", "cli", "client", "config", "encoding", "http", "ingress", "json", "kafka", "monitor", "net", "otlp", "push", "raft", "scheduler", "secrets", "storage", "text", "types"]),
];

/// Third-party crates that only some of our crates may use.
const OWNERS: &Rows<'_> = &[
    ("anyhow", &["server", "cli"]),
    ("axum", &["http", "receiver", "services"]),
    ("cel", &["filter"]),
    ("clap", &["cli", "server"]),
    ("clap_complete", &["cli"]),
    ("clap_mangen", &["cli"]),
    ("fallible-iterator", &["postgres"]),
    ("ipnet", &["net"]),
    ("jsonschema", &["schema"]),
    ("jsonwebtoken", &["identity"]),
    ("object_store", &["archive"]),
    ("openraft", &["raft"]),
    ("openraft-macros", &["raft"]),
    ("openraft-rt", &["raft"]),
    ("openraft-rt-tokio", &["raft"]),
    ("opentelemetry-proto", &["otlp"]),
    ("pkcs8", &["import", "net"]),
    ("postgres-protocol", &["postgres"]),
    ("prometheus", &["monitor", "services"]),
    ("prost", &["protocol", "otlp", "protobuf"]),
    ("prost-build", &["protocol"]),
    ("prost-reflect", &["protobuf"]),
    ("prost-types", &["protocol", "protobuf"]),
    ("protox", &["protocol"]),
    ("protox-parse", &["protobuf"]),
    ("rcgen", &["cli", "dial", "identity", "net"]),
    ("regex-syntax", &["regex-cost"]),
    ("reqwest", &["identity"]),
    ("rocksdb", &["storage"]),
    ("rustls", &["dial", "identity", "net"]),
    ("semver", &["broker", "services"]),
    (
        "serde",
        &[
            "api-json",
            "cli",
            "http",
            "identity",
            "import",
            "json",
            "kbroker-config",
            "receiver",
            "server",
            "services",
        ],
    ),
    ("tokio-rustls", &["dial", "identity", "net"]),
    ("tonic-health", &["broker", "services"]),
    ("tonic-prost", &["protocol"]),
    ("tonic-prost-build", &["protocol"]),
    ("tonic-reflection", &["broker"]),
    ("utoipa", &["api-json", "http"]),
    ("x509-parser", &["cli", "net"]),
];

/// Deterministic crates, and the dependencies that they must not have.
const PURE: &[&str] = &[
    "types",
    "batch",
    "config",
    "encoding",
    "state",
    "schema",
    "avro",
    "protobuf",
    "formats",
    "filter",
    "cdc-config",
    "regex-cost",
    "transforms",
];
const IMPURE: &[&str] = &[
    "crossbeam-channel",
    "futures",
    "metrics",
    "rand",
    "rustix",
    "tempfile",
    "tokio",
    "tokio-stream",
    "tokio-util",
    "tonic",
    "tracing",
    "uuid",
];

/// Directories below the top level of a crate whose modules form no cycle either.
const LAYERED_DIRECTORIES: &[&str] = &[
    "crates/broker/src/api",
    "crates/broker/src/controllers",
    "crates/broker/src/core",
];

fn manifests() -> Vec<Manifest> {
    let files = Workspace::here().files(&["Cargo.toml"]).into_iter();
    let files = files.filter(|file| file.path.starts_with("crates/"));
    files.map(|file| Manifest::parse(&file).unwrap()).collect()
}

fn parsed_files() -> Vec<RustFile> {
    let files = rust_files().into_iter();
    files.map(|file| RustFile::parse(&file).unwrap()).collect()
}

fn rust_files() -> Vec<TextFile> {
    Workspace::here().files(&[".rs"])
}

fn written_files() -> Vec<TextFile> {
    Workspace::here().files(&[".rs", ".proto", ".md", ".toml", ".yml", ".yaml", ".sh"])
}

#[test]
fn dependencies_between_crates_match_the_tables() {
    assert_none(&manifests::check_dependencies(&manifests(), DEPENDENCIES));
    assert_none(&manifests::check_folders(&manifests(), FOLDERS));
}

/// Checks that planted defects are available only in the simulations, and in a broker that is built with them.
#[test]
fn only_the_simulation_turns_defects_on() {
    let manifests = Workspace::here().files(&["Cargo.toml"]).into_iter();
    let named = manifests.filter(|manifest| manifest.text.contains("planted-defects"));
    let mut paths: Vec<_> = named.map(|manifest| manifest.path).collect();
    paths.sort();
    let expected = [
        "crates/base/types/Cargo.toml",
        "crates/tools/server/Cargo.toml",
        "crates/workers/push/Cargo.toml",
        "tests/sim/Cargo.toml",
    ];
    assert_eq!(paths, expected);
}

#[test]
fn third_party_crates_are_used_only_by_their_owners() {
    assert_none(&manifests::check_owners(&manifests(), OWNERS));
}

#[test]
fn pure_crates_have_no_clock_randomness_or_runtime() {
    assert_none(&manifests::check_pure(&manifests(), PURE, IMPURE));
}

#[test]
fn lints_and_versions_come_from_the_workspace() {
    assert_none(&manifests::check_inheritance(&manifests()));
}

#[test]
fn file_names_describe_their_content() {
    assert_none(&words::check_names(&written_files()));
}

#[test]
fn notes_name_an_issue() {
    assert_none(&words::check_notes(&written_files()));
}

#[test]
fn module_roots_begin_with_their_doc() {
    assert_none(&sources::check_module_docs(&rust_files()));
}

#[test]
fn every_file_is_in_the_module_tree() {
    assert_none(&sources::check_module_tree(&rust_files()));
}

#[test]
fn tests_wait_for_conditions() {
    assert_none(&sources::check_sleeps(&rust_files()));
}

#[test]
fn relative_links_have_a_target() {
    let workspace = Workspace::here();
    let exists = |path: &std::path::Path| workspace.root().join(path).exists();
    assert_none(&documents::check_links(&workspace.files(&[".md"]), exists));
}

#[test]
fn architecture_page_lists_every_crate() {
    let workspace = Workspace::here();
    let page = TextFile::new("ARCHITECTURE.md", &workspace.read("ARCHITECTURE.md"));
    let manifests = manifests();
    let crates: Vec<_> = manifests.iter().map(Manifest::directory).collect();
    assert_none(&documents::check_map(&page, &crates));
}

#[test]
fn modules_form_no_cycles() {
    let manifests = Workspace::here().files(&["Cargo.toml"]);
    let sources = manifests
        .iter()
        .map(|file| format!("{}/src", file.directory()));
    let directories = sources.chain(LAYERED_DIRECTORIES.iter().map(ToString::to_string));
    let files = parsed_files();
    let findings = directories.flat_map(|directory| cycles::check_cycles(&files, &directory));
    assert_none(&findings.collect::<Vec<_>>());
}
