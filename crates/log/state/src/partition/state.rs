//! The replicated state of one partition, and the function that applies commands to it.

use std::collections::{BTreeMap, VecDeque};

use flotilla_batch::RecordBatch;
use flotilla_types::{
    Defect, FencingToken, JobName, LogIndex, Offset, ProducerId, SourcePosition, Timestamp,
    invariant,
};

use super::changed_rows::ChangedRows;
use super::compaction::Compaction;
use super::invariants::{Offsets, assert_step};
use super::message_ids::{MessageIds, Remembered};
use super::owners::OwnerTable;
use super::producers::{
    FirstSequence, KnownProducer, ProducerTable, RememberedBatch, Verdict, judge,
};
use super::transactions::{MarkerPlace, Transactions};
use super::{
    Applied, Change, Checkpoint, IdentifiedAppend, OpenTransaction, Outcome, PartitionCommand,
    ProducerSummary, Rejection,
};
use crate::limits::{
    CHECKPOINT_INTERVAL_BYTES, OFFSET_INDEX_INTERVAL_BYTES, OFFSET_INDEX_INTERVAL_ENTRIES,
};
use crate::transaction::{Marker, TransactionNumber};

/// The rule for the first sequence of a batch, and its transaction.
type AppendTerms = (FirstSequence, Option<TransactionNumber>);
const PLAIN: AppendTerms = (FirstSequence::Zero, None);

/// The state of a partition. All replicas have the same state after the same entries. Initially it is empty, at
/// offset 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionState {
    pub(super) now: Timestamp,
    pub(super) next_offset: Offset,
    pub(super) log_start: Offset,
    /// See [`Self::local_start`].
    pub(super) offloaded_end: Offset,
    pub(super) restored_end: Offset,
    pub(super) max_timestamp: Option<Timestamp>,
    pub(super) producers: ProducerTable,
    pub(super) transactions: Transactions,
    pub(super) owners: OwnerTable,
    pub(super) message_ids: MessageIds,
    /// Sorted by index. At most the first one is at or below the log start offset: the purge point.
    pub(super) checkpoints: VecDeque<Checkpoint>,
    /// The interval after the last checkpoint. `None` if it is empty.
    pub(super) open: Option<OpenInterval>,
    pub(super) compaction: Compaction,
    /// See [`Self::has_table_rows`].
    pub(super) has_table_rows: bool,
    pub(super) changed_checkpoints: ChangedRows,
}

/// The interval that has no checkpoint yet. It contains at least one batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OpenInterval {
    pub(super) bytes: u64,
    /// See `Checkpoint`.
    pub(super) appended_at: Timestamp,
    /// The entry of the newest row in the sparse index. It is always in this interval.
    pub(super) last_row: LogIndex,
    /// Bytes from that entry on.
    pub(super) bytes_since_row: u64,
}

impl Default for PartitionState {
    fn default() -> Self {
        Self::new()
    }
}

impl PartitionState {
    pub fn new() -> Self {
        Self {
            now: Timestamp::from_millis(0),
            next_offset: Offset::ZERO,
            log_start: Offset::ZERO,
            offloaded_end: Offset::ZERO,
            restored_end: Offset::ZERO,
            max_timestamp: None,
            producers: ProducerTable::default(),
            transactions: Transactions::default(),
            owners: OwnerTable::default(),
            message_ids: MessageIds::default(),
            checkpoints: VecDeque::new(),
            open: None,
            compaction: Compaction::default(),
            has_table_rows: false,
            changed_checkpoints: ChangedRows::default(),
        }
    }

