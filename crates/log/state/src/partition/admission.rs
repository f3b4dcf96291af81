//! The checks of the leader before it proposes a batch.
//!
//! The leader assigns offsets to batches while earlier ones are not applied yet. It therefore checks a batch
//! against the applied state plus the proposed batches, with the same rule as `apply`.

use std::collections::{BTreeMap, VecDeque};

use flotilla_batch::BatchProducer;
use flotilla_types::limits::PRODUCER_BATCHES_IN_FLIGHT_MAX;
use flotilla_types::{MessageId, Offset, ProducerEpoch, ProducerId, Timestamp};

use super::producers::{FirstSequence, KnownProducer, RememberedBatch, Verdict, judge};
use super::{IdentifiedRecord, KnownRecord, PartitionState, Rejection};
use crate::transaction::TransactionNumber;

/// How the leader must handle a batch.
#[must_use]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// Assign this offset to the batch, propose it, and add it to the pending batches.
    Append { base_offset: Offset },
    /// Like `Append`, but propose a resumed append: the producer is not stored, and does not start at 0.
    Resume { base_offset: Offset },
    /// The batch is already stored. Return these offsets.
    Duplicate {
        base_offset: Offset,
        end_offset: Offset,
    },
    /// The batch was already proposed with these offsets and is not applied yet. Wait for it.
    Pending {
        base_offset: Offset,
        end_offset: Offset,
    },
    /// The maximum number of batches of this producer is in flight. Wait for one of them.
    InFlightFull,
    /// The batch is invalid. A later attempt would also fail.
    Rejected(Rejection),
}

/// How the leader checks a batch whose producer is not stored. The producer may be new, or the partition may have
/// forgotten it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FirstBatchRule {
    pub sequence: FirstSequence,
    /// Set if an earlier attempt, at this time or later, may have been appended. The batch is then refused unless the
    /// partition would still know the producer.
    pub first_sent: Option<Timestamp>,
}

/// The transaction of a transactional batch that is otherwise admitted.
#[must_use]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionAdmission {
    In(TransactionNumber),
    /// A batch of the producer is in flight, and may open the transaction. Wait until it is applied.
    Pending,
    Rejected(Rejection),
}

/// How the leader must handle a batch because of its message IDs.
#[must_use]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdAdmission {
    /// All message IDs are new.
    New,
    /// These records are already stored. Submit the batch without them.
    Known(Vec<KnownRecord>),
    /// A record with one of the message IDs is in flight. Wait until it is applied.
    Pending,
    /// The maximum number of message IDs is stored.
    Full,
}

/// The batches that were proposed in this leadership and are not applied yet, in log order.
///
/// Batches that are already applied are ignored, even if `settle` was not called. `settle` frees their memory. If a
/// proposed batch was not appended, or if the leadership ended, no later batch has the right offset: call `clear`
/// and check the batches again.
#[derive(Clone, Debug, Default)]
pub struct PendingBatches {
    batches: VecDeque<(Offset, Option<ProducerId>)>,
    next_offset: Option<Offset>,
    producers: BTreeMap<ProducerId, VecDeque<(ProducerEpoch, RememberedBatch)>>,
    /// The message IDs, each with the end offset of its batch.
    message_ids: BTreeMap<MessageId, Offset>,
    ids_in_order: VecDeque<(Offset, MessageId)>,
}

impl PendingBatches {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// The offset of the next proposed batch.
    pub fn next_offset(&self, state: &PartitionState) -> Offset {
        let applied = state.next_offset();
        self.next_offset.map_or(applied, |next| next.max(applied))
    }

    /// Adds a batch that was accepted with the offset `base_offset`.
    pub fn push(
        &mut self,
        base_offset: Offset,
        producer: Option<BatchProducer>,
        record_count: u32,
    ) {
        let end_offset = base_offset.advance(u64::from(record_count));
        self.next_offset = Some(end_offset);
        self.batches
            .push_back((end_offset, producer.map(|producer| producer.id)));
        if let Some(producer) = producer {
            let batch = RememberedBatch {
                base_sequence: producer.base_sequence,
                record_count,
                base_offset,
            };
            self.producers
                .entry(producer.id)
                .or_default()
                .push_back((producer.epoch, batch));
        }
    }

    /// Like `push`, for a batch of records with message IDs.
    pub fn push_identified(
        &mut self,
        base_offset: Offset,
        record_count: u32,
        records: &[IdentifiedRecord],
    ) {
        self.push(base_offset, None, record_count);
        let end_offset = base_offset.advance(u64::from(record_count));
        for record in records {
            self.message_ids.insert(record.id, end_offset);
            self.ids_in_order.push_back((end_offset, record.id));
        }
    }

    /// Removes the batches below `next_offset`, the next offset of the applied state.
    pub fn settle(&mut self, next_offset: Offset) {
        while let Some((_, producer)) = self.batches.pop_front_if(|(end, _)| *end <= next_offset) {
            let Some(id) = producer else { continue };
            if let Some(pending) = self.producers.get_mut(&id) {
                pending.pop_front();
                if pending.is_empty() {
                    self.producers.remove(&id);
                }
            }
        }
        while let Some((end, id)) = self
            .ids_in_order
            .pop_front_if(|(end, _)| *end <= next_offset)
        {
            if self.message_ids.get(&id) == Some(&end) {
                self.message_ids.remove(&id);
            }
        }
    }

    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// The batches of `producer` at or above `applied_end`, oldest first.
    fn of(
        &self,
        producer: ProducerId,
        applied_end: Offset,
    ) -> impl Iterator<Item = &(ProducerEpoch, RememberedBatch)> {
        let batches = self.producers.get(&producer).into_iter().flatten();
        batches.skip_while(move |(_, batch)| batch.base_offset < applied_end)
    }
}

