//! Records that leave the disks for the archive, and records that come back from a backup. From format level 2 on.
//!
//! ```text
//!        log start            local start          next offset
//!            |  only in the archive |   on the disks   |
//! ```
//!
//! The archive has its own index, so the state needs only the local start offset.

use bytes::{Buf, Bytes};
use flotilla_batch::RecordBatch;
use flotilla_types::{LogIndex, Offset, Timestamp};
use minicbor::{Decode, Encode};

use super::{Change, Outcome, PartitionState, Rejection};
use crate::DecodeError;
use crate::limits::SAVED_MESSAGE_IDS_MAX;

/// The numbers of variants and fields must never change.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ArchiveCommand {
    /// The archive has the records below this offset, so the log can be purged.
    #[n(0)]
    Offload(#[n(0)] u64),
    /// Completes a restored partition that ends at `from`. The offsets up to `end` have no records on the disks.
    #[n(1)]
    EndRestore {
        #[n(0)]
        from: u64,
        #[n(1)]
        end: u64,
        #[n(2)]
        log_start: u64,
        #[n(3)]
        local_start: u64,
        /// The result of [`PartitionState::saved_tables`].
        #[cbor(n(4), with = "minicbor::bytes")]
        tables: Vec<u8>,
    },
}

/// A committed batch of a backup, with its old offsets. The time of its entry is its old append time.
#[derive(Clone, Debug)]
pub struct RestoredAppend {
    /// The end of the batch before it. Without this, a lost proposal would look like a gap in the backup.
    pub from: Offset,
    pub batch: RecordBatch,
}

impl RestoredAppend {
    /// The size of `from`, which precedes the batch in an entry.
    pub(super) const HEAD_BYTES: usize = 8;

    pub(super) fn read(mut body: Bytes) -> Result<Self, DecodeError> {
        let from = body.try_get_u64().map_err(|_| DecodeError::Truncated {
            what: "restored append",
        })?;
        Ok(Self {
            from: Offset::new(from),
            batch: RecordBatch::parse_trusted(body)?,
        })
    }

    pub(super) fn apply(
        &self,
        state: &mut PartitionState,
        index: LogIndex,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let (base_offset, end_offset) = (self.batch.base_offset(), self.batch.end_offset());
        if self.from != state.next_offset || base_offset < self.from {
            return mismatch(state);
        }
        (state.next_offset, state.restored_end) = (end_offset, end_offset);
        state.add_to_interval(index, &self.batch, changes);
        Outcome::Appended {
            base_offset,
            end_offset,
        }
    }
}

impl ArchiveCommand {
    pub(super) fn apply(&self, state: &mut PartitionState, changes: &mut Vec<Change>) -> Outcome {
        match self {
            Self::Offload(end) if state.can_offload() && *end <= state.stable_offset().get() => {
                state.offloaded_end = state.offloaded_end.max(Offset::new(*end));
                state.forget_purged_checkpoints();
                Outcome::Trimmed {
                    log_start: state.log_start,
                }
            }
            Self::EndRestore {
                from,
                end,
                log_start,
                local_start,
                tables,
            } if *from == state.next_offset.get()
                && [from, log_start, local_start].iter().all(|one| *one <= end) =>
            {
                let saved = if tables.is_empty() {
                    Ok(PartitionState::new())
                } else {
                    PartitionState::decode(tables)
                };
                let Some(saved) = saved
                    .ok()
                    .filter(|saved| saved.next_offset.get() <= *end && i64::try_from(*end).is_ok())
                else {
                    return mismatch(state);
                };
                (state.next_offset, state.restored_end) = (Offset::new(*end), Offset::new(*end));
                state.owners = saved.owners;
                state.message_ids.replace_with(&saved.message_ids);
                (state.now, state.offloaded_end) =
                    (state.now.max(saved.now), Offset::new(*local_start));
                state.trim_to(Offset::new(*log_start), changes)
            }
            Self::Offload(_) | Self::EndRestore { .. } => mismatch(state),
        }
    }
}

impl PartitionState {
    /// The source positions and the newest message IDs, for a backup. Empty if there are none.
    ///
    /// Producers are left out. One that outlives its cluster has a later sequence than the backup, and can continue only if it is unknown.
    pub fn saved_tables(&self, now: Timestamp) -> Vec<u8> {
        let mut saved = Self {
            now: self.now,
            next_offset: self.next_offset,
            owners: self.owners.clone(),
            ..Self::new()
        };
        saved.message_ids.window_ms = self.message_ids.window_ms;
        let newest: Vec<_> = self
            .message_ids
            .iter()
            .rev()
            .take(SAVED_MESSAGE_IDS_MAX)
            .collect();
        let oldest = now.minus_millis(self.message_ids.window_ms.into());
        for (id, remembered) in newest
            .iter()
            .rev()
            .filter(|(_, remembered)| remembered.appended_at >= oldest)
        {
            saved.message_ids.remember(*id, *remembered);
        }
        let is_empty = saved.message_ids.len() == 0 && saved.owners.iter().next().is_none();
        if is_empty { Vec::new() } else { saved.encode() }
    }

    /// The result of [`Self::saved_tables`] without the source positions. Bytes that cannot be read stay as they are.
    pub fn saved_message_ids(tables: &[u8]) -> Vec<u8> {
        let Ok(mut saved) = Self::decode(tables) else {
            return tables.to_vec();
        };
        saved.owners = Self::new().owners;
        saved.encode()
    }

    /// Compaction moves older records into later entries, which have no checkpoints between them.
    pub(super) fn can_offload(&self) -> bool {
        self.compacted().is_none() && self.compaction_run().is_none()
    }
}

fn mismatch(state: &PartitionState) -> Outcome {
    Outcome::Rejected(Rejection::OffsetMismatch {
        expected: state.next_offset,
    })
}

#[cfg(test)]
#[path = "archive_test.rs"]
mod tests;
