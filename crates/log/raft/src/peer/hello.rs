//! The first frame in each direction. It identifies the sender, and the receiver accepts or refuses it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};
use flotilla_protocol::internal::Hello;
use flotilla_state::metadata::FormatLevel;
use flotilla_types::{ClusterId, Defect, Incarnation, Lineage, NodeId};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::address_book::AddressBook;
use super::affiliation::{Affiliation, Mismatch};
use super::frame::{FrameKind, OutgoingFrame};
use crate::codec::{DecodeError, FORMAT, Reader};

const FORMAT_VERSION: u32 = 2;

/// The identity of this node, and its knowledge about the other nodes.
pub(crate) struct Credentials {
    pub(crate) cluster: ClusterId,
    pub(crate) node: NodeId,
    pub(crate) affiliation: Affiliation,
    pub(crate) addresses: AddressBook,
    lineage: Mutex<Lineage>,
    /// The newest start of each peer, from its greeting or from the metadata group, with the earlier starts that
    /// the peer remembered.
    known: Mutex<BTreeMap<NodeId, Lineage>>,
    /// The format level of each peer, as of its last greeting.
    format_levels: Mutex<BTreeMap<NodeId, FormatLevel>>,
    /// The nodes that were removed from the cluster.
    removed: Mutex<BTreeSet<NodeId>>,
    /// The reason that a peer gave when it refused this node permanently.
    rejection: watch::Sender<Option<String>>,
}

/// Why a connection of a peer is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum HelloError {
    #[error("the peer sent an invalid greeting")]
    Unreadable,
    #[error(
        "the peer uses format version {found}, but this node supports versions up to {FORMAT_VERSION}"
    )]
    Version { found: u32 },
    #[error("the peer belongs to cluster {found}, but this node belongs to cluster {expected}")]
    Cluster {
        expected: ClusterId,
        found: ClusterId,
    },
    #[error("expected node {expected}, but the peer identifies itself as node {found}")]
    Node { expected: NodeId, found: NodeId },
    #[error(
        "the data directory of node {node} was wiped or is an old copy: it does not contain {known}, an \
         earlier start of this node (the current one is {found}). To rebuild the node from the others, create \
         the file restored.signal in this directory, and start the node again"
    )]
    OtherPast {
        node: NodeId,
        found: Incarnation,
        known: Incarnation,
    },
    #[error(
        "node {node} was permanently removed from the cluster. To add the machine again, start it with an \
         empty data directory, a new node ID and --join"
    )]
    Removed { node: NodeId },
    #[error(
        "the cluster was founded without node {node}: to add it, start it with --join and the peer address of a \
         node of the cluster"
    )]
    FoundedWithout { node: NodeId },
    #[error(
        "the data of node {node} belongs to another cluster with the same name than the data of node {own}. The \
         clusters cannot be merged, and each keeps its records"
    )]
    OtherFounding { node: NodeId, own: NodeId },
    #[error(
        "another process with the node ID {node} is running in this cluster: stop that process first, or give this \
         one another node ID"
    )]
    AlreadyRunning { node: NodeId },
}

impl Credentials {
    pub(crate) fn new(cluster: ClusterId, node: NodeId, lineage: Lineage) -> Self {
        Self {
            cluster,
            node,
            affiliation: Affiliation::default(),
            addresses: AddressBook::default(),
            lineage: Mutex::new(lineage),
            known: Mutex::default(),
            format_levels: Mutex::default(),
            removed: Mutex::default(),
            rejection: watch::channel(None).0,
        }
    }

    pub(crate) fn lineage(&self) -> Lineage {
        self.lineage.lock().clone()
    }

    pub(crate) fn set_lineage(&self, lineage: Lineage) {
        *self.lineage.lock() = lineage;
    }

    /// The newest formats that the peer can read. `None` before its first greeting.
    pub(crate) fn format_level(&self, peer: NodeId) -> Option<FormatLevel> {
        self.format_levels.lock().get(&peer).copied()
    }

    /// Becomes `Some` when a peer reports that this node has lost votes or entries that it acknowledged, or that it
    /// was removed.
    pub(crate) fn watch_rejection(&self) -> watch::Receiver<Option<String>> {
        self.rejection.subscribe()
    }

    /// Records why a peer refused the connection.
    pub(crate) fn on_farewell(&self, farewell: &Farewell) {
        if farewell.is_permanent {
            self.rejection.send_replace(Some(farewell.reason.clone()));
        }
    }

    /// Records the start of a node that the metadata group has registered. The peer may have shown a later start
    /// since then, but only one with the same history.
    pub(crate) fn expect_start(&self, node: NodeId, registered: Incarnation) {
        let mut known = self.known.lock();
        let shown = known.get(&node);
        if shown.is_none_or(|shown| !shown.may_follow(registered)) {
            known.insert(node, Lineage::only(registered));
        }
    }

