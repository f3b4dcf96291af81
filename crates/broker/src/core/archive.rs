//! Reads from the archive for the partitions of this node.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{ArchiveError, ArchivedBatch, Reader};
use flotilla_net::Conditions;
use flotilla_net::memory::budget;
use flotilla_raft::{Archive, CommittedBatches};
use flotilla_state::metadata::{FormatLevel, MetadataState};
use flotilla_state::partition::RewrittenBatch;
use flotilla_types::{Offset, PartitionId, RaftGroupId, Timestamp};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::core::config::ArchiveConfig;
use crate::core::parts::BrokerParts;
use crate::limits::ARCHIVE_MEMORY_BYTES_MAX;

/// The format level of backups, restores and tiered storage.
pub(crate) const LEVEL: FormatLevel = FormatLevel::new(2);
/// A reader gets an error after this time. The download goes on.
const READ_TIMEOUT: Duration = Duration::from_secs(8);
/// A failed read is reported for this long.
const REPORTED_FOR: Duration = Duration::from_secs(120);

pub(crate) struct NodeArchive {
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

impl NodeArchive {
    /// Call it before a partition is opened.
    pub(crate) fn install(config: &ArchiveConfig, parts: &BrokerParts) -> Arc<Self> {
        let archive = Arc::new(Self {
            reader: Reader::new(config.store.clone(), memory_bytes()),
            surplus_ends: Mutex::default(),
            metadata: parts.metadata.watch(),
            conditions: parts.raft.conditions().clone(),
        });
        parts.raft.read_archive_from(archive.clone());
        archive
    }

    /// Calls `read` with the origin of the cluster and the partition, and reports its failure.
    async fn report<T, F>(
        &self,
        group: RaftGroupId,
        read: impl FnOnce(u64, PartitionId) -> F,
    ) -> Result<T, String>
    where
        F: Future<Output = Result<T, ArchiveError>>,
    {
        let state = self.metadata.borrow().clone();
        let id = state
            .partition_of_group(group)
            .ok_or("the topic was deleted")?;
        let error = match timeout(READ_TIMEOUT, read(state.origin(), id)).await {
            Ok(Ok(read)) => return Ok(read),
            Ok(Err(error)) => error,
            Err(_) => ArchiveError::Unavailable("it does not respond".to_owned()),
        };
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
            let read = |origin, id| self.reader.read(origin, id, numbers(&offsets), bytes_max);
            let (batches, next) = self.report(group, read).await?;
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
            let seek = |origin, id| {
                self.reader
                    .seek(origin, id, numbers(&offsets), timestamp.as_millis())
            };
            self.report(group, seek).await.map(Offset::new)
        })
    }
}

pub(crate) fn numbers(offsets: &Range<Offset>) -> Range<u64> {
    offsets.start.get()..offsets.end.get()
}
