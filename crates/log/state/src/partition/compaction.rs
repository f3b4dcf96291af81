//! Compaction: of all records with the same key, only the newest one is kept.
//!
//! ```text
//!   offsets   |---------------- rewritten ----------------|---- new ----|
//!   log       |  entries up to the begin of the run  | B | R R   R  R | …
//!               purged when the run has ended              |
//!                                                          `- batches without their superseded records
//! ```
//!
//! The leader reads the log from the start and appends what is left of it once more, with its old offsets, in entries of
//! its own. A run begins with a checkpoint. When all records before it are rewritten, the log up to this checkpoint can
//! be purged. All replicas therefore have the same records, and a new replica gets them by ordinary replication.
//!
//! A tombstone first has to survive a run, so that every replica and every consumer that has seen an older record of its
//! key can see the deletion. A later run removes it.
//!
//! A run cleans only below the last stable offset. It drops every batch that was aborted before it began, because a new
//! replica never sees those markers.

use flotilla_config::TopicConfig;
use flotilla_types::{LogIndex, Offset, Timestamp};

use super::{Change, Outcome, PartitionState, Rejection, Rewrite, RewrittenBatch};

/// With one tombstone for this number of records, a run removes them as soon as it may.
const TOMBSTONE_SHARE: u64 = 20;
/// Runs that only remove tombstones are at least this far apart.
const TOMBSTONE_WAIT_MS_MIN: u64 = 60 * 60 * 1_000;
/// Fewer tombstones wait for a run for this many times `delete_retention_ms`.
const FEW_TOMBSTONES_WAIT_FACTOR: u64 = 7;

/// One run of the compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionRun {
    /// Counts the runs of the partition, from 1.
    pub number: u64,
    /// The entry with which it began.
    pub begun_at: LogIndex,
    /// The offset after the last record that it rewrites.
    pub end_offset: Offset,
    /// The offset up to which it removes superseded records.
    pub clean_to: Offset,
    /// Everything below this offset is rewritten.
    pub next_offset: Offset,
    /// Bytes of the batches before the run.
    pub bytes_before: u64,
    /// Bytes of the rewritten batches.
    pub bytes: u64,
    /// The greatest timestamp of the rewritten records.
    pub max_timestamp: Timestamp,
    /// The part of these bytes from which superseded records were removed.
    pub clean_bytes: u64,
    pub record_count: u64,
    /// Number of tombstones that a later run can remove.
    pub tombstone_count: u64,
}

/// A run that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactedLog {
    pub run: CompactionRun,
    pub finished_at: Timestamp,
}

impl CompactedLog {
    /// By how much the run has made the partition smaller.
    pub const fn removed_bytes(&self) -> u64 {
        self.run.bytes_before.saturating_sub(self.run.bytes)
    }
}

/// The last run that has ended, and the one that has not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Compaction {
    pub(super) done: Option<CompactedLog>,
    pub(super) current: Option<CompactionRun>,
}

/// How much of a partition could be removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cleanable {
    /// Bytes that no run has cleaned yet.
    pub new_bytes: u64,
    /// All bytes.
    pub bytes: u64,
}

impl PartitionState {
    /// The result of the last compaction, if it still has readable records.
    pub fn compacted(&self) -> Option<&CompactedLog> {
        let done = self.compaction.done.as_ref();
        done.filter(|done| done.run.end_offset > self.log_start)
    }

    /// The run that has begun and not ended.
    pub fn compaction_run(&self) -> Option<&CompactionRun> {
        self.compaction.current.as_ref()
    }

    pub fn cleanable(&self) -> Cleanable {
        let clean = self.compacted().map_or(0, |done| done.run.clean_bytes);
        let bytes = self.retained_bytes();
        Cleanable {
            new_bytes: bytes.saturating_sub(clean),
            bytes,
        }
    }

    /// Whether the leader should compact the partition at `now`.
    pub fn needs_compaction(&self, now: Timestamp, config: &TopicConfig) -> bool {
        if !config.cleanup_policy.compacts() || self.log_start == self.next_offset {
            return false;
        }
        if self.compaction.current.is_some() {
            return true;
        }
        let waits_since = match self.compacted() {
            Some(done) => done.finished_at,
            None => self.oldest_interval().unwrap_or(now),
        };
        let is_past = |limit_ms: u64| waits_since <= now.minus_millis(limit_ms);
        let Cleanable { new_bytes, bytes } = self.cleanable();
        let ratio = u128::from(config.min_cleanable_thousandths);
        let is_worthwhile = u128::from(new_bytes) * 1_000 >= u128::from(bytes) * ratio;
        let is_late = config.max_compaction_lag_ms.is_some_and(is_past);
        let has_new =
            new_bytes > 0 && is_past(config.min_compaction_lag_ms) && !self.is_cleaning_held_back();
        has_new && (is_worthwhile || is_late) || self.has_old_tombstones(is_past, config)
    }

