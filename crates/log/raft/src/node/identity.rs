//! Opens the metadata group, and keeps the identity of the cluster in the data directory.
//!
//! A node that starts has applied only the last image of the metadata. It must know its cluster and the starts of the
//! other nodes before it greets any of them. Without a majority, it also decides access from this image. The image is
//! therefore stored whenever any of these change.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use flotilla_state::metadata::{MetadataCommand, MetadataState, NodeDuty};
use flotilla_storage::{EntryKind, GroupLog};
use flotilla_types::{FoundingId, Incarnation, LogIndex, NodeId, RaftGroupId};
use futures::future::BoxFuture;

use super::replacement::Replacement;
use super::{OpenGroupError, RaftNode, recovered};
use crate::blocking::blocking;
use crate::machine::{Machine, MetadataCell};
use crate::peer::{Acquaintance, Standing};
use crate::replica::{Metadata, Replica};
use crate::rows::REPLACEMENT;

/// Size of the parts in which the log is searched. Bytes.
const SEARCH_BYTES: usize = 1 << 20;

/// What the entries in the log say about the cluster. An earlier release may have left no image.
#[derive(Default)]
pub(super) struct Logged {
    founding: Option<FoundingId>,
    /// Another command follows the founding ID. A leader proposes none before that ID is committed.
    is_committed: bool,
    registered: BTreeSet<NodeId>,
}

impl RaftNode {
    /// Opens the replica of the metadata group on this node. If `replicas` is empty, the replica waits until the
    /// leader of the group adds it.
    pub fn open_metadata(
        self: &Arc<Self>,
        replicas: Vec<NodeId>,
    ) -> BoxFuture<'_, Result<Metadata, OpenGroupError>> {
        Box::pin(async move {
            let id = RaftGroupId::METADATA;
            let (cell, logged) = self.recall_cluster().await?;
            let affiliation = &self.credentials.affiliation;
            let may_found = !replicas.is_empty();
            if self.is_empty(id) {
                let is_new = self.replacement.lock().is_none() && self.stored_groups().is_empty();
                affiliation.await_admission();
                affiliation.set_standing(match may_found && is_new {
                    true => Standing::Undecided,
                    false => Standing::Outside,
                });
            }
            let log = self.open_log(id)?;
            let group = self.build(log, Machine::Metadata(cell.clone())).await?;
            let metadata = Metadata::new(group.clone(), cell);
            let known = metadata.clone();
            affiliation.set_lookup(may_found, move |peer| {
                let has_registered = known.cell().look(|state| state.node(peer).is_some())
                    || logged.registered.contains(&peer);
                // The machine of a node that a recovery has left out returns with its old settings.
                let is_lost = |state: &MetadataState| state.lost_nodes().any(|lost| lost == peer);
                Some(Acquaintance {
                    is_listed: known.has_member(peer)?
                        || has_registered
                        || known.cell().look(is_lost),
                    has_registered,
                })
            });
            self.groups.insert(id, Replica::Metadata(metadata.clone()));
            self.connect_known_peers(metadata.cell()).await?;
            self.keep_identity(metadata.clone());
            if may_found {
                self.found_cluster(group, replicas);
            }
            Ok(metadata)
        })
    }

    /// Distinguishes the cluster of this node from others with the same name. `None` while the node has no cluster,
    /// and in a cluster of format level 0.
    pub fn founding(&self) -> Option<FoundingId> {
        self.credentials.affiliation.founding()
    }

    /// Reads from the data directory to which cluster it belongs.
    pub(super) async fn recall_cluster(
        &self,
    ) -> Result<(Arc<MetadataCell>, Logged), OpenGroupError> {
        let id = RaftGroupId::METADATA;
        let log = self.open_log(id)?;
        let reading = blocking(move || {
            let cell = MetadataCell::open(log.clone())?;
            let logged = match cell.look(MetadataState::founding) {
                Some(_) => Logged::default(),
                None => Logged::read(&log)?,
            };
            Ok((cell, logged))
        });
        let (cell, logged) = recovered(id, reading.await)?;
        let replacement = self.stored_value(id, REPLACEMENT.to_vec(), Replacement::decode);
        let replacement = replacement.await?;
        *self.replacement.lock() = replacement;

        let affiliation = &self.credentials.affiliation;
        let has_served = !self.stored_groups().is_empty();
        if has_served {
            affiliation.note_served();
        }
        if replacement.is_some_and(|replacement| replacement.first_new_group.is_none()) {
            affiliation.await_admission();
        }
        let founding = cell.look(MetadataState::founding);
        let founding = founding.or_else(|| replacement?.founding).or_else(|| {
            logged
                .founding
                .filter(|_| logged.is_committed || has_served)
        });
        self.bind(founding);
        Ok((Arc::new(cell), logged))
    }

    /// Connects to the nodes that the data directory knows, and expects their registered starts.
    pub(super) async fn connect_known_peers(
        self: &Arc<Self>,
        cell: &MetadataCell,
    ) -> Result<(), OpenGroupError> {
        let state = cell.watch().borrow().clone();
        let peers = || state.nodes().filter(|peer| peer.id != self.node);
        for peer in peers() {
            self.credentials.expect_start(peer.id, peer.incarnation);
            let addresses = &self.credentials.addresses;
            addresses.note_stored(peer.id, peer.incarnation);
        }
        self.connect_stored_peers().await?;
        for peer in peers() {
            match peer.duty {
                NodeDuty::Removed => self.forget_peer(peer.id),
                _ => self.set_peer(peer.id, &peer.addresses.peer, Some(peer.incarnation)),
            }
        }
        Ok(())
    }

    /// Makes this node part of the cluster with this founding ID, or stops it if it is part of another one.
    pub(super) fn bind(&self, founding: Option<FoundingId>) {
        if founding.is_some_and(|founding| !self.credentials.affiliation.bind(founding)) {
            self.fail(
                "the data directory contains metadata of two clusters with the same name: start the node with an \
                 empty data directory, and it is rebuilt from the other nodes"
                    .to_owned(),
            );
        }
    }

    fn keep_identity(self: &Arc<Self>, metadata: Metadata) {
        let node = Arc::downgrade(self);
        let mut state = metadata.watch();
        let mut stored = state.borrow_and_update().clone();
        self.spawn(async move {
            while state.changed().await.is_ok() {
                let now = state.borrow_and_update().clone();
                if identity_of(&now) == identity_of(&stored) && has_same_access(&now, &stored) {
                    continue;
                }
                let Some(node) = node.upgrade() else { return };
                node.bind(now.founding());
                drop(node);
                match metadata.cell().persist().await {
                    Ok(()) => stored = now,
                    Err(error) => {
                        tracing::warn!(%error, "cannot store the metadata; trying again later")
                    }
                }
            }
        });
    }
}

