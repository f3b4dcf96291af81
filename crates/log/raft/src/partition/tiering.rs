//! Removes records from the disks that the archive has.

use std::ops::Range;

use flotilla_config::LocalRetention;
use flotilla_state::partition::{ArchiveCommand, PartitionCommand, PartitionState};
use flotilla_types::{Offset, Timestamp};
use futures::future::BoxFuture;

use super::{AppendError, Partition};
use crate::positions::{ReadError, archived};

impl Partition {
    /// The retained records that are only in the archive.
    pub fn offloaded(&self) -> Range<Offset> {
        let published = self.cell.published();
        published.log_start..published.local_start
    }

    /// Whether a later entry will say what has become of the records before the log. After a lost majority, there may be none.
    pub(super) fn is_start_unknown(&self) -> bool {
        let published = self.cell.published();
        published.begins_late
            && self
                .group
                .leading_term()
                .is_none_or(|term| published.applied_term < Some(term))
    }

    /// The size of the retained records on the disk.
    pub fn local_bytes(&self) -> u64 {
        self.cell.with_state(PartitionState::retained_bytes)
    }

    /// Waits until a read at this offset needs no download.
    pub fn download(&self, offset: Offset) -> BoxFuture<'static, Result<(), ReadError>> {
        let partition = self.clone();
        Box::pin(async move {
            archived::batches(&partition.group.log, &partition.cell, offset, 1)
                .await
                .map(drop)
        })
    }

    /// The offsets up to which `local` lets records leave the disks, in order. Closes the open interval if that is due.
    pub async fn due_offload_ends(
        &self,
        now: Timestamp,
        local: LocalRetention,
    ) -> Result<Vec<Offset>, AppendError> {
        let cell = &self.cell;
        if cell.with_state(|state| state.is_open_interval_offloadable(now, local)) {
            self.propose_command(&PartitionCommand::CloseSegment, now)
                .await?;
        }
        Ok(cell.with_state(|state| state.offloadable_ends(now, local)))
    }

    /// The caller has found all records below `end` in the archive. All nodes must support format level 2.
    pub async fn offload(&self, end: Offset, now: Timestamp) -> Result<(), AppendError> {
        let command = PartitionCommand::Archive(ArchiveCommand::Offload(end.get()));
        self.propose_command(&command, now).await.map(drop)
    }
}