    /// Applies the command in the entry `index`, which the leader proposed at `timestamp`.
    pub fn apply(
        &mut self,
        index: LogIndex,
        command: &PartitionCommand,
        timestamp: Timestamp,
    ) -> Applied {
        let before = Offsets::of(self);
        match command {
            PartitionCommand::SetClockBack => self.set_clock(timestamp),
            _ => self.now = self.now.max(timestamp),
        }
        let mut changes = Vec::new();
        let outcome = match command {
            PartitionCommand::Append(append) | PartitionCommand::ResumedAppend(append) => {
                let first = match command {
                    PartitionCommand::ResumedAppend(_) => FirstSequence::Any,
                    _ => FirstSequence::Zero,
                };
                let outcome = self.append(index, &append.batch, (first, None), &mut changes);
                self.forget_expired();
                outcome
            }
            PartitionCommand::TransactionalAppend(append) => {
                let terms = (append.first, Some(append.number));
                let outcome = self.append(index, &append.batch, terms, &mut changes);
                self.forget_expired();
                outcome
            }
            PartitionCommand::EndTransaction(marker) => {
                self.end_transaction(index, *marker, &mut changes)
            }
            PartitionCommand::IdentifiedAppend(append) => {
                self.append_identified(index, append, &mut changes)
            }
            PartitionCommand::PositionedAppend(append) => {
                let outcome = self.append(index, &append.batch, PLAIN, &mut changes);
                if let (Outcome::Appended { .. }, Some(producer)) =
                    (outcome, append.batch.producer())
                {
                    self.owners.set_position(producer.id, &append.position);
                }
                self.forget_expired();
                outcome
            }
            PartitionCommand::Fence {
                job,
                token,
                instance,
            } => self.fence(job, *token, *instance),
            PartitionCommand::TrimTo { log_start } => self.trim_to(*log_start, &mut changes),
            PartitionCommand::CloseSegment => {
                self.end_interval(index, &mut changes);
                Outcome::SegmentClosed
            }
            PartitionCommand::RestoredAppend(append) => append.apply(self, index, &mut changes),
            PartitionCommand::Archive(command) => command.apply(self, &mut changes),
            PartitionCommand::SetClockBack => Outcome::ClockSet,
            PartitionCommand::BeginCompaction { clean_to } => {
                self.begin_compaction(index, *clean_to, &mut changes)
            }
            PartitionCommand::Rewrite(rewrite) => self.rewrite(index, rewrite, &mut changes),
            PartitionCommand::ForgetIdle(limits) => {
                self.forget_idle(*limits);
                Outcome::IdleForgotten
            }
            PartitionCommand::ForgetMessageId { offset } => {
                self.message_ids.forget(*offset);
                Outcome::MessageIdForgotten
            }
        };
        let applied = Applied { outcome, changes };
        assert_step(index, before, Offsets::of(self), &applied);
        applied
    }

    /// The latest timestamp in the log since the clock was last set back.
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// The offset of the next record.
    pub fn next_offset(&self) -> Offset {
        self.next_offset
    }

    /// The last stable offset: all transactions with retained records below it have ended. It never falls.
    pub fn stable_offset(&self) -> Offset {
        let open = self.transactions.first_open();
        let open = open.filter(|_| !Defect::ServeOpen.is_planted());
        open.map_or(self.next_offset, |first| first.max(self.log_start))
    }

    /// Whether the partition may ever have been part of a transaction.
    pub fn has_transactions(&self) -> bool {
        !self.transactions.is_empty() || self.restored_end > Offset::ZERO
    }

    /// The end of the records that have come from a backup. Below it, there may be offsets without a batch.
    pub fn restored_end(&self) -> Offset {
        self.restored_end
    }

    pub fn open_transactions(&self) -> &BTreeMap<ProducerId, OpenTransaction> {
        self.transactions.all_open()
    }

    pub fn producer_summaries(&self) -> BTreeMap<ProducerId, ProducerSummary> {
        self.producers.summaries(&self.transactions)
    }

    /// When the last batch was appended, if there is one.
    pub fn appended_at(&self) -> Option<Timestamp> {
        let closed = self.checkpoints.back().map(|last| last.appended_at);
        self.open.map(|open| open.appended_at).or(closed)
    }

    /// The log start offset.
    pub fn log_start(&self) -> Offset {
        self.log_start
    }

    /// The greatest timestamp of all records that were ever appended.
    pub fn max_timestamp(&self) -> Option<Timestamp> {
        self.max_timestamp
    }

    /// The checkpoints that are still needed: the purge point, if there is one, and all above the log start offset.
    pub fn checkpoints(&self) -> impl ExactSizeIterator<Item = &Checkpoint> {
        self.checkpoints.iter()
    }

    /// The newest checkpoint. In an image, this is the checkpoint of the image. A replica that has installed an
    /// image has no records below its `end_offset`. Its log start offset may still be smaller, until the replica
    /// reaches the command with which the other replicas moved it.
    pub fn last_checkpoint(&self) -> Option<&Checkpoint> {
        self.checkpoints.back()
    }

    /// The source position of the latest batch that an owner of this job has appended with one.
    pub fn source_position(&self, job: &JobName) -> Option<&SourcePosition> {
        self.owners.position(job)
    }

