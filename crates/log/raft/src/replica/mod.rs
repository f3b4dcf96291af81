//! The Raft groups that are open on this node, by ID.

mod coordinator;
mod metadata;
mod moving;
mod removal;

#[cfg(test)]
mod moving_test;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use flotilla_types::RaftGroupId;
use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;
use tokio::time::timeout;

pub use self::coordinator::Coordinator;
pub use self::metadata::Metadata;
pub use self::moving::MoveStep;
use crate::group::{ELECTION_USUAL, Group};
use crate::partition::Partition;
use crate::type_config::StoredMembership;

/// One replica on this node.
#[derive(Clone)]
pub(crate) enum Replica {
    Metadata(Metadata),
    Partition(Partition),
    Coordinator(Coordinator),
}

impl Replica {
    pub(crate) fn group(&self) -> &Group {
        match self {
            Self::Metadata(metadata) => metadata.group(),
            Self::Partition(partition) => partition.group(),
            Self::Coordinator(coordinator) => coordinator.group(),
        }
    }

    /// The membership as of the last applied entry.
    pub(crate) fn applied_membership(&self) -> StoredMembership {
        match self {
            Self::Metadata(metadata) => metadata.cell().applied().1,
            Self::Partition(partition) => partition.cell().applied().1,
            Self::Coordinator(coordinator) => coordinator.cell().applied().1,
        }
    }

    /// Passes all unsaved state to storage.
    pub(crate) fn save(&self) {
        if let Self::Partition(partition) = self {
            partition.cell().save();
        }
    }

    /// From now on, the replica passes nothing more to storage.
    pub(crate) fn close(&self) {
        if let Self::Partition(partition) = self {
            partition.cell().close();
        }
    }
}

#[derive(Default)]
pub(crate) struct GroupTable {
    replicas: RwLock<BTreeMap<RaftGroupId, Replica>>,
    /// The groups for which requests wait.
    awaited: Mutex<BTreeMap<RaftGroupId, Weak<Notify>>>,
}

impl GroupTable {
    pub(crate) fn insert(&self, id: RaftGroupId, replica: Replica) {
        let group = replica.group().clone();
        self.replicas.write().insert(id, replica);
        group.start_timers();
        let awaited = self.awaited.lock().remove(&id);
        if let Some(opened) = awaited.and_then(|opened| opened.upgrade()) {
            opened.notify_waiters();
        }
    }

    /// Like [`Self::get`], but waits a moment for the replica. The nodes open a new group at slightly different times. If its
    /// first messages were refused, they would be repeated only after a timeout.
    pub(crate) async fn wait_for_new(&self, id: RaftGroupId) -> Option<Replica> {
        if let Some(replica) = self.get(id) {
            return Some(replica);
        }
        let opened = {
            let mut awaited = self.awaited.lock();
            awaited.retain(|_, opened| opened.strong_count() > 0);
            let opened = awaited.get(&id).and_then(Weak::upgrade).unwrap_or_default();
            awaited.insert(id, Arc::downgrade(&opened));
            opened
        };
        let notified = opened.notified_owned();
        if self.get(id).is_none() {
            let _ = Box::pin(timeout(ELECTION_USUAL, notified)).await;
        }
        self.get(id)
    }

    pub(crate) fn remove(&self, id: RaftGroupId) -> Option<Replica> {
        self.replicas.write().remove(&id)
    }

    pub(crate) fn get(&self, id: RaftGroupId) -> Option<Replica> {
        self.replicas.read().get(&id).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Replica> {
        self.select(|_| true)
    }

    /// `accept` runs under the lock of the table.
    pub(crate) fn select(&self, accept: impl Fn(&Group) -> bool) -> Vec<Replica> {
        let replicas = self.replicas.read();
        let accepted = replicas.values().filter(|replica| accept(replica.group()));
        accepted.cloned().collect()
    }
}
