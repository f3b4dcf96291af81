//! Compacts the log of a partition: appends what is left of its records once more, without those that have a newer record
//! of the same key. [`flotilla_state::partition`] describes what the replicas do with it.
//!
//! Only the leader works. If it fails, the next one continues where the log ends.

mod newest;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use flotilla_batch::{BatchError, RecordBatch, StoredRecord};
use flotilla_config::TopicConfig;
use flotilla_state::partition::{
    Cleanable, CompactedLog, CompactionRun, PartitionCommand, Rewrite, RewrittenBatch,
};
use flotilla_types::{Defect, Offset, Timestamp};
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout};

use self::newest::NewestOffsets;
use super::source::Source;
use super::{AppendError, Partition};
use crate::blocking::blocking;
use crate::group::ProposeError;
use crate::positions;
use crate::positions::{ReadError, corrupt};

/// Bytes of batches in one entry, approximately.
const ENTRY_BYTES: usize = 1 << 20;
/// Timeout for an entry.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum pause after an entry.
const THROTTLE_DELAY_MAX: Duration = Duration::from_millis(100);

/// Time after a run from which records that have since been deleted or have expired cause the next one.
const DELETED_WAIT_MS: u64 = 24 * 60 * 60 * 1_000;

/// Why a compaction, or a deletion of expired records, has not ended.
#[derive(Debug, thiserror::Error)]
pub enum CompactionError {
    /// Another replica leads, or the log accepts no entries.
    #[error(transparent)]
    Append(#[from] AppendError),
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl From<ProposeError> for CompactionError {
    fn from(error: ProposeError) -> Self {
        Self::Append(error.into())
    }
}

/// What compaction has to know beside the log.
#[derive(Clone, Copy, Debug)]
pub struct CompactionPlan {
    pub now: Timestamp,
    /// Decides which records are old enough to be removed. It is behind `now` after a jump of the clocks.
    pub deletion_time: Timestamp,
    /// Memory for the keys of new records, in bytes. With more keys, a run cleans only a part of the log.
    pub memory_bytes: usize,
}

impl Partition {
    /// Whether the partition should be compacted.
    pub fn needs_compaction(&self, now: Timestamp, config: &TopicConfig) -> bool {
        if self
            .cell
            .with_state(|state| state.needs_compaction(now, config))
        {
            return true;
        }
        let is_old = |done: CompactedLog| done.finished_at <= now.minus_millis(DELETED_WAIT_MS);
        config.cleanup_policy.compacts()
            && self.compacted().is_some_and(is_old)
            && self.cell.has_deleted_compacted_records()
    }

    /// How much of the partition the next compaction may remove.
    pub fn cleanable(&self) -> Cleanable {
        self.cell.with_state(|state| state.cleanable())
    }

    /// The disk space that a compaction needs at most, or the rest of the one that has begun.
    pub fn compaction_bytes_left(&self) -> u64 {
        self.cell.with_state(|state| {
            let written = state.compaction_run().map_or(0, |run| run.bytes);
            state.retained_bytes().saturating_sub(written)
        })
    }

    /// The last compaction.
    pub fn compacted(&self) -> Option<CompactedLog> {
        self.cell.with_state(|state| state.compacted().copied())
    }

    /// Whether this replica lacks records that compaction has moved, because it has not received them yet, or cannot tell yet
    /// whether those before its log were deleted or moved to the archive.
    pub fn lacks_records(&self) -> bool {
        self.cell.lacks_records() || self.cell.archive.is_some() && self.is_start_unknown()
    }

    /// Removes records with a newer record of the same key, and old tombstones. Only the leader can do this. The call takes
    /// as long as reading the partition twice, and gives way to other requests.
    pub fn compact<'a>(
        &'a self,
        config: &'a TopicConfig,
        plan: CompactionPlan,
    ) -> BoxFuture<'a, Result<(), CompactionError>> {
        Box::pin(async move {
            let group = self.raft_group();
            let settled = timeout(PROPOSAL_TIMEOUT, self.wait_settled()).await;
            settled.map_err(|_| ProposeError::Unsettled { group })??;
            let (newest, clean_to) = self.newest_offsets(config, plan).await?;
            let run = self.run_to(clean_to, plan.now).await?;
            let known = self.compacted();
            let cleaner = Cleaner {
                newest,
                clean_to,
                settled: known.map(|done| (done.run.clean_to, done.finished_at)),
                settled_before: plan.deletion_time.minus_millis(config.delete_retention_ms),
                now: plan.now,
            };
            self.rewrite(run, Arc::new(cleaner), Clock::at(plan.now))
                .await
        })
    }

    /// Whether a run of [`Self::load_offloaded`] has begun and not ended.
    pub fn is_loading(&self) -> bool {
        let run = self
            .cell
            .with_state(|state| state.compaction_run().copied());
        run.is_some_and(|run| run.clean_to == Offset::ZERO)
    }