    pub(super) fn producer(&self, id: ProducerId) -> Option<&KnownProducer> {
        self.producers.get(id)
    }

    fn append(
        &mut self,
        index: LogIndex,
        batch: &RecordBatch,
        terms: AppendTerms,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let (first, transaction) = terms;
        if batch.base_offset() != self.next_offset && !Defect::TakeAnyOffset.is_planted() {
            return Outcome::Rejected(Rejection::OffsetMismatch {
                expected: self.next_offset,
            });
        }
        let record_count = batch.record_count();
        if let Some(producer) = batch.producer() {
            if let Err(rejection) = self.check_fencing(producer) {
                return Outcome::Rejected(rejection);
            }
            match judge(self.producers.get(producer.id), producer, record_count) {
                Verdict::Fits => {}
                Verdict::Rejected(Rejection::UnknownProducer { .. })
                    if first == FirstSequence::Any => {}
                Verdict::Duplicate(earlier) => {
                    return Outcome::Duplicate {
                        base_offset: earlier.base_offset,
                        end_offset: earlier.end_offset(),
                    };
                }
                Verdict::Rejected(rejection) => return Outcome::Rejected(rejection),
            }
            if let Err(rejection) = self.transactions.check_batch(producer.id, transaction) {
                return Outcome::Rejected(rejection);
            }
            if let Some(number) = transaction {
                let open = OpenTransaction {
                    number,
                    epoch: producer.epoch,
                    first_offset: self.next_offset,
                    opened_at: self.now,
                };
                self.transactions.note_batch(producer.id, open);
            }
            let remembered = RememberedBatch {
                base_sequence: producer.base_sequence,
                record_count,
                base_offset: self.next_offset,
            };
            self.producers
                .remember(producer.id, producer.epoch, remembered, self.now);
            let retry = judge(self.producers.get(producer.id), producer, record_count);
            invariant!(
                5,
                matches!(retry, Verdict::Duplicate(_)),
                "a retry of the batch of {producer:?} in entry {index} would not be recognised: {retry:?}"
            );
            self.owners.record_append(producer.id, self.next_offset);
        }
        let base_offset = self.next_offset;
        self.next_offset = base_offset.advance(u64::from(record_count));
        self.add_to_interval(index, batch, changes);
        Outcome::Appended {
            base_offset,
            end_offset: self.next_offset,
        }
    }

    fn forget_expired(&mut self) {
        self.producers.forget_silent(self.now, &self.transactions);
        self.message_ids.forget_expired(self.now);
    }

    fn end_transaction(
        &mut self,
        index: LogIndex,
        marker: Marker,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let place = MarkerPlace {
            index,
            next_offset: self.next_offset,
            now: self.now,
        };
        changes.extend(self.transactions.end(marker, place).map(Change::Aborted));
        Outcome::TransactionEnded
    }

    fn append_identified(
        &mut self,
        index: LogIndex,
        append: &IdentifiedAppend,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let oldest = self.now.minus_millis(append.window_ms.into());
        let records = &append.records;
        if let Err(rejection) = self.recheck_ids(records, oldest) {
            return Outcome::Rejected(rejection);
        }
        let outcome = self.append(index, &append.batch, PLAIN, changes);
        if let Outcome::Appended { base_offset, .. } = outcome {
            self.message_ids.window_ms = append.window_ms;
            self.message_ids.forget_expired(self.now);
            for record in records {
                let remembered = Remembered {
                    offset: base_offset.advance(record.position.into()),
                    appended_at: self.now,
                };
                self.message_ids.remember(record.id, remembered);
            }
        }
        outcome
    }

    fn fence(&mut self, job: &JobName, token: FencingToken, instance: u64) -> Outcome {
        let fenced = match self.owners.fence(job, token, instance, self.next_offset) {
            Ok(fenced) => fenced,
            Err(rejection) => return Outcome::Rejected(rejection),
        };
        let forgotten = self.owners.forget_surplus(job);
        for token in fenced.replaced.into_iter().chain(forgotten) {
            self.producers.forget(ProducerId::owned(token));
        }
        Outcome::Fenced {
            end_offset: self.next_offset,
            epoch: fenced.epoch,
        }
    }

