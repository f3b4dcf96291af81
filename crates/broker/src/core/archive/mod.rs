//! Reads from the archive for the partitions of this node.

mod deletions;
mod last_stop;
mod requests;

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::points::Owner;
use flotilla_archive::{ArchiveError, ArchiveStore, ArchivedBatch, Damage, Reader};
use flotilla_net::Conditions;
use flotilla_net::memory::budget;
use flotilla_raft::{Archive, CommittedBatches};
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
use crate::core::config::ArchiveConfig;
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

    /// Calls `read` with the cluster and the partition, and reports its failure at `offset`.
    async fn report<T, F>(
        &self,
        group: RaftGroupId,
        offset: Offset,
        read: impl FnOnce(Owner, PartitionId) -> F,
    ) -> Result<T, String>
    where
        F: Future<Output = Result<T, ArchiveError>>,
    {
        let state = self.metadata.borrow().clone();
        let id = state
            .partition_of_group(group)
            .ok_or("the topic was deleted")?;
        let error = match timeout(READ_TIMEOUT, read(owner_of(&state), id)).await {
            Ok(Ok(read)) => return Ok(read),
            Ok(Err(error)) => error,
            Err(_) => ArchiveError::Unavailable("it does not respond".to_owned()),
        };
        if let Some(key) = error.lost_key() {
            self.note_damage(Damage {
                key: key.to_owned(),
                topic_id: id.topic.get(),
                partition: id.index.get(),
                start_offset: offset.get(),
                end_offset: offset.get(),
                problem: error.to_string(),
            });
        }
        let message = format!(
            "in the last 2 minutes, records that are only in the archive could not be read: {error}"
        );
        self.conditions
            .raise_for("archive-unreadable", "", message, REPORTED_FOR);
        Err(error.to_string())
    }
}

impl Archive for NodeArchive {
    fn read(
        &self,
        group: RaftGroupId,
        offsets: Range<Offset>,
        bytes_max: usize,
    ) -> BoxFuture<'_, Result<CommittedBatches, String>> {
        Box::pin(async move {
            let range = numbers(&offsets);
            let read =
                |owner, id| async move { self.reader.read(&owner, id, range, bytes_max).await };
            let (batches, next) = self.report(group, offsets.start, read).await?;
            let stored = |ArchivedBatch { appended_at, batch }| RewrittenBatch {
                appended_at,
                settled_at: None,
                batch,
            };
            Ok(CommittedBatches {
                batches: batches.into_iter().map(stored).collect(),
                next_offset: Offset::new(next),
            })
        })
    }

    fn seek(
        &self,
        group: RaftGroupId,
        offsets: Range<Offset>,
        timestamp: Timestamp,
    ) -> BoxFuture<'_, Result<Offset, String>> {
        Box::pin(async move {
            let range = numbers(&offsets);
            let seek = |owner, id| async move {
                self.reader
                    .seek(&owner, id, range, timestamp.as_millis())
                    .await
            };
            self.report(group, offsets.start, seek)
                .await
                .map(Offset::new)
        })
    }
}

pub(crate) fn numbers(offsets: &Range<Offset>) -> Range<u64> {
    offsets.start.get()..offsets.end.get()
}