    /// Refuses the node from now on.
    pub(crate) fn mark_removed(&self, node: NodeId) {
        self.removed.lock().insert(node);
        self.addresses.forget(node);
    }

    pub(crate) fn is_removed(&self, node: NodeId) -> bool {
        self.removed.lock().contains(&node)
    }

    pub(crate) fn hello(&self) -> OutgoingFrame {
        let mut hello = Hello {
            format_version: FORMAT_VERSION,
            cluster: self.cluster,
            node: self.node,
            lineage: self.lineage(),
            format_level: FormatLevel::CURRENT.get(),
            founding: None,
            is_founder: false,
            has_served: false,
            awaits_admission: false,
            addresses: self.addresses.first_hand(self.node),
        };
        self.affiliation.describe(&mut hello);
        OutgoingFrame::notice(FrameKind::Hello, hello.encode())
    }

    /// Checks a greeting without recording anything.
    pub(crate) fn check(&self, body: Bytes, expected: Option<NodeId>) -> Result<Hello, HelloError> {
        let hello = Hello::decode(body).ok_or(HelloError::Unreadable)?;
        if hello.format_version != FORMAT_VERSION {
            return Err(HelloError::Version {
                found: hello.format_version,
            });
        }
        if hello.cluster != self.cluster {
            return Err(HelloError::Cluster {
                expected: self.cluster,
                found: hello.cluster,
            });
        }
        if let Some(expected) = expected.filter(|expected| *expected != hello.node) {
            return Err(HelloError::Node {
                expected,
                found: hello.node,
            });
        }
        let (node, own) = (hello.node, self.node);
        // This comes first, because the other refusals stop the peer. Another cluster must not be able to do that.
        let affiliation = self.affiliation.check(&hello);
        if affiliation == Err(Mismatch::OtherFounding) {
            if Defect::ForeignClusterAccepted.is_planted() {
                return Ok(hello);
            }
            return Err(HelloError::OtherFounding { node, own });
        }
        if self.is_removed(node) {
            return Err(HelloError::Removed { node });
        }
        if affiliation == Err(Mismatch::FoundedWithout) {
            return Err(HelloError::FoundedWithout { node });
        }
        if let Some(known) = self.newest_start(node)
            && !hello.awaits_admission
            && !hello.lineage.may_follow(known)
        {
            let found = hello.lineage.current();
            return Err(HelloError::OtherPast { node, found, known });
        }
        Ok(hello)
    }

    /// Records a greeting that has passed the check.
    pub(crate) fn accept(&self, hello: &Hello) {
        // A node that awaits admission has not replaced its earlier data directory yet, which may still return.
        if !hello.awaits_admission {
            self.known.lock().insert(hello.node, hello.lineage.clone());
        }
        let format_level = FormatLevel::new(hello.format_level);
        self.format_levels.lock().insert(hello.node, format_level);
        self.affiliation.note_greeting(hello);
        let newest = self.newest_start(hello.node);
        let newest = newest.unwrap_or_else(|| hello.lineage.current());
        self.addresses.note_greeting(self.node, hello, newest);
    }

    fn newest_start(&self, peer: NodeId) -> Option<Incarnation> {
        self.known.lock().get(&peer).map(Lineage::current)
    }
}

/// The message with which a node refuses a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Farewell {
    /// The peer must not take part in the cluster any more.
    is_permanent: bool,
    pub(crate) reason: String,
}

impl Farewell {
    pub(crate) fn encode(&self) -> OutgoingFrame {
        let mut body = BytesMut::new();
        body.put_u8(FORMAT);
        body.put_u8(self.is_permanent.into());
        body.put_slice(self.reason.as_bytes());
        OutgoingFrame::notice(FrameKind::Farewell, body.freeze())
    }

    pub(crate) fn decode(body: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(body);
        reader.version()?;
        Ok(Self {
            is_permanent: reader.bool("the permanence flag of a refusal")?,
            reason: String::from_utf8_lossy(&reader.rest()).into_owned(),
        })
    }
}

impl From<&HelloError> for Farewell {
    fn from(error: &HelloError) -> Self {
        Self {
            is_permanent: matches!(
                error,
                HelloError::OtherPast { .. }
                    | HelloError::Removed { .. }
                    | HelloError::FoundedWithout { .. }
                    | HelloError::AlreadyRunning { .. }
            ),
            reason: error.to_string(),
        }
    }
}

#[cfg(test)]
#[path = "hello_test.rs"]
mod tests;