    /// Whether all new records are behind the start of an open transaction, so that a run would only copy the log.
    fn is_cleaning_held_back(&self) -> bool {
        let cleaned = self.compacted().map(|done| done.run.clean_to);
        let stable = self.stable_offset();
        stable < self.next_offset && stable <= cleaned.unwrap_or(Offset::ZERO).max(self.log_start)
    }

    /// Whether a run is worth it because of the tombstones that it removes. A few have to wait for longer.
    fn has_old_tombstones(&self, is_past: impl Fn(u64) -> bool, config: &TopicConfig) -> bool {
        let Some(CompactedLog { run, .. }) = self.compacted() else {
            return false;
        };
        let are_many = run.tombstone_count.saturating_mul(TOMBSTONE_SHARE) >= run.record_count;
        let factor = if are_many {
            1
        } else {
            FEW_TOMBSTONES_WAIT_FACTOR
        };
        let wait_ms = config.delete_retention_ms.max(TOMBSTONE_WAIT_MS_MIN);
        run.tombstone_count > 0 && is_past(wait_ms.saturating_mul(factor))
    }

    fn oldest_interval(&self) -> Option<Timestamp> {
        let mut closed = self.retained_checkpoints();
        let open = self.open.map(|open| open.appended_at);
        closed.next().map(|first| first.appended_at).or(open)
    }

    pub(super) fn begin_compaction(
        &mut self,
        index: LogIndex,
        clean_to: Offset,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let Compaction { done, current } = self.compaction;
        let before = current.or_else(|| done.map(|done| done.run));
        if self.log_start == self.next_offset || clean_to > self.stable_offset() {
            return Outcome::Rejected(Rejection::NothingToCompact);
        }
        let run = CompactionRun {
            number: before.map_or(1, |run| run.number + 1),
            begun_at: index,
            end_offset: self.next_offset,
            clean_to,
            next_offset: self.log_start,
            bytes_before: self.retained_bytes(),
            bytes: 0,
            max_timestamp: Timestamp::from_millis(i64::MIN),
            clean_bytes: 0,
            record_count: 0,
            tombstone_count: 0,
        };
        self.compaction.current = Some(run);
        self.add_checkpoint(index, changes);
        Outcome::CompactionBegun { run: run.number }
    }

    pub(super) fn rewrite(
        &mut self,
        index: LogIndex,
        rewrite: &Rewrite,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let Some(run) = &mut self.compaction.current else {
            return Outcome::Rejected(Rejection::OtherCompaction);
        };
        let fits = run.number == rewrite.run
            && run.next_offset == rewrite.from
            && (rewrite.from..=run.end_offset).contains(&rewrite.to);
        if !fits {
            return Outcome::Rejected(Rejection::OtherCompaction);
        }
        run.next_offset = rewrite.to;
        run.tombstone_count += u64::from(rewrite.tombstone_count);
        let mut entry_bytes = 0_u64;
        for RewrittenBatch { batch, .. } in &rewrite.batches {
            let bytes = batch.len() as u64;
            entry_bytes += bytes;
            run.bytes = run.bytes.saturating_add(bytes);
            if batch.end_offset() <= run.clean_to {
                run.clean_bytes = run.clean_bytes.saturating_add(bytes);
            }
            run.record_count += u64::from(batch.record_count());
            run.max_timestamp = run.max_timestamp.max(batch.max_timestamp());
        }
        if let Some(open) = &mut self.open {
            // The next batch gets an index row, so that readers need not read these entries.
            open.bytes_since_row = open.bytes_since_row.saturating_add(entry_bytes);
        }
        if let Some(first) = rewrite.batches.first() {
            changes.push(Change::Rewritten {
                run: run.number,
                base_offset: rewrite.from,
                index,
                appended_at: first.appended_at,
                max_timestamp: run.max_timestamp,
            });
        }
        if run.next_offset == run.end_offset {
            let done = CompactedLog {
                run: *run,
                finished_at: self.now,
            };
            self.compaction = Compaction {
                done: Some(done),
                current: None,
            };
            // The run has also rewritten the records that were only in the archive.
            self.offloaded_end = Offset::ZERO;
            // The interval before the run now stands for everything that is left of the log before it.
            let mut checkpoints = self.checkpoints.iter_mut();
            if let Some(begin) = checkpoints.find(|one| one.index == done.run.begun_at) {
                begin.bytes = done.run.bytes;
                self.changed_checkpoints.mark(begin.index.get());
            }
            // When all records are deleted, the log can be purged up to here.
            self.add_checkpoint(index, changes);
            changes.push(Change::Compacted {
                run: done.run.number,
            });
        }
        Outcome::Rewritten
    }
}
