//! Why a recovery is refused or fails.

use std::collections::BTreeSet;
use std::{fmt, io};

use flotilla_state::limits::RECOVERIES_MAX;
use flotilla_storage::StorageError;
use flotilla_types::{ClusterId, NodeId};

use crate::codec::DecodeError;

/// Only `Storage` can occur after something was written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoveryError {
    #[error(
        "the directory has no data of a cluster: run the command on a node whose disk has survived, and check \
         --data-dir"
    )]
    NoData,
    #[error(
        "the directory belongs to node {} of cluster {}, but the settings are those of node {} of cluster {}: \
         use the same settings as for `flotilla server` on this node",
        found.0, found.1, expected.0, expected.1
    )]
    Foreign {
        found: (NodeId, ClusterId),
        expected: (NodeId, ClusterId),
    },
    #[error(
        "this is node {node}, which is not in --survivors: list all nodes whose disks have survived, and run the \
         command only on them"
    )]
    NotListed { node: NodeId },
    #[error(
        "node {node} cannot be a survivor: according to this directory, it has not joined the cluster, or was \
         removed from it. Leave it out of --survivors"
    )]
    NotAMember { node: NodeId },
    #[error(
        "the metadata in this directory is damaged or incomplete: recover the other survivors without this node. \
         If there are none, start with an empty directory and run `flotilla restore`"
    )]
    DamagedMetadata,
    #[error(
        "no recovery is needed: the survivors ({survivors}) are a majority of the metadata group, of every \
         partition and of every coordinator. Start them, and use `flotilla cluster replace` for lost nodes. \
         If the command has found a lost majority on another survivor, add --force"
    )]
    Majority { survivors: NodeList },
    #[error(
        "this directory is declared as an old copy, and the survivors ({survivors}) would be a majority. If a majority of \
         them has current data, start them: this node is then rebuilt. Otherwise repeat the command with --force on each"
    )]
    OldCopy { survivors: NodeList },
    #[error(
        "node {node} runs at {address}, but is not in --survivors. If the remaining nodes are a majority, start \
         them: no recovery is needed. Otherwise, stop node {node} and add it to --survivors"
    )]
    LeftOut { node: NodeId, address: String },
    #[error("node {node} still runs at {address}: stop all survivors first")]
    StillRunning { node: NodeId, address: String },
    #[error(
        "node {node} at {address} was recovered with --survivors {survivors}. Separate recoveries form separate \
         clusters, which cannot be merged. Use the same list on all survivors, or let this node join that \
         cluster with an empty directory"
    )]
    RecoveredSeparately {
        node: NodeId,
        address: String,
        survivors: NodeList,
    },
    #[error(
        "a process at {address}, the address of another node, accepts connections but does not say who it is. If \
         it is a node that hangs or has an earlier release, stop it. If it is no node of this cluster, add --force"
    )]
    UnknownProcess { address: String },
    #[error(
        "a recovery of this directory was interrupted: repeat `flotilla recover --survivors {survivors} --yes`"
    )]
    Unfinished { survivors: NodeList },
    #[error(
        "the directory has changed since it was prepared for a recovery: repeat `flotilla recover --survivors \
         {survivors} --yes` on all survivors"
    )]
    Outdated { survivors: NodeList },
    #[error(
        "the cluster was recovered {RECOVERIES_MAX} times, which is the limit: copy its topics to a new cluster"
    )]
    TooMany,
    #[error(
        "cannot read or write the data directory; repeat the recovery when the cause is removed"
    )]
    Storage(#[from] io::Error),
}

/// Node IDs, as `--survivors` takes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeList(BTreeSet<NodeId>);

impl From<BTreeSet<NodeId>> for NodeList {
    fn from(nodes: BTreeSet<NodeId>) -> Self {
        Self(nodes)
    }
}

impl fmt::Display for NodeList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ids: Vec<_> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&ids.join(","))
    }
}

impl From<StorageError> for RecoveryError {
    fn from(error: StorageError) -> Self {
        Self::Storage(io::Error::other(error))
    }
}

impl From<DecodeError> for RecoveryError {
    fn from(error: DecodeError) -> Self {
        Self::Storage(io::Error::other(error))
    }
}
