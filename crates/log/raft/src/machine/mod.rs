//! The state machine interface of openraft, implemented with the state machines of the crate `state`.
//!
//! Applying an entry changes only memory. State rows are written later by storage, after the journal has synced the
//! entries from which they were computed. A crash can lose rows, which are then computed again from the log. It
//! never leaves rows of entries that no longer exist.

mod aborts;
mod applied;
mod deleted_prefix;
mod opening;
mod partition;
mod replay;
mod save_budget;
mod small;
mod table_memory;

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_storage::GroupLog;
use futures::{Stream, StreamExt};
use openraft::entry::RaftPayload;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};

pub(crate) use aborts::PurgeCount;
pub(crate) use partition::{IndexBound, OldestKept, PartitionCell, Place, Published};
pub use replay::StoredRecords;
pub(crate) use replay::{Replayed, replay_partition, replay_small};
pub(crate) use small::{CoordinatorCell, MetadataCell};
pub use table_memory::{MemoryPool, TableMemory};

use crate::blocking::blocking;
use crate::log_store::{Gaps, MachineProgress};
use crate::rows::Image;
use crate::type_config::{
    Payload, RaftLogId, Reply, Snapshot, SnapshotData, SnapshotMeta, StoredMembership, TypeConfig,
};

pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// The state machine of a group.
#[derive(Clone)]
pub(crate) enum Machine {
    Partition(Arc<PartitionCell>),
    Metadata(Arc<MetadataCell>),
    Coordinator(Arc<CoordinatorCell>),
}

impl Machine {
    pub(crate) fn applied(&self) -> (Option<RaftLogId>, StoredMembership) {
        match self {
            Self::Partition(cell) => cell.applied(),
            Self::Metadata(cell) => cell.applied(),
            Self::Coordinator(cell) => cell.applied(),
        }
    }

    /// Unlike [`Self::applied`], this does not copy the membership of a partition.
    fn applied_id(&self) -> Option<RaftLogId> {
        match self {
            Self::Partition(cell) => cell.applied_id(),
            Self::Metadata(_) | Self::Coordinator(_) => self.applied().0,
        }
    }

    fn apply(&self, id: RaftLogId, payload: &Payload) -> io::Result<Reply> {
        match self {
            Self::Partition(cell) => cell.apply(id, payload),
            Self::Metadata(cell) => cell.apply(id, payload),
            Self::Coordinator(cell) => cell.apply(id, payload),
        }
    }

    /// Publishes the applied state to readers, and tells storage which entries it may seal and which state it must
    /// keep.
    fn publish(&self) {
        match self {
            Self::Partition(cell) => cell.publish(),
            Self::Metadata(cell) => cell.publish(),
            Self::Coordinator(cell) => cell.publish(),
        }
    }

    /// The snapshot that a follower needs instead of purged entries. It is durable when the function returns.
    async fn build_image(&self) -> io::Result<Image> {
        match self {
            Self::Partition(cell) => cell.build_checkpoint().await,
            Self::Metadata(cell) => cell.build_image().await,
            Self::Coordinator(cell) => cell.build_image().await,
        }
    }

    async fn current_image(&self) -> io::Result<Option<Image>> {
        match self {
            Self::Partition(cell) => cell.current_checkpoint().await,
            Self::Metadata(cell) => Ok(cell.current_image()),
            Self::Coordinator(cell) => Ok(cell.current_image()),
        }
    }

    /// The kind of state machine, as a label for metrics.
    const fn kind(&self) -> &'static str {
        match self {
            Self::Partition(_) => "partition",
            Self::Metadata(_) => "metadata",
            Self::Coordinator(_) => "coordinator",
        }
    }

    async fn install(&self, image: Image) -> io::Result<()> {
        match self {
            Self::Partition(cell) => cell.install(image).await,
            Self::Metadata(cell) => cell.install(image).await,
            Self::Coordinator(cell) => cell.install(image).await,
        }
    }
}