/// The parts of the metadata that greetings are compared with.
fn identity_of(state: &MetadataState) -> (Option<FoundingId>, Vec<(Incarnation, NodeDuty)>) {
    let nodes = state.nodes().map(|node| (node.incarnation, node.duty));
    (state.founding(), nodes.collect())
}

/// Versions of the metadata share the parts that have not changed.
fn has_same_access(one: &MetadataState, other: &MetadataState) -> bool {
    Arc::ptr_eq(one.access_keys(), other.access_keys())
        && Arc::ptr_eq(one.access_rules(), other.access_rules())
}

impl Logged {
    fn read(log: &GroupLog) -> io::Result<Self> {
        let mut logged = Self::default();
        let bounds = log.bounds();
        let Some(last) = bounds.last else {
            return Ok(logged);
        };
        let purged = bounds.last_purged;
        let mut next = purged.map_or(LogIndex::new(0), |purged| purged.index.next());
        loop {
            let entries = log.read(next..last.index.next(), SEARCH_BYTES);
            let entries = entries.map_err(io::Error::other)?;
            let Some(end) = entries.last() else {
                return Ok(logged);
            };
            next = end.id.index.next();
            for entry in entries
                .iter()
                .filter(|entry| entry.kind == EntryKind::Command)
            {
                logged.note(&MetadataCommand::decode(&entry.payload).map_err(io::Error::other)?);
            }
            if next > last.index {
                return Ok(logged);
            }
        }
    }

    fn note(&mut self, command: &MetadataCommand) {
        if let MetadataCommand::RaiseFormatLevel { founding, .. } = command {
            self.founding.get_or_insert(*founding);
            return;
        }
        self.is_committed = self.founding.is_some();
        if let MetadataCommand::RegisterNode { id, .. } = command {
            self.registered.insert(*id);
        }
    }
}
