//! Errors of `cluster prepare` and `cluster install`.

use std::io;
use std::path::PathBuf;

use flotilla_net::TlsError;
use flotilla_types::NodeId;

use crate::Exit;

#[derive(Debug, thiserror::Error)]
pub(crate) enum PrepareError {
    #[error("{} already exists, and nothing was changed", .path.display())]
    Exists { path: PathBuf },
    #[error("{} exists: another renewal is running, or was interrupted", .path.display())]
    Renewing { path: PathBuf },
    #[error("{} exists, and does not belong to node {node} of cluster {cluster}", .file.display())]
    ForeignFile {
        file: PathBuf,
        node: NodeId,
        cluster: String,
    },
    #[error("{} has no prepared nodes of cluster {cluster}", .directory.display())]
    NotPrepared { directory: PathBuf, cluster: String },
    #[error("the key of the authority is not in {}", .file.display())]
    NoAuthority { file: PathBuf },
    #[error("{} is not from the cluster's own authority", .file.display())]
    OtherAuthority { file: PathBuf },
    #[error("cannot use {}", .file.display())]
    Unusable {
        file: PathBuf,
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error("cannot create a certificate")]
    Signing(#[from] rcgen::Error),
    #[error("nodes that trust {} would refuse the certificate of node {node}", .trusted.display())]
    Untrusted {
        node: NodeId,
        trusted: PathBuf,
        source: Box<TlsError>,
    },
    #[error("the prepared ca.pem lacks these authorities of {}: {}", .file.display(), .authorities.join("; "))]
    AuthoritiesRemoved {
        file: PathBuf,
        authorities: Vec<String>,
    },
    #[error("{} lacks the authority of the installed certificate, so this node would refuse the others", .file.display())]
    AuthorityInUse { file: PathBuf },
    #[error("{} is valid for {host}, but the prepared certificate is not", .file.display())]
    HostRemoved { file: PathBuf, host: String },
    #[error("the node would not read {}, because the installed {key} does not name it", .file.display())]
    UnusedFile { file: PathBuf, key: &'static str },
    #[error("{} and {} have different keys", .file.display(), .other.display())]
    KeysDiffer { file: PathBuf, other: PathBuf },
    #[error("node {node} would not start: {report}")]
    Settings { node: NodeId, report: String },
    #[error("node {node} cannot use the host {host} on this machine")]
    WrongMachine {
        node: NodeId,
        host: String,
        source: io::Error,
    },
    #[error("this machine has no group {group}")]
    NoGroup { group: String },
    #[error("cannot run {program}")]
    Program {
        program: &'static str,
        source: io::Error,
    },
    #[error("the files are installed, but the service was not restarted")]
    Restart(#[source] io::Error),
}

impl PrepareError {
    pub(crate) fn unusable(
        file: impl Into<PathBuf>,
        source: impl Into<Box<dyn std::error::Error + Send + Sync>>,
    ) -> Self {
        Self::Unusable {
            file: file.into(),
            source: source.into(),
        }
    }

    pub(super) const fn exit_and_code(&self) -> (Exit, &'static str) {
        match self {
            Self::Exists { .. } | Self::Renewing { .. } | Self::ForeignFile { .. } => {
                (Exit::Conflict, "FILE_EXISTS")
            }
            Self::Unusable { .. }
            | Self::Untrusted { .. }
            | Self::AuthoritiesRemoved { .. }
            | Self::AuthorityInUse { .. }
            | Self::HostRemoved { .. }
            | Self::UnusedFile { .. }
            | Self::KeysDiffer { .. } => (Exit::Usage, "FILE_INVALID"),
            Self::NotPrepared { .. }
            | Self::NoAuthority { .. }
            | Self::OtherAuthority { .. }
            | Self::Settings { .. }
            | Self::WrongMachine { .. }
            | Self::NoGroup { .. } => (Exit::Usage, "USAGE"),
            Self::Signing(_) | Self::Program { .. } | Self::Restart(_) => (Exit::Failed, "IO"),
        }
    }

    pub(super) const fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::Exists { .. } => {
                "--add adds nodes, --renew renews certificates, and --dir names another directory"
            }
            Self::Renewing { .. } => {
                "if none is running, delete that directory and repeat the command"
            }
            Self::ForeignFile { .. } => {
                "check that this is the right machine; to replace the file, move it away first"
            }
            Self::NotPrepared { .. } => {
                "give --dir the directory that `cluster prepare` has written"
            }
            Self::NoAuthority { .. } | Self::OtherAuthority { .. } => {
                "give --authority-file and --authority-key-file"
            }
            Self::Untrusted { .. } => {
                "add a new authority to ca.pem on all nodes before it signs; if it has name constraints, they must permit the hosts and --node-domain"
            }
            Self::AuthoritiesRemoved { .. } => {
                "append them to the cluster's ca.pem and renew again, or give --remove-authorities if no node or client needs them"
            }
            Self::AuthorityInUse { .. } => {
                "keep the old authority in ca.pem until all nodes have certificates of the new one"
            }
            Self::HostRemoved { .. } => {
                "check that this is the newest directory of this cluster; if no client uses that host, move the installed certificate away first"
            }
            Self::UnusedFile { .. } => {
                "change the setting back, or replace the file that it names yourself"
            }
            Self::KeysDiffer { .. } => "put the key that the running nodes have into all copies",
            Self::WrongMachine { .. } => {
                "check the host, and that this is the directory for this machine"
            }
            Self::NoGroup { .. } => {
                "install the package first, or give --unix-group the group of the node's user"
            }
            Self::Restart(_) => "`journalctl --unit flotilla` shows the log of the node",
            Self::Unusable { .. }
            | Self::Signing(_)
            | Self::Settings { .. }
            | Self::Program { .. } => return None,
        })
    }
}
