//! The transactions of a partition: those that are open, and the last one that each producer has ended.
//!
//! ```text
//!                       last stable offset          high watermark
//!                               |                         |
//!   offsets  --a-a-b-a-b-b------+c-d-d-c-----d-c----------+
//!              a committed       c is open; d may have ended, but readers wait for c
//!              b aborted
//! ```
//!
//! A marker ends a transaction. It is a log entry without an offset. The state does not list aborted transactions,
//! because their number is not bounded: each abort is a [`Change`](super::Change) that the caller stores.

pub(super) mod body;
pub(super) mod image;
#[cfg(test)]
mod model_test;
#[cfg(test)]
mod rules_test;

use std::collections::{BTreeMap, BTreeSet};

use flotilla_batch::BatchProducer;
use flotilla_types::{Defect, LogIndex, Offset, ProducerEpoch, ProducerId, Timestamp};

use super::Rejection;
use super::changed_rows::ChangedRows;
use crate::limits::{PARTITION_PRODUCERS_MAX, PARTITION_TRANSACTIONS_MAX, PRODUCER_EXPIRY_MS};
use crate::transaction::{Marker, TransactionNumber, Verdict};

/// A transaction that has records in the partition, and no marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenTransaction {
    pub number: TransactionNumber,
    pub epoch: ProducerEpoch,
    pub first_offset: Offset,
    /// When its first batch was appended.
    pub opened_at: Timestamp,
}

/// All batches of `producer` from `first_offset` up to, but not including, `end_offset` are aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    pub producer: ProducerId,
    pub first_offset: Offset,
    /// The end of the partition at the marker. It never falls from one abort to the next.
    pub end_offset: Offset,
    pub marker: LogIndex,
    /// No later abort concerns a record below this offset.
    pub decided_to: Offset,
}

/// The transactions of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Transactions {
    open: BTreeMap<ProducerId, OpenTransaction>,
    /// The first offsets of the open transactions.
    first_offsets: BTreeSet<Offset>,
    ended: BTreeMap<ProducerId, Ended>,
    /// The producers of `ended`, oldest marker first.
    by_age: BTreeSet<(Timestamp, ProducerId)>,
    /// The producers whose last marker has changed.
    pub(super) changed: ChangedRows,
}

/// The last marker of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ended {
    number: TransactionNumber,
    pub(super) epoch: ProducerEpoch,
    pub(super) at: Timestamp,
}

/// The position of a marker in the log.
#[derive(Clone, Copy)]
pub(super) struct MarkerPlace {
    pub(super) index: LogIndex,
    pub(super) next_offset: Offset,
    pub(super) now: Timestamp,
}

