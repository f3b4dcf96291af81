//! Checks the repository against its own rules. The rules are implemented and tested in `flotilla_tidy`.
//! This file contains the tables, and applies the rules to the committed files.

use flotilla_tidy::manifests::{self, Manifest, Rows};
use flotilla_tidy::sizes::{self, Budget};
use flotilla_tidy::{TextFile, Workspace, assert_none, documents, sources, words};

/// The dependencies between our crates: each crate, with the crates that it uses.
const HOUSE: &Rows<'_> = &[
    ("types", &[]),
    ("protocol", &["types"]),
    ("storage", &["types"]),
    ("state", &["types"]),
    ("filter", &["types"]),
    ("schema", &["types"]),
    ("identity", &["types"]),
    ("net", &["types"]),
    ("connector", &["types"]),
    ("kavak", &[]),
    ("receiver", &["identity", "kavak", "types"]),
    ("secrets", &["types"]),
    ("postgres", &["net", "types"]),
    ("spans", &["net", "protocol", "types"]),
    ("raft", &["net", "storage", "state", "protocol", "types"]),
    (
        "broker",
        &[
            "connector",
            "filter",
            "identity",
            "net",
            "raft",
            "schema",
            "secrets",
            "spans",
            "state",
            "protocol",
            "types",
        ],
    ),
    ("client", &["kavak", "net", "protocol", "types"]),
    ("frontend", &["client", "identity", "net", "types"]),
    (
        "gateway",
        &[
            "client",
            "connector",
            "doctor",
            "filter",
            "frontend",
            "net",
            "types",
        ],
    ),
    ("kafka", &["client", "frontend", "identity", "net", "types"]),
    ("worker", &["client", "types"]),
    ("monitor", &["client"]),
    ("doctor", &["client", "types"]),
    ("services", &["client", "protocol", "types"]),
    (
        "push",
        &[
            "worker", "client", "filter", "net", "secrets", "spans", "types",
        ],
    ),
    (
        "cdc",
        &[
            "worker",
            "client",
            "connector",
            "net",
            "postgres",
            "protocol",
            "secrets",
            "types",
        ],
    ),
    ("schedule", &["worker", "client", "protocol", "types"]),
    (
        "cli",
        &[
            "client",
            "connector",
            "doctor",
            "identity",
            "net",
            "schema",
            "types",
        ],
    ),
    (
        "server",
        &[
            "broker", "cdc", "cli", "client", "frontend", "gateway", "kafka", "monitor", "net",
            "push", "raft", "schedule", "secrets", "spans", "storage", "types",
        ],
    ),
];

/// Third-party crates that only some of our crates may use.
const OWNERS: &Rows<'_> = &[
    ("anyhow", &["server", "cli"]),
    ("axum", &["gateway", "receiver", "services"]),
    ("cel", &["filter"]),
    ("clap", &["cli", "server"]),
    ("clap_complete", &["cli"]),
    ("clap_mangen", &["cli"]),
    ("fallible-iterator", &["postgres"]),
    ("ipnet", &["net"]),
    ("jsonschema", &["schema"]),
    ("jsonwebtoken", &["identity"]),
    ("openraft", &["raft"]),
    ("openraft-macros", &["raft"]),
    ("openraft-rt", &["raft"]),
    ("openraft-rt-tokio", &["raft"]),
    ("opentelemetry-proto", &["spans"]),
    ("postgres-protocol", &["postgres"]),
    ("prometheus", &["monitor", "services"]),
    ("prost", &["protocol", "spans"]),
    ("prost-types", &["protocol"]),
    ("protox", &["protocol"]),
    ("rcgen", &["identity", "net"]),
    ("reqwest", &["identity", "net"]),
    ("rocksdb", &["storage"]),
    ("rustls", &["identity", "net"]),
    ("semver", &["broker", "services"]),
    (
        "serde",
        &[
            "cli", "gateway", "identity", "kavak", "receiver", "server", "services",
        ],
    ),
    ("tokio-postgres", &["postgres"]),
    ("tokio-rustls", &["identity", "net"]),
    ("tonic-health", &["broker", "services"]),
    ("tonic-prost", &["protocol"]),
    ("tonic-prost-build", &["protocol"]),
    ("tonic-reflection", &["broker"]),
    ("x509-parser", &["net"]),
];

