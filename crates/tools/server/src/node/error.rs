//! Errors that prevent a node from starting or continuing.

use std::io;
use std::path::PathBuf;

use flotilla_raft::OpenGroupError;
use flotilla_storage::{Identity, OpenError, StorageError};
use flotilla_types::{ClusterId, NodeId};

#[derive(Debug, thiserror::Error)]
pub(crate) enum NodeError {
    #[error(
        "port {port} is in use by another process: stop that process, or change {setting} (now {address}), for \
         example with --{flag}"
    )]
    PortInUse {
        port: u16,
        address: String,
        setting: &'static str,
        flag: &'static str,
    },
    #[error("cannot listen on {address}, the value of {setting} (--{flag})")]
    Listen {
        address: String,
        setting: &'static str,
        flag: &'static str,
        #[source]
        source: io::Error,
    },
    #[error("cannot open the data directory {}", directory.display())]
    Open {
        directory: PathBuf,
        #[source]
        source: OpenError,
    },
    #[error("cannot read the data directory {}", directory.display())]
    Read {
        directory: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("cannot write to the data directory {}", directory.display())]
    Adopt {
        directory: PathBuf,
        #[source]
        source: StorageError,
    },
    #[error(
        "the data directory {} belongs to node {} of cluster {}, but this is node {node} of cluster \
         {cluster} ({cluster_name:?}): restore the previous values of node.id and cluster.name, or \
         choose another directory with --data-dir",
        directory.display(), found.node, found.cluster
    )]
    ForeignDirectory {
        directory: PathBuf,
        found: Identity,
        node: NodeId,
        cluster: ClusterId,
        cluster_name: String,
    },
    #[error("cannot delete {}", file.display())]
    RemoveSignal {
        file: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("cannot use the tls settings")]
    Tls(#[from] flotilla_net::TlsError),
    #[error("cannot use archive.url with archive.credentials")]
    Archive(#[from] flotilla_broker::ArchiveError),
    #[error("the auth settings are invalid")]
    Auth(#[from] flotilla_broker::IssuersError),
    #[error(transparent)]
    OpenGroup(#[from] OpenGroupError),
    #[error("cannot complete the recovery from a lost majority")]
    Recovery(#[from] flotilla_raft::recovery::RecoveryError),
    #[error(
        "the metadata in the data directory is damaged, and the log above names the file. If a majority of the other nodes runs, see \
         \"Replace a disk\" in the runbooks. Otherwise start with an empty directory, and run `flotilla restore --from URL`"
    )]
    DamagedMetadata,
    #[error("stopped before the recovery was complete; it continues at the next start")]
    StoppedInRecovery,
    /// A failure while the node was running.
    #[error("{reason}")]
    Failed { reason: String },
}
