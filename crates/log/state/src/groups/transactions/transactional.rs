//! One transactional id: its producer and its transaction. The numbers of variants and fields must never change.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use flotilla_types::{GroupId, NameFault, PartitionId, ProducerEpoch, ProducerId, Timestamp};
use minicbor::{Decode, Encode};

use super::TransactionRejection;
use crate::groups::stored;
use crate::limits::PRODUCER_EPOCH_MAX;
use crate::transaction::{Marker, TransactionNumber, Verdict};

/// No producer gets this epoch, so that a marker can fence the last one that does.
pub(super) const RETIRED: ProducerEpoch = ProducerEpoch::new(PRODUCER_EPOCH_MAX);

/// The name under which a producer makes transactions. It has the form of a group id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionalId(Arc<str>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a transactional id {0}")]
pub struct InvalidTransactionalId(NameFault);

/// One incarnation of the producer of a transactional id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Producer {
    #[cbor(n(0), with = "stored")]
    pub id: ProducerId,
    #[cbor(n(1), with = "stored")]
    pub epoch: ProducerEpoch,
}

/// The state of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Transactional {
    #[n(0)]
    pub producer: Producer,
    /// The producer before the last new epoch, unless another process has taken over. It may not have received the response.
    #[n(1)]
    pub(super) previous: Option<Producer>,
    #[n(2)]
    pub timeout_ms: u32,
    #[cbor(n(3), with = "stored")]
    pub(super) active_at: Timestamp,
    #[n(4)]
    pub phase: TransactionPhase,
    /// `None` if no transaction has ended since the last `Init`.
    #[n(5)]
    pub(super) last: Option<Ended>,
    /// Whether the id was made by `InitOnce`.
    #[n(6)]
    pub(super) commits_once: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub enum TransactionPhase {
    #[default]
    #[n(0)]
    Idle,
    #[n(1)]
    Open(#[n(0)] Transaction),
    /// Some participants may not have the marker yet.
    #[n(2)]
    Ending(#[n(0)] Transaction, #[cbor(n(1), with = "stored")] Marker),
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Transaction {
    #[cbor(n(0), with = "stored")]
    pub number: TransactionNumber,
    #[cbor(n(1), with = "stored")]
    pub opened_at: Timestamp,
    #[n(2)]
    pub participants: Participants,
}

/// The partitions that a transaction writes to, and the groups whose offsets it commits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Participants {
    #[cbor(n(0), with = "stored")]
    pub partitions: BTreeSet<PartitionId>,
    #[cbor(n(1), with = "stored")]
    pub groups: BTreeSet<GroupId>,
}

/// The latest verdict, to answer a repeated request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct Ended {
    #[n(0)]
    pub(super) producer: Producer,
    #[cbor(n(1), with = "stored")]
    pub(super) verdict: Verdict,
    /// Whether a timeout or an administrator has ended the transaction.
    #[n(2)]
    pub(super) is_imposed: bool,
    /// `None` for an abort without an open transaction.
    #[cbor(n(3), with = "stored")]
    pub(super) number: Option<TransactionNumber>,
}

impl TransactionalId {
    pub fn parse(text: &str) -> Result<Self, InvalidTransactionalId> {
        match GroupId::parse(text) {
            Ok(_) => Ok(Self(Arc::from(text))),
            Err(error) => Err(InvalidTransactionalId(error.fault)),
        }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for TransactionalId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Producer {
    pub(super) const fn first(id: ProducerId) -> Self {
        Self {
            id,
            epoch: ProducerEpoch::new(0),
        }
    }

    /// The epoch that fences this one.
    pub(super) fn next_epoch(self) -> ProducerEpoch {
        ProducerEpoch::new(self.epoch.get().saturating_add(1)).min(RETIRED)
    }

    /// The next epoch, or `spare` if the epochs of this id are used up.
    pub(super) fn successor(self, spare: Option<ProducerId>) -> Result<Self, TransactionRejection> {
        let epoch = self.next_epoch();
        if epoch < RETIRED {
            return Ok(Self { id: self.id, epoch });
        }
        let spare = spare.filter(|spare| *spare != self.id);
        spare
            .map(Self::first)
            .ok_or(TransactionRejection::NeedsProducerId)
    }
}

impl Transactional {
    /// The transaction that is open or ending.
    pub fn transaction(&self) -> Option<&Transaction> {
        match &self.phase {
            TransactionPhase::Idle => None,
            TransactionPhase::Open(transaction) | TransactionPhase::Ending(transaction, _) => {
                Some(transaction)
            }
        }
    }

    /// The verdict of the producer's latest transaction that is no longer open.
    pub fn last_verdict(&self) -> Option<Verdict> {
        self.last.map(|last| last.verdict)
    }

    /// Fails unless this is the current producer.
    pub fn check_producer(&self, producer: Producer) -> Result<(), TransactionRejection> {
        let had_id = self.previous.is_some_and(|it| it.id == producer.id);
        if producer == self.producer && producer.epoch < RETIRED {
            Ok(())
        } else if producer.id == self.producer.id || had_id {
            Err(TransactionRejection::Fenced)
        } else {
            Err(TransactionRejection::UnknownProducer)
        }
    }

    /// The number of the producer's open transaction, if it has all of these participants.
    pub fn verify(
        &self,
        producer: Producer,
        participants: &Participants,
    ) -> Result<TransactionNumber, TransactionRejection> {
        self.check_producer(producer)?;
        match &self.phase {
            TransactionPhase::Open(open) if open.participants.lacks(participants) == 0 => {
                Ok(open.number)
            }
            _ => Err(TransactionRejection::NotEnlisted),
        }
    }

    /// Gives the open transaction its verdict, if there is one. The marker fences the epochs below `epoch`.
    pub(super) fn end(
        &mut self,
        verdict: Verdict,
        epoch: ProducerEpoch,
    ) -> Option<TransactionNumber> {
        match std::mem::take(&mut self.phase) {
            TransactionPhase::Open(transaction) => {
                let marker = Marker {
                    number: transaction.number,
                    producer: self.producer.id,
                    epoch,
                    verdict,
                };
                self.phase = TransactionPhase::Ending(transaction, marker);
                Some(marker.number)
            }
            other => {
                self.phase = other;
                None
            }
        }
    }
}

impl Participants {
    pub fn count(&self) -> usize {
        self.partitions.len() + self.groups.len()
    }

    /// The number of `others` that are not among these.
    pub(super) fn lacks(&self, others: &Self) -> usize {
        others.partitions.difference(&self.partitions).count()
            + others.groups.difference(&self.groups).count()
    }
}