impl PartitionState {
    /// Checks a batch as `apply` will after it has applied all pending batches.
    pub fn check(
        &self,
        producer: Option<BatchProducer>,
        record_count: u32,
        pending: &PendingBatches,
    ) -> Admission {
        self.check_with(producer, record_count, pending, FirstBatchRule::default())
    }

    /// Like `check`, with another rule for a producer that is not stored.
    pub fn check_with(
        &self,
        producer: Option<BatchProducer>,
        record_count: u32,
        pending: &PendingBatches,
        rule: FirstBatchRule,
    ) -> Admission {
        let base_offset = pending.next_offset(self);
        let append = Admission::Append { base_offset };
        let Some(producer) = producer else {
            return append;
        };
        if let Err(rejection) = self.check_fencing(producer) {
            return Admission::Rejected(rejection);
        }
        let mut known = self.producer(producer.id).copied();
        let mut in_flight = 0;
        for (epoch, batch) in pending.of(producer.id, self.next_offset()) {
            in_flight += 1;
            match &mut known {
                Some(known) => known.remember(*epoch, *batch),
                None => known = Some(KnownProducer::new(*epoch, *batch)),
            }
        }
        if let (None, Some(first_sent)) = (&known, rule.first_sent)
            && !self.producers.is_complete_since(first_sent, self.now)
        {
            let producer = producer.id;
            return Admission::Rejected(Rejection::ProducerForgotten { producer });
        }
        match judge(known.as_ref(), producer, record_count) {
            Verdict::Rejected(Rejection::UnknownProducer { .. })
                if rule.sequence == FirstSequence::Any =>
            {
                Admission::Resume { base_offset }
            }
            Verdict::Fits if in_flight < PRODUCER_BATCHES_IN_FLIGHT_MAX => append,
            Verdict::Fits => Admission::InFlightFull,
            Verdict::Duplicate(batch) if batch.base_offset < self.next_offset() => {
                Admission::Duplicate {
                    base_offset: batch.base_offset,
                    end_offset: batch.end_offset(),
                }
            }
            Verdict::Duplicate(batch) => Admission::Pending {
                base_offset: batch.base_offset,
                end_offset: batch.end_offset(),
            },
            Verdict::Rejected(rejection) => Admission::Rejected(rejection),
        }
    }

    /// Checks a new batch that is not transactional.
    pub fn check_plain(&self, producer: ProducerId) -> Result<(), Rejection> {
        self.transactions.check_batch(producer, None)
    }

    /// Checks a new transactional batch. It belongs to the transaction that its coordinator has `named`, or else to the
    /// open one of its epoch.
    pub fn check_transactional(
        &self,
        producer: BatchProducer,
        named: Option<TransactionNumber>,
        pending: &PendingBatches,
    ) -> TransactionAdmission {
        let open = self.transactions.open_of(producer.id);
        let open = open.filter(|open| open.epoch == producer.epoch);
        let Some(number) = named.or_else(|| open.map(|open| open.number)) else {
            let producer = producer.id;
            return match pending.of(producer, self.next_offset()).next() {
                Some(_) => TransactionAdmission::Pending,
                None => TransactionAdmission::Rejected(Rejection::TransactionUnknown { producer }),
            };
        };
        match self.transactions.check_batch(producer.id, Some(number)) {
            Ok(()) => TransactionAdmission::In(number),
            Err(rejection) => TransactionAdmission::Rejected(rejection),
        }
    }

    /// Refuses a producer that a later owner of its job, or a marker, has fenced.
    pub(super) fn check_fencing(&self, producer: BatchProducer) -> Result<(), Rejection> {
        self.owners.check(producer)?;
        self.transactions.check_epoch(producer)
    }

    /// Checks the message IDs of a batch. Stored IDs count if they were appended at `oldest` or later.
    pub fn check_ids(
        &self,
        records: &[IdentifiedRecord],
        oldest: Timestamp,
        pending: &PendingBatches,
    ) -> IdAdmission {
        let known = records.iter().filter_map(|record| {
            let offset = self.message_ids.find(record.id, oldest)?;
            Some(KnownRecord {
                position: record.position,
                offset,
            })
        });
        let known: Vec<_> = known.collect();
        if !known.is_empty() {
            return IdAdmission::Known(known);
        }
        let is_pending = |record: &IdentifiedRecord| {
            let end = pending.message_ids.get(&record.id);
            end.is_some_and(|end| *end > self.next_offset())
        };
        if records.iter().any(is_pending) {
            return IdAdmission::Pending;
        }
        let more = pending.message_ids.len() + records.len();
        if self.has_room_for_ids(more, oldest) {
            IdAdmission::New
        } else {
            IdAdmission::Full
        }
    }
}