    /// Adds an appended batch to the open interval, and ends the interval if it is full.
    pub(super) fn add_to_interval(
        &mut self,
        index: LogIndex,
        batch: &RecordBatch,
        changes: &mut Vec<Change>,
    ) {
        let bytes = batch.len() as u64;
        let newest = batch.max_timestamp();
        let max_timestamp = self.max_timestamp.map_or(newest, |max| max.max(newest));
        self.max_timestamp = Some(max_timestamp);
        let mut open = match self.open {
            Some(mut open) => {
                open.bytes = open.bytes.saturating_add(bytes);
                open.appended_at = self.now;
                open
            }
            None => OpenInterval {
                bytes,
                appended_at: self.now,
                last_row: index,
                bytes_since_row: 0,
            },
        };
        if open.needs_row(index) {
            open.last_row = index;
            open.bytes_since_row = 0;
            changes.push(Change::IndexRow {
                base_offset: batch.base_offset(),
                index,
                appended_at: self.now,
                max_timestamp,
            });
        }
        open.bytes_since_row = open.bytes_since_row.saturating_add(bytes);
        self.open = Some(open);
        if open.bytes >= CHECKPOINT_INTERVAL_BYTES {
            self.end_interval(index, changes);
        }
    }

    fn end_interval(&mut self, index: LogIndex, changes: &mut Vec<Change>) {
        if self.open.is_some() {
            self.add_checkpoint(index, changes);
        }
    }

    /// Adds a checkpoint, even if there are no records since the last one.
    pub(super) fn add_checkpoint(&mut self, index: LogIndex, changes: &mut Vec<Change>) {
        let open = self.open.take();
        let last = self.checkpoints.back();
        let appended_at = open.map(|open| open.appended_at);
        let checkpoint = Checkpoint {
            index,
            end_offset: self.next_offset,
            bytes: open.map_or(0, |open| open.bytes),
            appended_at: appended_at
                .or_else(|| last.map(|last| last.appended_at))
                .unwrap_or(self.now),
        };
        self.checkpoints.push_back(checkpoint);
        self.changed_checkpoints.mark(index.get());
        self.forget_purged_checkpoints();
        changes.push(Change::Boundary(checkpoint));
    }

    /// What happened at a later time by the old clock happened now: no time that is remembered lies in the future, and
    /// those of successive batches do not fall.
    fn set_clock(&mut self, now: Timestamp) {
        self.now = now;
        let ahead = self
            .checkpoints
            .iter()
            .filter(|checkpoint| checkpoint.appended_at > now);
        self.changed_checkpoints
            .mark_all(ahead.map(|checkpoint| checkpoint.index.get()));
        let closed = self.checkpoints.iter_mut();
        let closed = closed.map(|checkpoint| &mut checkpoint.appended_at);
        let open = self.open.iter_mut().map(|open| &mut open.appended_at);
        for appended_at in closed.chain(open) {
            *appended_at = now.min(*appended_at);
        }
        if let Some(done) = &mut self.compaction.done {
            done.finished_at = now.min(done.finished_at);
        }
        self.producers.set_clock(now);
        self.transactions.set_clock(now);
        self.message_ids.set_clock(now);
    }

    pub(super) fn trim_to(&mut self, log_start: Offset, changes: &mut Vec<Change>) -> Outcome {
        if log_start > self.next_offset {
            return Outcome::Rejected(Rejection::TrimBeyondEnd {
                next_offset: self.next_offset,
            });
        }
        if log_start > self.log_start {
            self.log_start = log_start;
            self.forget_purged_checkpoints();
            changes.push(Change::LogStart { offset: log_start });
        }
        Outcome::Trimmed {
            log_start: self.log_start,
        }
    }

    /// Of the checkpoints up to which the log may be purged, keeps only the newest one.
    pub(super) fn forget_purged_checkpoints(&mut self) {
        let below = self
            .checkpoints
            .partition_point(|checkpoint| self.is_purgeable(checkpoint));
        let purged = self.checkpoints.drain(..below.saturating_sub(1));
        self.changed_checkpoints
            .mark_all(purged.map(|checkpoint| checkpoint.index.get()));
    }
}

impl OpenInterval {
    /// Whether the batch of the next entry, `index`, gets a row in the sparse index.
    fn needs_row(&self, index: LogIndex) -> bool {
        let entries_since_row = index.get().saturating_sub(self.last_row.get());
        self.bytes_since_row == 0
            || self.bytes_since_row >= OFFSET_INDEX_INTERVAL_BYTES
            || entries_since_row >= u64::from(OFFSET_INDEX_INTERVAL_ENTRIES)
    }
}
