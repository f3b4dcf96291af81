//! Errors of `flotilla dev`.

use std::io;
use std::path::PathBuf;

use crate::config::ConfigError;

#[derive(Debug, thiserror::Error)]
pub(super) enum DevError {
    #[error("cannot start the async runtime")]
    Runtime(#[source] io::Error),
    #[error("cannot use {}", file.display())]
    File {
        file: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(
        "{} is in use by another `flotilla dev` process: stop that process, or choose another directory \
         with --data-dir",
        directory.display()
    )]
    InUse { directory: PathBuf },
    #[error("--set expects SECTION.NAME=VALUE")]
    SetSyntax,
    #[error(
        "{} contains a cluster of {found} nodes: give --nodes {found}, or choose another directory \
         with --data-dir",
        directory.display()
    )]
    OtherSize { directory: PathBuf, found: usize },
    #[error(transparent)]
    Authority(#[from] flotilla_net::DevAuthorityError),
    #[error("cannot find free ports")]
    FreePorts(#[source] io::Error),
    #[error("the settings of {name} are invalid")]
    Settings {
        name: String,
        #[source]
        source: Box<ConfigError>,
    },
    #[error("cannot run the command for --topics")]
    ClientCommand(#[source] io::Error),
    #[error("cannot use {} as the topics file", file.display())]
    InvalidTopics { file: PathBuf },
    #[error("the cluster has not accepted {}", file.display())]
    TopicsRefused { file: PathBuf },
    #[error("cannot start {name}")]
    Start {
        name: String,
        #[source]
        source: io::Error,
    },
    #[error("{name} did not start: see its log in {}; if a port is in use, --base-port 0 chooses free ones", log.display())]
    NotReady { name: String, log: PathBuf },
    #[error("all nodes have ended")]
    NoneLeft,
    #[error(
        "some nodes did not stop in time and were killed; acknowledged records are not affected"
    )]
    Killed,
}