impl Transactions {
    /// The latest marker is never forgotten.
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty() && self.ended.is_empty()
    }

    pub(super) fn open_of(&self, producer: ProducerId) -> Option<&OpenTransaction> {
        self.open.get(&producer)
    }

    pub(super) fn all_open(&self) -> &BTreeMap<ProducerId, OpenTransaction> {
        &self.open
    }

    pub(super) fn all_ended(&self) -> &BTreeMap<ProducerId, Ended> {
        &self.ended
    }

    /// The first offset of the oldest open transaction.
    pub(super) fn first_open(&self) -> Option<Offset> {
        self.first_offsets.first().copied()
    }

    /// Refuses an epoch that a marker has fenced.
    pub(super) fn check_epoch(&self, producer: BatchProducer) -> Result<(), Rejection> {
        match self.ended.get(&producer.id) {
            Some(ended) if producer.epoch < ended.epoch => Err(Rejection::ProducerFenced {
                producer: producer.id,
                current: ended.epoch,
                found: producer.epoch,
            }),
            _ => Ok(()),
        }
    }

    /// Checks a new batch of a transaction, or without `number` one outside of transactions.
    pub(super) fn check_batch(
        &self,
        producer: ProducerId,
        number: Option<TransactionNumber>,
    ) -> Result<(), Rejection> {
        let open = self.open.get(&producer);
        let Some(number) = number else {
            return open.map_or(Ok(()), |_| Err(Rejection::OutsideTransaction { producer }));
        };
        let ended = self.ended.get(&producer);
        let is_late = ended.is_some_and(|ended| number <= ended.number)
            || open.is_some_and(|open| number < open.number);
        if is_late && !Defect::AppendAfterMarker.is_planted() {
            return Err(Rejection::TransactionEnded { producer });
        }
        match open {
            Some(open) if open.number < number => {
                Err(Rejection::EarlierTransactionOpen { producer })
            }
            None if self.open.len() >= PARTITION_TRANSACTIONS_MAX => {
                Err(Rejection::TransactionsFull)
            }
            _ => Ok(()),
        }
    }

    /// Notes a batch that `check_batch` has accepted. `first` counts only if the producer has no open transaction.
    pub(super) fn note_batch(&mut self, producer: ProducerId, first: OpenTransaction) {
        let open = self.open.entry(producer).or_insert(first);
        open.epoch = first.epoch;
        self.first_offsets.insert(open.first_offset);
    }

    /// Applies a marker. Returns the records that it aborts.
    pub(super) fn end(&mut self, marker: Marker, place: MarkerPlace) -> Option<AbortedTransaction> {
        self.note_marker(marker, place.now);
        let open = *self.open.get(&marker.producer)?;
        if marker.number < open.number {
            return None;
        }
        self.open.remove(&marker.producer);
        self.first_offsets.remove(&open.first_offset);
        // The coordinator has finished an earlier transaction without this partition, so nothing can commit it any more.
        let is_committed = marker.verdict == Verdict::Commit && marker.number == open.number;
        (!is_committed).then(|| AbortedTransaction {
            producer: marker.producer,
            first_offset: open.first_offset,
            end_offset: place.next_offset,
            marker: place.index,
            decided_to: self.first_open().unwrap_or(place.next_offset),
        })
    }

    /// No time that is remembered is later than `now`.
    pub(super) fn set_clock(&mut self, now: Timestamp) {
        for open in self.open.values_mut() {
            open.opened_at = now.min(open.opened_at);
        }
        for ended in self.ended.values_mut() {
            ended.at = now.min(ended.at);
        }
        let ages = self.ended.iter().map(|(id, ended)| (ended.at, *id));
        self.by_age = ages.collect();
        self.mark_all_changed();
    }

    pub(super) fn mark_all_changed(&mut self) {
        self.changed.mark_all(self.ended.keys().map(|id| id.get()));
    }

    /// The time of the oldest marker, unless it is the only one.
    pub(super) fn oldest_forgettable(&self) -> Option<Timestamp> {
        let (at, _) = self.by_age.first()?;
        (self.by_age.len() > 1).then_some(*at)
    }

    pub(super) fn forget_markers_before(&mut self, oldest: Timestamp) {
        while self.oldest_forgettable().is_some_and(|at| at < oldest) {
            self.forget_oldest_marker();
        }
    }

    fn forget_oldest_marker(&mut self) {
        if let Some((_, id)) = self.by_age.pop_first() {
            self.ended.remove(&id);
            self.changed.mark(id.get());
        }
    }

    /// A marker is forgotten like a producer. A batch that arrives even later opens a transaction that the leader aborts.
    fn note_marker(&mut self, marker: Marker, now: Timestamp) {
        let mut ended = Ended {
            number: marker.number,
            epoch: marker.epoch,
            at: now,
        };
        if let Some(before) = self.ended.get(&marker.producer) {
            self.by_age.remove(&(before.at, marker.producer));
            ended.number = ended.number.max(before.number);
            ended.epoch = ended.epoch.max(before.epoch);
        }
        let expired_before = now.minus_millis(PRODUCER_EXPIRY_MS);
        while let Some(&(at, _)) = self.by_age.first()
            && (at < expired_before || self.by_age.len() >= PARTITION_PRODUCERS_MAX)
        {
            self.forget_oldest_marker();
        }
        self.ended.insert(marker.producer, ended);
        self.by_age.insert((now, marker.producer));
        self.changed.mark(marker.producer.get());
    }
}
