//! Reads from the archive for the partitions of this node.

mod deletions;
mod last_stop;
mod requests;
mod successor;
mod successor_addresses;

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::points::Owner;
use flotilla_archive::{ArchiveError, ArchiveStore, ArchivedBatch, Damage, Reader};
use flotilla_net::Conditions;
use flotilla_net::memory::budget;
use flotilla_protocol::internal::v1::Blob;
use flotilla_raft::{Archive, CommittedBatches, CopyError, DamagedRecords};
use flotilla_state::metadata::{ArchiveStanding, FormatLevel, MetadataState};
use flotilla_state::partition::RewrittenBatch;
use flotilla_types::{Offset, PartitionId, RaftGroupId, Timestamp};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

pub(crate) use self::deletions::CONFIRMATION_PERIOD;
use self::deletions::Deletions;
pub(crate) use self::last_stop::LastStop;
use self::requests::PointRequests;
use self::successor::Successor;
use self::successor_addresses::SuccessorAddresses;
use crate::core::config::ArchiveConfig;
use crate::core::lost::{FoundCopy, given_up_gap, lost_records};
use crate::core::parts::BrokerParts;
use crate::limits::ARCHIVE_MEMORY_BYTES_MAX;

/// The format level of backups, restores and tiered storage.
pub(crate) const LEVEL: FormatLevel = FormatLevel::new(2);
/// A reader gets an error after this time. The download goes on.
const READ_TIMEOUT: Duration = Duration::from_secs(8);
/// A failed read is reported for this long.
const REPORTED_FOR: Duration = Duration::from_secs(120);
/// A node keeps this much damage until the writer asks for it.
const DAMAGE_MAX: usize = 64;
/// The condition of every node of a retired cluster.
pub const RETIRED_CONDITION: &str = "cluster-retired";

pub(crate) struct NodeArchive {
    pub(crate) store: ArchiveStore,
    pub(crate) requests: PointRequests,
    pub(crate) deletions: Mutex<Deletions>,
    pub(crate) last_stop: LastStop,
    pub(crate) successor: Successor,
    pub(crate) successor_addresses: SuccessorAddresses,
    /// On a standby: the metadata of the primary that its leader has last named.
    pub(crate) followed_metadata: Mutex<Option<Blob>>,
    /// When this node has last tried to read a point that the writer named, and why it has failed.
    pub(crate) proof: Mutex<Option<(Instant, Option<String>)>>,
    damage: Mutex<Vec<Damage>>,
    pub(crate) reader: Reader,
    /// For partitions that this node leads, and values of `retention_bytes`: the end of the archived records that exceed it.
    pub(crate) surplus_ends: Mutex<HashMap<(RaftGroupId, u64), Offset>>,
    metadata: watch::Receiver<Arc<MetadataState>>,
    conditions: Conditions,
}

/// The memory for reads from the archive, and that for writes.
pub(crate) fn memory_bytes() -> usize {
    budget().buffer_bytes(16, ARCHIVE_MEMORY_BYTES_MAX)
}

pub(crate) fn owner_of(state: &MetadataState) -> Owner {
    let info = state.archive_info();
    Owner {
        origin: state.origin(),
        recovery: state.last_recovery(),
        writers: info.writers.clone(),
        own_point: info.start.own_point,
        last_point: info.start.last_point,
        may_lack_writers: info.start.recovery < state.last_recovery()
            && info.standing == ArchiveStanding::Writing,
    }
}

impl NodeArchive {
    /// Call it before a partition is opened.
    pub(crate) fn install(config: &ArchiveConfig, parts: &BrokerParts) -> Arc<Self> {
        let archive = Arc::new(Self {
            store: config.store.clone(),
            requests: PointRequests::new(),
            deletions: Mutex::default(),
            last_stop: LastStop::default(),
            successor: Successor::default(),
            successor_addresses: SuccessorAddresses::default(),
            followed_metadata: Mutex::default(),
            proof: Mutex::default(),
            damage: Mutex::default(),
            reader: Reader::new(config.store.clone(), memory_bytes()),
            surplus_ends: Mutex::default(),
            metadata: parts.metadata.watch(),
            conditions: parts.raft.conditions().clone(),
        });
        parts.raft.read_archive_from(archive.clone());
        archive
    }

    /// Keeps it for the next probe of the writer.
    pub(crate) fn note_damage(&self, damage: Damage) {
        let mut known = self.damage.lock();
        if known.len() < DAMAGE_MAX && !known.contains(&damage) {
            known.push(damage);
        }
    }

    pub(crate) fn take_damage(&self) -> Vec<Damage> {
        std::mem::take(&mut self.damage.lock())
    }