    /// Brings the records that are only in the archive back to the disks, with a run that removes none.
    pub fn load_offloaded(&self, now: Timestamp) -> BoxFuture<'_, Result<(), CompactionError>> {
        Box::pin(async move {
            let run = self.run_to(Offset::ZERO, now).await?;
            let cleaner = Cleaner {
                newest: NewestOffsets::new(Offset::ZERO, 0, 0),
                clean_to: Offset::ZERO,
                settled: None,
                settled_before: now,
                now,
            };
            self.rewrite(run, Arc::new(cleaner), Clock::at(now)).await
        })
    }

    /// Reads the keys of the records that no run has cleaned yet, up to the returned offset.
    async fn newest_offsets(
        &self,
        config: &TopicConfig,
        plan: CompactionPlan,
    ) -> Result<(NewestOffsets, Offset), ReadError> {
        let (log, cell) = (&self.group().log, self.cell());
        let (done, run) = cell.with_state(|state| {
            let done = state.compacted().map(|done| done.run.clean_to);
            (done, state.compaction_run().copied())
        });
        let published = cell.published();
        let start = done.unwrap_or(Offset::ZERO).max(published.log_start);
        let until = match run {
            Some(run) => run.clean_to,
            None if config.min_compaction_lag_ms == 0 => published.stable_offset,
            None => {
                let oldest = plan
                    .deletion_time
                    .minus_millis(config.min_compaction_lag_ms);
                let first_recent = positions::first_since(log, cell, oldest).await?;
                first_recent.min(published.stable_offset)
            }
        };
        let until = until.max(start);
        let mut newest = NewestOffsets::new(start, until.distance_from(start), plan.memory_bytes);
        let mut source = Source::new(log, cell, start..until);
        loop {
            let batches = source.next().await?;
            if batches.is_empty() {
                return Ok((newest, until));
            }
            let stored_value = blocking(move || note_all(newest, &batches, start..until));
            let (now, full_at) = stored_value.await.map_err(std::io::Error::other)??;
            newest = now;
            if let Some(full_at) = full_at {
                return Ok((newest, full_at));
            }
        }
    }

    /// The run that cleans up to this offset: one that an earlier leader has begun, or a new one.
    async fn run_to(
        &self,
        clean_to: Offset,
        now: Timestamp,
    ) -> Result<CompactionRun, CompactionError> {
        let current = || {
            let run = self
                .cell()
                .with_state(|state| state.compaction_run().copied());
            run.filter(|run| run.clean_to == clean_to)
        };
        // The end of a run purges the entries from which it has copied, so what it has written must be intact.
        if let Some(run) = current().filter(|run| self.damaged_entry() < Some(run.begun_at)) {
            return Ok(run);
        }
        let command = PartitionCommand::BeginCompaction { clean_to };
        self.propose_in_time(&command, now).await?;
        let group = self.raft_group();
        current().ok_or_else(|| ProposeError::ResultUnknown { group }.into())
    }

    async fn rewrite(
        &self,
        run: CompactionRun,
        cleaner: Arc<Cleaner>,
        clock: Clock,
    ) -> Result<(), CompactionError> {
        let range = run.next_offset..run.end_offset;
        let mut source = Source::new(&self.group().log, self.cell(), range);
        let mut next = Rewrite {
            run: run.number,
            from: run.next_offset,
            to: run.next_offset,
            tombstone_count: 0,
            batches: Vec::new(),
        };
        let mut bytes = 0;
        let mut began = Instant::now();
        while next.from < run.end_offset {
            let batches = source.next().await?;
            let is_last = batches.is_empty();
            let cleaner = Arc::clone(&cleaner);
            let cleaned = blocking(move || cleaner.clean_all(batches));
            let cleaned = cleaned
                .await
                .map_err(|error| ReadError::from(std::io::Error::other(error)))?;
            for cleaned in cleaned? {
                next.to = cleaned.end;
                next.tombstone_count += cleaned.tombstone_count;
                let left = cleaned.left.iter();
                bytes += left.map(|left| left.batch.len()).sum::<usize>();
                next.batches.extend(cleaned.left);
                if bytes >= ENTRY_BYTES {
                    next = self.propose_rewrite(next, clock.now()).await?;
                    bytes = 0;
                    // Other requests get at least as much time.
                    sleep(began.elapsed().min(THROTTLE_DELAY_MAX)).await;
                    began = Instant::now();
                }
            }
            if is_last {
                next.to = run.end_offset;
                next = self.propose_rewrite(next, clock.now()).await?;
            }
        }
        Ok(())
    }

    /// Appends an entry, and returns the next one.
    async fn propose_rewrite(
        &self,
        rewrite: Rewrite,
        now: Timestamp,
    ) -> Result<Rewrite, AppendError> {
        let next = Rewrite {
            from: rewrite.to,
            tombstone_count: 0,
            batches: Vec::new(),
            ..rewrite
        };
        self.propose_in_time(&PartitionCommand::Rewrite(rewrite), now)
            .await?;
        Ok(next)
    }

    /// Without a majority, a proposal waits for ever, and other partitions with it.
    async fn propose_in_time(
        &self,
        command: &PartitionCommand,
        now: Timestamp,
    ) -> Result<(), AppendError> {
        let group = self.raft_group();
        match timeout(PROPOSAL_TIMEOUT, self.propose_command(command, now)).await {
            Ok(proposed) => proposed.map(drop),
            Err(_) => Err(ProposeError::ResultUnknown { group }.into()),
        }
    }
}