impl MachineProgress for Machine {
    fn applied_index(&self) -> Option<u64> {
        self.applied_id().map(|id| id.index)
    }

    fn snapshot_index(&self) -> Option<u64> {
        match self {
            Self::Partition(cell) => cell.snapshot_index(),
            Self::Metadata(cell) => cell.snapshot_index(),
            Self::Coordinator(cell) => cell.snapshot_index(),
        }
    }

    fn serves_with_damage(&self) -> bool {
        matches!(self, Self::Partition(cell) if cell.serves_with_damage())
    }
}

/// The state machine that openraft calls. Each group has one.
pub(crate) struct StateMachine {
    machine: Machine,
    /// The conformance suite also applies entries with gaps between them.
    gaps: Gaps,
}

impl StateMachine {
    pub(crate) fn new(machine: Machine) -> Self {
        Self {
            machine,
            gaps: Gaps::Refused,
        }
    }

    #[cfg(test)]
    pub(crate) fn with_gaps(machine: Machine) -> Self {
        Self {
            machine,
            gaps: Gaps::Allowed,
        }
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = ImageBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<RaftLogId>, StoredMembership)> {
        Ok(self.machine.applied())
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + Send,
    {
        let mut replies = Vec::new();
        let mut applied = self.machine.applied_id();
        while let Some(entry) = entries.next().await {
            let (entry, responder) = entry?;
            if self.gaps == Gaps::Refused {
                check_continuity(applied, entry.log_id)?;
            }
            applied = Some(entry.log_id);
            let reply = self.machine.apply(entry.log_id, &entry.payload)?;
            if let Some(responder) = responder {
                replies.push((responder, reply));
            }
        }
        // Readers see the records before the producers get their acknowledgements. A record can therefore be read
        // as soon as its producer knows that it is stored.
        self.machine.publish();
        for (responder, reply) in replies {
            responder.send(reply);
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> ImageBuilder {
        ImageBuilder {
            machine: self.machine.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> io::Result<()> {
        let image = Image::decode(snapshot.into_inner()).map_err(io::Error::other)?;
        if image.applied != meta.last_log_id {
            return Err(io::Error::other(
                "the image of the snapshot and its metadata refer to different log entries",
            ));
        }
        self.machine.install(image).await?;
        let kind = self.machine.kind();
        metrics::counter!("flotilla_raft_snapshots_installed_total", "kind" => kind).increment(1);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.machine.current_image().await?.map(to_snapshot))
    }
}

/// Builds a snapshot without blocking the state machine.
pub(crate) struct ImageBuilder {
    machine: Machine,
}

impl RaftSnapshotBuilder<TypeConfig> for ImageBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        Ok(to_snapshot(self.machine.build_image().await?))
    }
}

fn to_snapshot(image: Image) -> Snapshot {
    Snapshot {
        meta: SnapshotMeta {
            last_log_id: image.applied,
            last_membership: image.membership.clone(),
        },
        snapshot: SnapshotData::new(image.encode()),
    }
}

/// The membership in an entry, in the form that the state machine stores.
fn stored_membership(id: RaftLogId, payload: &Payload) -> Option<StoredMembership> {
    let membership = payload.get_membership()?;
    Some(StoredMembership::new(Some(id), membership))
}

/// openraft passes entries in order without gaps. With a gap, records would be skipped without an error.
fn check_continuity(applied: Option<RaftLogId>, next: RaftLogId) -> io::Result<()> {
    let expected = applied.map_or(0, |id| id.index + 1);
    if next.index == expected {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "cannot apply log entry {}: the next entry must be {expected}",
        next.index
    )))
}

/// Reads one row on a thread that may block.
pub(crate) async fn read_row(log: &GroupLog, key: Vec<u8>) -> io::Result<Option<Bytes>> {
    let log = log.clone();
    let row = blocking(move || log.row(&key))
        .await
        .map_err(io::Error::other)?;
    Ok(row.map_err(io::Error::other)?.map(Bytes::from))
}