    /// Reads the archived copy of records that are damaged on this disk.
    pub(crate) async fn read_copy(
        &self,
        state: &MetadataState,
        id: PartitionId,
        damaged: &DamagedRecords,
        bytes_max: usize,
    ) -> Result<FoundCopy, ArchiveError> {
        let owner = owner_of(state);
        let mut offsets = numbers(&damaged.offsets);
        let end = self.reader.copy_end(&owner, id, offsets.start, damaged.run);
        let Some(end) = in_time(end).await? else {
            return Ok(FoundCopy::Lacking(damaged.offsets.end));
        };
        offsets.end = offsets.end.min(end);
        match in_time(self.reader.read(&owner, id, offsets.clone(), bytes_max)).await {
            Ok(read) => Ok(FoundCopy::Intact(committed(read))),
            Err(error) if error.is_loss() => {
                self.note_failed_read(id, offsets.start, &error);
                let lost = in_time(self.reader.lost_with(&owner, id, offsets, &error)).await?;
                Ok(FoundCopy::Lacking(Offset::new(lost.end)))
            }
            Err(error) => Err(error),
        }
    }

    fn note_failed_read(&self, id: PartitionId, offset: u64, error: &ArchiveError) {
        if let Some(key) = error.lost_key() {
            self.note_damage(Damage {
                key: key.to_owned(),
                topic_id: id.topic.get(),
                partition: id.index.get(),
                start_offset: offset,
                end_offset: offset,
                problem: error.to_string(),
            });
        }
    }

    /// Reports a failed read of records that are only in the archive, and finds out which of them are lost.
    async fn report(
        &self,
        state: &MetadataState,
        id: PartitionId,
        offsets: Range<u64>,
        error: &ArchiveError,
    ) -> CopyError {
        self.note_failed_read(id, offsets.start, error);
        let message = format!(
            "in the last 2 minutes, records that are only in the archive could not be read: {error}"
        );
        self.conditions
            .raise_for("archive-unreadable", "", message, REPORTED_FOR);
        if error.is_loss()
            && let Ok(lost) =
                in_time(self.reader.lost_with(&owner_of(state), id, offsets, error)).await
        {
            let lost = Offset::new(lost.start)..Offset::new(lost.end);
            return lost_records(state, id, lost, &error.to_string());
        }
        CopyError::unavailable(error.to_string())
    }

    fn locate(&self, group: RaftGroupId) -> Result<(Arc<MetadataState>, PartitionId), CopyError> {
        let state = self.metadata.borrow().clone();
        match state.partition_of_group(group) {
            Some(id) => Ok((state, id)),
            None => Err(CopyError::unavailable("the topic was deleted")),
        }
    }
}

impl Archive for NodeArchive {
    fn read(
        &self,
        group: RaftGroupId,
        offsets: Range<Offset>,
        bytes_max: usize,
    ) -> BoxFuture<'_, Result<CommittedBatches, CopyError>> {
        Box::pin(async move {
            let (state, id) = self.locate(group)?;
            if let Some(gap) = given_up_gap(&state, id, &offsets) {
                return Ok(gap);
            }
            let owner = owner_of(&state);
            match in_time(self.reader.read(&owner, id, numbers(&offsets), bytes_max)).await {
                Ok(read) => Ok(committed(read)),
                Err(error) => Err(self.report(&state, id, numbers(&offsets), &error).await),
            }
        })
    }

    fn seek(
        &self,
        group: RaftGroupId,
        offsets: Range<Offset>,
        timestamp: Timestamp,
    ) -> BoxFuture<'_, Result<Offset, CopyError>> {
        Box::pin(async move {
            let (state, id) = self.locate(group)?;
            let owner = owner_of(&state);
            let found = self
                .reader
                .seek(&owner, id, numbers(&offsets), timestamp.as_millis());
            match in_time(found).await {
                Ok(offset) => Ok(Offset::new(offset)),
                Err(error) => {
                    // The lost page need not be the first one.
                    self.report(&state, id, numbers(&offsets), &error).await;
                    Err(CopyError::unavailable(error.to_string()))
                }
            }
        })
    }
}

async fn in_time<T>(
    read: impl Future<Output = Result<T, ArchiveError>>,
) -> Result<T, ArchiveError> {
    let late = |_| ArchiveError::Unavailable("it does not respond".to_owned());
    timeout(READ_TIMEOUT, read).await.map_err(late)?
}

fn committed((batches, next): (Vec<ArchivedBatch>, u64)) -> CommittedBatches {
    let stored = |ArchivedBatch { appended_at, batch }| RewrittenBatch {
        appended_at,
        settled_at: None,
        batch,
    };
    CommittedBatches {
        batches: batches.into_iter().map(stored).collect(),
        next_offset: Offset::new(next),
    }
}

pub(crate) fn numbers(offsets: &Range<Offset>) -> Range<u64> {
    offsets.start.get()..offsets.end.get()
}
