//! Determines which records can be deleted. The leader calls this and proposes the result as a command. Replicas
//! never delete records on their own.
//!
//! These steps delete whole intervals from the start of the log, so a partition may exceed its size by up to one interval.
//! Within an interval, only the log knows the age of each batch: readers skip the expired ones, and the leader deletes them
//! from time to time.
//!
//! In a compacted part of the log, there are no checkpoints, so all of it counts as one interval.
//!
//! The age of a record is measured from its append time, independent of its own timestamp. A producer with a wrong
//! clock can therefore neither keep a record forever nor lose it immediately. The clocks of the nodes matter: if a
//! clock is ahead, records are hidden earlier by this difference.

use flotilla_config::{LocalRetention, TopicConfig};
use flotilla_types::{LogIndex, Offset, Timestamp};

use super::{Checkpoint, PartitionCommand, PartitionState};
use crate::limits::CHECKPOINT_INTERVAL_BYTES;

/// The next step of retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetentionStep {
    /// All records below this offset can be deleted.
    TrimTo { log_start: Offset },
    /// All records in the open interval can be deleted when it is closed.
    CloseSegment,
}

impl RetentionStep {
    pub fn into_command(self) -> PartitionCommand {
        match self {
            Self::TrimTo { log_start } => PartitionCommand::TrimTo { log_start },
            Self::CloseSegment => PartitionCommand::CloseSegment,
        }
    }
}

impl PartitionState {
    /// The offset of the first record on the disks. Retained records below it are only in the archive.
    pub fn local_start(&self) -> Offset {
        self.offloaded_end.max(self.log_start)
    }

    /// The entry up to which the log may be purged: the newest checkpoint without readable records in or below its
    /// interval.
    pub fn purge_point(&self) -> Option<LogIndex> {
        let first = self.checkpoints.front()?;
        self.is_purgeable(first).then_some(first.index)
    }

    /// Whether the log up to this checkpoint has no readable records. What compaction has left of it is in later entries.
    pub(super) fn is_purgeable(&self, checkpoint: &Checkpoint) -> bool {
        match self.compacted() {
            Some(done) => checkpoint.index <= done.run.begun_at,
            None => checkpoint.end_offset <= self.local_start(),
        }
    }

    /// Whether deleted records lie after the purge point, because their interval also has later ones. The compacted part of a log does not count.
    pub fn has_partly_deleted_interval(&self) -> bool {
        let purgeable = self
            .checkpoints
            .front()
            .filter(|first| self.is_purgeable(first));
        self.compacted().is_none()
            && self.log_start > purgeable.map_or(Offset::ZERO, |first| first.end_offset)
    }

    /// Bytes of the record batches on the disks that count for retention.
    pub fn retained_bytes(&self) -> u64 {
        let closed = self
            .retained_checkpoints()
            .map(|checkpoint| checkpoint.bytes);
        closed.fold(self.open_bytes(), u64::saturating_add)
    }

    /// Bytes of the closed intervals on the disks that end after `start`, and not after `end`.
    pub fn closed_bytes_between(&self, start: Offset, end: Offset) -> u64 {
        let closed = self.retained_checkpoints();
        let within = closed
            .filter(|checkpoint| start < checkpoint.end_offset && checkpoint.end_offset <= end);
        within.map(|checkpoint| checkpoint.bytes).sum()
    }

    /// Bytes of the interval that retention cannot delete yet, because it is open.
    pub fn open_bytes(&self) -> u64 {
        self.open.map_or(0, |open| open.bytes)
    }

    /// Whether this entry is after the last checkpoint.
    pub fn is_in_open_interval(&self, index: LogIndex) -> bool {
        self.checkpoints
            .back()
            .is_none_or(|last| last.index < index)
    }

