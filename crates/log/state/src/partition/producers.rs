//! The idempotent producers of a partition, and the rule that checks their batches.
//!
//! As in Kafka, a producer continues where its last batch ended. A new epoch starts at 0 and fences the older ones. If
//! one of the last batches is sent again, it is a duplicate and keeps its offsets.
//!
//! A producer that is not stored must start at 0: accepting any other sequence could append a late retry a second time,
//! or a batch before its predecessor. Kafka accepts any sequence, and its clients depend on that. The leader decides
//! which rule applies, and the command carries its decision: see `FirstBatchRule`.
//!
//! A producer is removed when it was inactive for `PRODUCER_EXPIRY_MS` of replicated time. If there are more than
//! `PARTITION_PRODUCERS_MAX`, the one that was inactive longest is removed. After that, its old batches are no
//! longer recognised. A producer with an open transaction is never removed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use flotilla_batch::BatchProducer;
use flotilla_types::limits::PRODUCER_BATCHES_IN_FLIGHT_MAX;
use flotilla_types::{Defect, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

use super::changed_rows::ChangedRows;
use super::transactions::Transactions;
use super::{OpenTransaction, Rejection};
use crate::limits::{PARTITION_OWNERS_MAX, PARTITION_PRODUCERS_MAX, PRODUCER_EXPIRY_MS};

/// An appended batch, with the data that is needed to recognise a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RememberedBatch {
    pub(super) base_sequence: Sequence,
    pub(super) record_count: u32,
    pub(super) base_offset: Offset,
}

impl RememberedBatch {
    pub(super) fn end_offset(&self) -> Offset {
        self.base_offset.advance(u64::from(self.record_count))
    }

    fn next_sequence(&self) -> Sequence {
        self.base_sequence.advance(self.record_count)
    }
}

/// The sequences with which a producer that is not stored may start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FirstSequence {
    #[default]
    Zero,
    /// Needs format level 2.
    Any,
}

/// What a partition knows of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerSummary {
    pub epoch: ProducerEpoch,
    /// The sequence of its last record, if it has one in this epoch.
    pub last_sequence: Option<Sequence>,
    /// The time of its last batch or marker.
    pub active_at: Timestamp,
    pub transaction: Option<OpenTransaction>,
}

/// The result of the check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Fits,
    Duplicate(RememberedBatch),
    Rejected(Rejection),
}

/// Checks a batch of `producer` against its stored state.
pub(super) fn judge(
    known: Option<&KnownProducer>,
    producer: BatchProducer,
    record_count: u32,
) -> Verdict {
    let found = producer.base_sequence;
    let Some(known) = known else {
        return if found == Sequence::new(0) {
            Verdict::Fits
        } else {
            Verdict::Rejected(Rejection::UnknownProducer {
                producer: producer.id,
                found,
            })
        };
    };
    if producer.epoch < known.epoch {
        return Verdict::Rejected(Rejection::ProducerFenced {
            producer: producer.id,
            current: known.epoch,
            found: producer.epoch,
        });
    }
    let expected = if producer.epoch > known.epoch {
        Sequence::new(0)
    } else if let Some(duplicate) = known.find(found, record_count) {
        if Defect::AppendDuplicates.is_planted() {
            return Verdict::Fits;
        }
        return Verdict::Duplicate(duplicate);
    } else {
        known.last().next_sequence()
    };
    if found == expected {
        Verdict::Fits
    } else {
        Verdict::Rejected(Rejection::OutOfOrderSequence {
            producer: producer.id,
            expected,
            found,
        })
    }
}

/// One producer: its epoch and the last batches of that epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KnownProducer {
    epoch: ProducerEpoch,
    last: RememberedBatch,
    /// The batches before `last`, oldest first, aligned to the end of the array.
    earlier: [Option<RememberedBatch>; PRODUCER_BATCHES_IN_FLIGHT_MAX - 1],
}

