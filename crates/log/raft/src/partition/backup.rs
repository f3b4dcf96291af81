//! Reads a partition for a backup, and fills a new one from a backup. Restores need format level 2.

use std::ops::Range;

use bytes::BytesMut;
use flotilla_batch::RecordBatch;
use flotilla_state::partition::{ArchiveCommand, PartitionCommand, PartitionState, RestoredAppend};
use flotilla_types::{Offset, Timestamp};
use futures::future::{BoxFuture, join_all};
use tokio::sync::oneshot;

use super::source::Source;
use super::{AppendError, Partition};
use crate::archive::CommittedBatches;
use crate::group::ProposeError;
use crate::positions::ReadError;

/// Number of restored batches that are proposed together.
const PROPOSALS_MAX: usize = 512;

/// The leader epochs of restored batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Epochs {
    /// Those in the backup. The partition has begun with a later one.
    Saved,
    Current,
}

impl Partition {
    /// Calls `at` with the state and the index of its last entry. No entry is applied meanwhile, so it must be short.
    pub fn with_applied<T>(&self, at: impl FnOnce(&PartitionState, u64) -> T) -> T {
        self.cell.with_applied(at)
    }

    /// The next batches of the range that are neither aborted nor deleted.
    pub fn read_committed_batches(
        &self,
        offsets: Range<Offset>,
    ) -> BoxFuture<'_, Result<CommittedBatches, ReadError>> {
        self.read_from(Source::new(&self.group.log, &self.cell, offsets))
    }

    /// The same, but damaged records are not read from other copies.
    pub fn read_own_batches(
        &self,
        offsets: Range<Offset>,
    ) -> BoxFuture<'_, Result<CommittedBatches, ReadError>> {
        self.read_from(Source::new(&self.group.log, &self.cell, offsets).without_copies())
    }

    fn read_from<'a>(
        &'a self,
        mut source: Source<'a>,
    ) -> BoxFuture<'a, Result<CommittedBatches, ReadError>> {
        Box::pin(async move {
            self.require_complete()?;
            let batches = source.next().await;
            self.require_complete()?;
            Ok(CommittedBatches {
                batches: batches?,
                next_offset: source.offset,
            })
        })
    }

    /// Appends the batches that follow `from` in the backup, with their append times. It can be repeated after any error.
    pub fn restore<'a>(
        &'a self,
        mut from: Offset,
        batches: &'a [(Timestamp, RecordBatch)],
        epochs: Epochs,
    ) -> BoxFuture<'a, Result<(), AppendError>> {
        Box::pin(async move {
            let group = &self.group;
            let _turn = self.appender.order.lock().await;
            let term = group.require_leading()?;
            let end = || self.cell.with_state(PartitionState::next_offset);
            for batches in batches.chunks(PROPOSALS_MAX) {
                let mut outcomes = Vec::new();
                for (appended_at, batch) in batches {
                    let from = std::mem::replace(&mut from, batch.end_offset());
                    if batch.end_offset() <= end() {
                        continue;
                    }
                    let epoch = if epochs == Epochs::Saved {
                        batch.leader_epoch()
                    } else {
                        term.to_leader_epoch()
                    };
                    let mut stamped = BytesMut::new();
                    batch.stamp_into(batch.base_offset(), epoch, &mut stamped);
                    let batch = RecordBatch::parse_trusted(stamped.freeze())
                        .expect("invariant: a stamp keeps a batch valid");
                    let command = PartitionCommand::RestoredAppend(RestoredAppend { from, batch });
                    let (sender, receiver) = oneshot::channel::<()>();
                    group
                        .propose(command.encode(*appended_at), term, move |_| drop(sender))
                        .await;
                    outcomes.push(receiver);
                }
                // After a batch that has failed, no later one fits. So the end of the partition shows all outcomes.
                group.unless_resigned(term, join_all(outcomes)).await;
                if end() < from {
                    return Err(ProposeError::Unsettled { group: group.id }.into());
                }
            }
            Ok(())
        })
    }

    /// Proposes [`ArchiveCommand::EndRestore`], unless an earlier attempt has moved the end of the partition.
    pub async fn end_restore(&self, command: ArchiveCommand) -> Result<(), AppendError> {
        let present = self.cell.with_state(PartitionState::next_offset).get();
        if matches!(command, ArchiveCommand::EndRestore { from, end, .. } if from < end && end == present)
        {
            return Ok(());
        }
        self.propose_command(
            &PartitionCommand::Archive(command),
            Timestamp::from_millis(0),
        )
        .await
        .map(drop)
    }
}