    /// An estimate of the deleted bytes that stay on the disks, because their interval also has later records.
    pub fn deleted_bytes(&self) -> u64 {
        let purgeable = self
            .checkpoints
            .front()
            .filter(|first| first.end_offset <= self.local_start());
        let start = purgeable.map_or(0, |purgeable| purgeable.end_offset.get());
        // The first offsets of a restored partition have never been on these disks.
        let start = start.max(self.restored_end.min(self.local_start()).get());
        let (end, bytes) = match self.retained_checkpoints().next() {
            Some(closed) => (closed.end_offset, closed.bytes),
            None => (self.next_offset, self.open_bytes()),
        };
        let deleted = self.local_start().get().saturating_sub(start);
        let all = end.get().saturating_sub(start).max(1);
        let estimate = u128::from(bytes) * u128::from(deleted) / u128::from(all);
        estimate.min(CHECKPOINT_INTERVAL_BYTES.into()) as u64
    }

    pub(super) fn retained_checkpoints(&self) -> impl Iterator<Item = &Checkpoint> {
        self.checkpoints
            .iter()
            .filter(|checkpoint| checkpoint.end_offset > self.local_start())
    }

    /// The ends of the closed intervals that may leave the disks once they are archived, in order.
    pub fn offloadable_ends(&self, now: Timestamp, local: LocalRetention) -> Vec<Offset> {
        let mut remaining = self.retained_bytes();
        let due = self.retained_checkpoints().take_while(|checkpoint| {
            remaining = remaining.saturating_sub(checkpoint.bytes);
            let is_old = local
                .ms
                .is_some_and(|ms| checkpoint.appended_at < now.minus_millis(ms));
            self.can_offload() && (is_old || local.bytes.is_some_and(|bytes| remaining >= bytes))
        });
        due.map(|checkpoint| checkpoint.end_offset).collect()
    }

    /// Whether the open interval must be closed, because all its records are too old for the disks.
    pub fn is_open_interval_offloadable(&self, now: Timestamp, local: LocalRetention) -> bool {
        let open = self.open.zip(local.ms).filter(|_| self.can_offload());
        open.is_some_and(|(open, ms)| open.appended_at < now.minus_millis(ms))
    }

    /// The next retention step at `now`, if there is one. An interval is deleted because of its age if every record
    /// in it and before it is older than `retention_ms`. It is deleted because of its size if the partition is
    /// larger than `retention_bytes`, and the remaining part still has at least this size. The newest
    /// `retention_bytes` are therefore never deleted. Neither is anything from the last stable offset on deleted because of
    /// its size: readers of committed records cannot have read it.
    pub fn retention_step(&self, now: Timestamp, config: &TopicConfig) -> Option<RetentionStep> {
        if self.open_interval_may_go(now, config) {
            return Some(RetentionStep::CloseSegment);
        }
        let by_age = self.expired_end(now, config);
        let by_size = self.surplus_end(config);
        let log_start = by_age.max(by_size)?;
        Some(RetentionStep::TrimTo { log_start })
    }

    /// Whether the open interval can be deleted: it has expired together with everything before it, or its records
    /// were deleted.
    fn open_interval_may_go(&self, now: Timestamp, config: &TopicConfig) -> bool {
        let Some(open) = self.open else {
            return false;
        };
        let expired = |appended_at| is_expired(appended_at, now, config);
        self.log_start == self.next_offset
            || expired(open.appended_at)
                && self
                    .retained_checkpoints()
                    .all(|checkpoint| expired(checkpoint.appended_at))
    }

    fn expired_end(&self, now: Timestamp, config: &TopicConfig) -> Option<Offset> {
        self.retained_checkpoints()
            .take_while(|checkpoint| is_expired(checkpoint.appended_at, now, config))
            .last()
            .map(|checkpoint| checkpoint.end_offset)
    }

    /// The log start offset after the deletion of the records that exceed `retention_bytes`. `None` if there are none.
    pub fn surplus_end(&self, config: &TopicConfig) -> Option<Offset> {
        let retention_bytes = config.retention_bytes()?;
        let (mut remaining, stable) = (self.retained_bytes(), self.stable_offset());
        self.retained_checkpoints()
            .take_while(|checkpoint| {
                remaining = remaining.saturating_sub(checkpoint.bytes);
                remaining >= retention_bytes && checkpoint.end_offset <= stable
            })
            .last()
            .map(|checkpoint| checkpoint.end_offset)
    }
}

fn is_expired(appended_at: Timestamp, now: Timestamp, config: &TopicConfig) -> bool {
    config
        .retention_ms()
        .is_some_and(|retention_ms| appended_at < now.minus_millis(retention_ms))
}