/// The present time, for the entries of a long run.
#[derive(Clone, Copy)]
struct Clock {
    begun: Timestamp,
    since: Instant,
}

impl Clock {
    fn at(begun: Timestamp) -> Self {
        let since = Instant::now();
        Self { begun, since }
    }

    fn now(self) -> Timestamp {
        let elapsed = self.since.elapsed().as_millis();
        Timestamp::from_millis(self.begun.as_millis().saturating_add(elapsed as i64))
    }
}

/// Notes the records of these batches that are in `range`. Also returns the first record for whose key there was no space.
fn note_all(
    mut newest: NewestOffsets,
    batches: &[RewrittenBatch],
    range: Range<Offset>,
) -> Result<(NewestOffsets, Option<Offset>), ReadError> {
    let mut full_at = None;
    for stored in batches {
        let stored_value = stored.batch.visit_records(|record| {
            let key = record.key.filter(|_| range.contains(&record.offset));
            if full_at.is_none() && key.is_some_and(|key| !newest.note(key, record.offset)) {
                full_at = Some(record.offset);
            }
        });
        stored_value.map_err(corrupt)?;
        if full_at.is_some() {
            break;
        }
    }
    Ok((newest, full_at))
}

/// Decides which records stay.
struct Cleaner {
    newest: NewestOffsets,
    clean_to: Offset,
    /// The end of what the last run has cleaned, and when it ended.
    settled: Option<(Offset, Timestamp)>,
    /// Tombstones that are known since before this time are no longer needed.
    settled_before: Timestamp,
    /// Later times come from a wrong clock.
    now: Timestamp,
}

struct Cleaned {
    end: Offset,
    /// Usually at most one.
    left: Vec<RewrittenBatch>,
    tombstone_count: u32,
}

impl Cleaner {
    fn clean_all(&self, batches: Vec<RewrittenBatch>) -> Result<Vec<Cleaned>, ReadError> {
        let cleaned = batches.iter().map(|stored| self.clean(stored));
        cleaned.collect::<Result<_, _>>().map_err(corrupt)
    }

    fn clean(&self, stored: &RewrittenBatch) -> Result<Cleaned, BatchError> {
        let end = stored.batch.end_offset();
        let settled = self.settled.filter(|(clean_to, _)| end <= *clean_to);
        let settled_at = stored.settled_at.or_else(|| settled.map(|(_, at)| at));
        let is_over = settled_at.is_some_and(|at| at <= self.settled_before);
        let mut tombstone_count = 0;
        let mut stays = |record: StoredRecord<'_>| {
            let Some(key) = record.key.filter(|_| record.offset < self.clean_to) else {
                return true;
            };
            let is_over = is_over || Defect::DropDeletions.is_planted();
            let is_obsolete = record.is_tombstone && is_over;
            let stays = !is_obsolete && !self.newest.has_newer(key, record.offset);
            tombstone_count += u32::from(stays && record.is_tombstone);
            stays
        };
        let range = stored.batch.base_offset()..end;
        let left = retain_in_parts(&stored.batch, range, &mut stays)?;
        let left = left.into_iter().map(|batch| RewrittenBatch {
            appended_at: stored.appended_at.min(self.now),
            settled_at: settled_at.map(|at| at.min(self.now)),
            batch,
        });
        Ok(Cleaned {
            end,
            left: left.collect(),
            tombstone_count,
        })
    }
}

/// The records of the range that stay. Without its other records, a batch can be larger than before, because its producer has
/// compressed it better. Then it is divided.
fn retain_in_parts(
    batch: &RecordBatch,
    range: Range<Offset>,
    stays: &mut dyn FnMut(StoredRecord<'_>) -> bool,
) -> Result<Vec<RecordBatch>, BatchError> {
    let retained = batch.retain(|record| range.contains(&record.offset) && stays(record));
    let offsets = range.end.distance_from(range.start);
    match retained {
        Err(BatchError::TooLarge { .. }) if offsets > 1 => {
            let middle = range.start.advance(offsets / 2);
            let mut parts = retain_in_parts(batch, range.start..middle, stays)?;
            parts.extend(retain_in_parts(batch, middle..range.end, stays)?);
            Ok(parts)
        }
        retained => Ok(retained?.into_iter().collect()),
    }
}