/// Deterministic crates, and the dependencies that they must not have.
const PURE: &[&str] = &["types", "state", "schema", "filter", "connector"];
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

const BUDGET: Budget = Budget {
    production_lines_max: 500,
    test_lines_max: 800,
};

/// Maximum number of lines in `types`, which contains only shared types and their rules. Without a limit, all shared
/// code would be moved there.
const TYPES_LINES_MAX: usize = 4_250;

fn manifests() -> Vec<Manifest> {
    let workspace = Workspace::here();
    let directories = workspace.directories("crates");
    let paths = directories
        .iter()
        .map(|name| format!("crates/{name}/Cargo.toml"));
    paths
        .map(|path| Manifest::parse(&TextFile::new(&path, &workspace.read(&path))))
        .map(|parsed| parsed.unwrap_or_else(|finding| panic!("{finding}")))
        .collect()
}

fn rust_files() -> Vec<TextFile> {
    Workspace::here().files(&[".rs"])
}

fn written_files() -> Vec<TextFile> {
    Workspace::here().files(&[".rs", ".proto", ".md", ".toml", ".yml", ".yaml", ".sh"])
}

#[test]
fn crates_use_one_another_as_the_house_is_drawn() {
    assert_none(&manifests::check_arrows(&manifests(), HOUSE));
}

/// Checks that planted defects are available only in the simulated cluster, and in a broker that is built with them.
#[test]
fn only_the_simulation_turns_defects_on() {
    let manifests = Workspace::here().files(&["Cargo.toml"]).into_iter();
    let named = manifests.filter(|manifest| manifest.text.contains("planted-defects"));
    let mut paths: Vec<_> = named.map(|manifest| manifest.path).collect();
    paths.sort();
    let expected = [
        "crates/tools/server/Cargo.toml",
        "crates/base/types/Cargo.toml",
        "tests/sim/Cargo.toml",
    ];
    assert_eq!(paths, expected);
}

#[test]
fn foreign_crates_stay_with_their_owners() {
    assert_none(&manifests::check_owners(&manifests(), OWNERS));
}

#[test]
fn pure_crates_have_no_clock_no_chance_and_no_runtime() {
    assert_none(&manifests::check_pure(&manifests(), PURE, IMPURE));
}

#[test]
fn lints_and_versions_come_from_the_workspace() {
    assert_none(&manifests::check_inheritance(&manifests()));
}

#[test]
fn files_are_within_their_size_budgets() {
    let ratchet = sizes::parse_ratchet(&Workspace::here().read("tests/tidy/tests/sizes.txt"));
    assert_none(&sizes::check_files(
        &rust_files(),
        BUDGET,
        &ratchet.unwrap(),
    ));
}

#[test]
fn the_words_crate_stays_small() {
    assert_none(&sizes::check_directory(
        &rust_files(),
        "crates/base/types/",
        TYPES_LINES_MAX,
    ));
}

#[test]
fn files_have_names_that_say_something() {
    assert_none(&words::check_names(&written_files()));
}

#[test]
fn words_come_from_the_glossary() {
    assert_none(&words::check_words(&written_files()));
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
fn links_lead_somewhere() {
    let workspace = Workspace::here();
    let exists = |path: &std::path::Path| workspace.root().join(path).exists();
    assert_none(&documents::check_links(&workspace.files(&[".md"]), exists));
}

#[test]
fn the_map_shows_every_crate() {
    let workspace = Workspace::here();
    let page = TextFile::new("ARCHITECTURE.md", &workspace.read("ARCHITECTURE.md"));
    assert_none(&documents::check_map(
        &page,
        &workspace.directories("crates"),
    ));
}
