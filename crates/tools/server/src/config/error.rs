//! Errors in the settings of a node. Each names the setting and its source.

use std::io;
use std::path::PathBuf;

use flotilla_broker::ArchiveError;
use flotilla_cli::notation::ExpansionError;
use flotilla_encoding::{NotText, without_credentials};
use flotilla_secrets::SecretKeysError;

use super::Origin;

/// Why a node does not start with these settings.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConfigError {
    #[error("cannot read {}", file.display())]
    Read {
        file: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(transparent)]
    SecretKeys(#[from] SecretKeysError),
    #[error("{} is not a text file", file.display())]
    NotText {
        file: PathBuf,
        #[source]
        source: NotText,
    },
    #[error("{} contains no settings: {detail}", file.display())]
    NoSections { file: PathBuf, detail: &'static str },
    #[error("cannot expand the value of {key} ({origin})")]
    Expansion {
        key: &'static str,
        origin: Origin,
        #[source]
        source: ExpansionError,
    },
    #[error("{} is not valid {language}: {detail}", file.display())]
    Syntax {
        file: PathBuf,
        language: &'static str,
        detail: String,
    },
    #[error("unknown setting {key} ({origin}){}", suggestion(nearest.as_deref()))]
    UnknownKey {
        key: String,
        origin: Origin,
        nearest: Option<String>,
    },
    #[error(
        "{key} cannot be {} ({origin}): {expected}",
        without_credentials(found)
    )]
    Value {
        key: &'static str,
        found: String,
        origin: Origin,
        expected: String,
    },
    #[error("--set expects KEY=VALUE, not {found:?}")]
    SetSyntax { found: String },
    #[error("node {node} is listed twice in cluster.nodes")]
    NodeTwice { node: u64 },
    #[error(
        "node.id is {node}, but cluster.nodes lists only {listed}: add this node to the list, or correct node.id"
    )]
    NodeNotListed { node: u64, listed: String },
    #[error(
        "cluster.join and cluster.nodes cannot be combined: set cluster.join to join a running cluster, or \
         cluster.nodes to form a new one"
    )]
    JoinAndNodes,
    #[error(
        "{listen} is {address}, which means all interfaces of this machine: set the address for connections to \
         this node with {advertise} (--{flag} HOST)"
    )]
    NoAddressForOthers {
        listen: &'static str,
        address: String,
        advertise: &'static str,
        flag: &'static str,
    },
    #[error(
        "{advertise} cannot be {address}, which means all interfaces: give the host at which others reach this node"
    )]
    AdvertisesAllInterfaces {
        advertise: &'static str,
        address: String,
    },
    #[error("{first} and {second} are both {address}: use different ports")]
    SamePort {
        first: &'static str,
        second: &'static str,
        address: String,
    },
    #[error(
        "{smaller} is {smaller_value}, but it must be less than {larger}, which is {larger_value}"
    )]
    Order {
        smaller: &'static str,
        smaller_value: u64,
        larger: &'static str,
        larger_value: u64,
    },
    #[error("{key} is invalid")]
    Archive {
        key: &'static str,
        #[source]
        source: ArchiveError,
    },
    #[error("{key} {detail}")]
    Unfit { key: &'static str, detail: String },
    #[error(transparent)]
    Tls(#[from] flotilla_net::TlsError),
    #[error("storage.{0}")]
    Storage(#[from] flotilla_storage::InvalidConfig),
}

fn suggestion(nearest: Option<&str>) -> String {
    nearest.map_or_else(String::new, |nearest| format!("; did you mean {nearest}?"))
}