impl KnownProducer {
    pub(super) fn new(epoch: ProducerEpoch, first: RememberedBatch) -> Self {
        Self {
            epoch,
            last: first,
            earlier: [None; _],
        }
    }

    pub(super) fn epoch(&self) -> ProducerEpoch {
        self.epoch
    }

    pub(super) fn last(&self) -> &RememberedBatch {
        &self.last
    }

    /// The remembered batches, oldest first.
    pub(super) fn batches(&self) -> impl Iterator<Item = &RememberedBatch> {
        self.earlier.iter().flatten().chain([&self.last])
    }

    /// Adds the next batch. Removes the oldest one, and all batches of older epochs.
    pub(super) fn remember(&mut self, epoch: ProducerEpoch, batch: RememberedBatch) {
        if epoch != self.epoch {
            *self = Self::new(epoch, batch);
            return;
        }
        self.earlier.rotate_left(1);
        let [.., newest] = &mut self.earlier;
        *newest = Some(self.last);
        self.last = batch;
    }

    fn find(&self, base_sequence: Sequence, record_count: u32) -> Option<RememberedBatch> {
        self.batches()
            .find(|batch| {
                batch.base_sequence == base_sequence && batch.record_count == record_count
            })
            .copied()
    }
}

/// All stored producers of the partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ProducerTable {
    producers: BTreeMap<ProducerId, Row>,
    /// The producers in the order of their last append. Offsets increase with replicated time, and unlike times
    /// they are unique.
    by_silence: BTreeSet<(Offset, ProducerId)>,
    /// Producers that were idle since before this time may have been removed before their expiry.
    pub(super) complete_since: Option<Timestamp>,
    pub(super) changed: ChangedRows,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Row {
    producer: KnownProducer,
    last_append: Timestamp,
}

impl ProducerTable {
    pub(super) fn get(&self, id: ProducerId) -> Option<&KnownProducer> {
        self.producers.get(&id).map(|row| &row.producer)
    }

    pub(super) fn len(&self) -> usize {
        self.producers.len()
    }

    /// A producer with the replicated time of its last append.
    pub(super) fn row(&self, id: ProducerId) -> Option<(&KnownProducer, Timestamp)> {
        self.producers
            .get(&id)
            .map(|row| (&row.producer, row.last_append))
    }

    /// The last append of the producer that is removed next.
    pub(super) fn oldest_append(&self) -> Option<Timestamp> {
        let (_, id) = self.by_silence.first()?;
        self.producers.get(id).map(|row| row.last_append)
    }

    pub(super) fn mark_all_changed(&mut self) {
        self.changed
            .mark_all(self.producers.keys().map(|id| id.get()));
    }

    /// Every producer with the replicated time of its last append, by id.
    pub(super) fn iter(&self) -> impl Iterator<Item = (ProducerId, &KnownProducer, Timestamp)> {
        self.producers
            .iter()
            .map(|(id, row)| (*id, &row.producer, row.last_append))
    }

    /// The producers of this table, and those that have only a marker.
    pub(super) fn summaries(
        &self,
        transactions: &Transactions,
    ) -> BTreeMap<ProducerId, ProducerSummary> {
        let mut summaries = BTreeMap::new();
        for (id, row) in &self.producers {
            let last = row.producer.last;
            let later_records = last.record_count.saturating_sub(1);
            let summary = ProducerSummary {
                epoch: row.producer.epoch,
                last_sequence: Some(last.base_sequence.advance(later_records)),
                active_at: row.last_append,
                transaction: transactions.open_of(*id).copied(),
            };
            summaries.insert(*id, summary);
        }
        for (id, ended) in transactions.all_ended() {
            let summary = summaries.entry(*id).or_insert(ProducerSummary {
                epoch: ended.epoch,
                last_sequence: None,
                active_at: ended.at,
                transaction: None,
            });
            summary.active_at = summary.active_at.max(ended.at);
            if ended.epoch > summary.epoch {
                (summary.epoch, summary.last_sequence) = (ended.epoch, None);
            }
        }
        summaries
    }

