//! The Raft groups that are open on this node, by ID.

mod coordinator;
mod metadata;
mod moving;
mod removal;

#[cfg(test)]
mod moving_test;

use std::collections::BTreeMap;

use flotilla_types::RaftGroupId;
use parking_lot::RwLock;

pub use self::coordinator::Coordinator;
pub use self::metadata::Metadata;
pub use self::moving::MoveStep;
pub(crate) use self::removal::VOTERS_MIN;
use crate::group::Group;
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
}

impl GroupTable {
    pub(crate) fn insert(&self, id: RaftGroupId, replica: Replica) {
        self.replicas.write().insert(id, replica);
    }

    pub(crate) fn remove(&self, id: RaftGroupId) -> Option<Replica> {
        self.replicas.write().remove(&id)
    }

    pub(crate) fn get(&self, id: RaftGroupId) -> Option<Replica> {
        self.replicas.read().get(&id).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Replica> {
        self.replicas.read().values().cloned().collect()
    }
}