    /// Whether every producer that has appended at `time` or later is still stored, unless it was fenced.
    pub(super) fn is_complete_since(&self, time: Timestamp, now: Timestamp) -> bool {
        if Some(time) < self.complete_since {
            return false;
        }
        // A table that was full shrinks only by expiry, or by the producers of fenced owners.
        if self.producers.len() + PARTITION_OWNERS_MAX < PARTITION_PRODUCERS_MAX {
            return time >= now.minus_millis(PRODUCER_EXPIRY_MS);
        }
        self.oldest_append().is_some_and(|oldest| oldest < time)
    }

    /// Restores an element of `iter`. Returns false if the producer already exists.
    pub(super) fn restore(
        &mut self,
        id: ProducerId,
        producer: KnownProducer,
        last_append: Timestamp,
    ) -> bool {
        self.by_silence.insert((producer.last.base_offset, id));
        let row = Row {
            producer,
            last_append,
        };
        self.producers.insert(id, row).is_none()
    }

    /// Stores a batch that was appended at `now`.
    pub(super) fn remember(
        &mut self,
        id: ProducerId,
        epoch: ProducerEpoch,
        batch: RememberedBatch,
        now: Timestamp,
    ) {
        let row = self.producers.entry(id).and_modify(|row| {
            self.by_silence.remove(&(row.producer.last.base_offset, id));
            row.producer.remember(epoch, batch);
            row.last_append = now;
        });
        row.or_insert_with(|| Row {
            producer: KnownProducer::new(epoch, batch),
            last_append: now,
        });
        self.by_silence.insert((batch.base_offset, id));
        self.changed.mark(id.get());
    }

    /// No append is later than `now`.
    pub(super) fn set_clock(&mut self, now: Timestamp) {
        self.mark_all_changed();
        self.complete_since = self.complete_since.min(Some(now));
        for row in self.producers.values_mut() {
            row.last_append = now.min(row.last_append);
        }
    }

    /// Removes a producer that can no longer append.
    pub(super) fn forget(&mut self, id: ProducerId) {
        if let Some(row) = self.producers.remove(&id) {
            self.changed.mark(id.get());
            self.by_silence.remove(&(row.producer.last.base_offset, id));
        }
    }

    /// Removes producers that were inactive for too long or exceed the maximum number.
    pub(super) fn forget_silent(&mut self, now: Timestamp, transactions: &Transactions) {
        self.forget_before(now.minus_millis(PRODUCER_EXPIRY_MS), now, transactions);
    }

    /// Removes the producers without an append since `oldest`, even if they have not expired.
    pub(super) fn forget_idle(
        &mut self,
        oldest: Timestamp,
        now: Timestamp,
        transactions: &Transactions,
    ) {
        self.complete_since = self.complete_since.max(Some(oldest));
        self.forget_before(oldest, now, transactions);
    }

    fn forget_before(
        &mut self,
        expired_before: Timestamp,
        now: Timestamp,
        transactions: &Transactions,
    ) {
        let mut next = self.by_silence.first().copied();
        while let Some(key @ (_, id)) = next {
            let too_many = self.producers.len() > PARTITION_PRODUCERS_MAX;
            let expired = self
                .producers
                .get(&id)
                .is_none_or(|row| row.last_append < expired_before);
            if !too_many && !expired {
                break;
            }
            self.changed.mark(id.get());
            if transactions.open_of(id).is_none() {
                self.by_silence.remove(&key);
                self.producers.remove(&id);
            } else if let Some(row) = self.producers.get_mut(&id) {
                // Later producers are removed in its place, so `is_complete_since` must not rely on its age.
                row.last_append = now;
            }
            let later = (Bound::Excluded(key), Bound::Unbounded);
            next = self.by_silence.range(later).next().copied();
        }
    }
}
