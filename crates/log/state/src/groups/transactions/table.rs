//! All transactional ids of a coordinator, with functions to read them.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_types::Timestamp;
use minicbor::{Decode, Encode};

use super::transactional::RETIRED;
use super::{TransactionPhase, Transactional, TransactionalId};
use crate::DecodeError;
use crate::groups::image::{COUNT_MAX, ensure};
use crate::groups::stored;
use crate::recovery::jump;
use crate::transaction::{TransactionNumber, Verdict};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transactions {
    /// The number of transactions so far.
    pub(super) count: u64,
    pub(super) ids: BTreeMap<TransactionalId, Transactional>,
    /// The transactions that are open or ending. It follows from `ids`.
    pub(super) unfinished: BTreeMap<TransactionNumber, TransactionalId>,
    /// The sum of their participants.
    pub(super) participants: usize,
    /// It follows from `ids`.
    pub(super) by_age: IdsByAge,
}

/// The ids in the order of their last use. Each kind has its own limit, so that single commits cannot displace producers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct IdsByAge {
    producers: BTreeSet<(Timestamp, TransactionalId)>,
    single_commits: BTreeSet<(Timestamp, TransactionalId)>,
}

impl IdsByAge {
    pub(super) fn new(ids: &BTreeMap<TransactionalId, Transactional>) -> Self {
        let mut by_age = Self::default();
        for (id, known) in ids {
            by_age
                .of_kind(known.commits_once)
                .insert((known.active_at, id.clone()));
        }
        by_age
    }

    pub(super) const fn of_kind(
        &mut self,
        commits_once: bool,
    ) -> &mut BTreeSet<(Timestamp, TransactionalId)> {
        if commits_once {
            &mut self.single_commits
        } else {
            &mut self.producers
        }
    }
}

#[derive(Default, Encode, Decode)]
pub(in crate::groups) struct TransactionsImage {
    #[n(0)]
    count: u64,
    #[cbor(n(1), with = "stored")]
    ids: BTreeMap<TransactionalId, Transactional>,
}

impl Transactions {
    pub fn get(&self, id: &TransactionalId) -> Option<&Transactional> {
        self.ids.get(id)
    }

    /// By id.
    pub fn all(&self) -> impl ExactSizeIterator<Item = (&TransactionalId, &Transactional)> {
        self.ids.iter()
    }

    /// The ids with a transaction that is open or ending.
    pub fn unfinished(&self) -> impl Iterator<Item = (&TransactionalId, &Transactional)> {
        let ids = self.unfinished.values();
        ids.filter_map(|id| self.ids.get_key_value(id))
    }

    /// Grows with every verdict.
    pub fn verdict_count(&self) -> u64 {
        let open = self
            .unfinished()
            .filter(|(_, known)| matches!(known.phase, TransactionPhase::Open(_)));
        self.count - open.count() as u64
    }

    /// The verdict for a participant that still waits for one. `None` while the transaction is open.
    ///
    /// All participants of a finished transaction have its marker. If one of them waits nevertheless, it has received a
    /// late message or has lost the marker in a recovery.
    pub fn verdict_of(&self, number: TransactionNumber) -> Option<Verdict> {
        if let Some(known) = self.unfinished.get(&number).and_then(|id| self.get(id)) {
            return match &known.phase {
                TransactionPhase::Ending(_, marker) => Some(marker.verdict),
                TransactionPhase::Idle | TransactionPhase::Open(_) => None,
            };
        }
        let mut ended = self.ids.values().filter_map(|known| known.last);
        let last = ended.find(|last| last.number == Some(number));
        Some(last.map_or(Verdict::Abort, |last| last.verdict))
    }

    /// Whether an id without a transaction was last used before this time.
    pub fn has_idle(&self, before: Timestamp) -> bool {
        self.idle(before).next().is_some()
    }

    /// The number of the ids of producers.
    pub fn producer_count(&self) -> usize {
        self.by_age.producers.len()
    }

    /// The number of the ids of single commits that were used at this time or later.
    pub fn single_commits_since(&self, time: Timestamp) -> usize {
        let newest_first = self.by_age.single_commits.iter().rev();
        newest_first.take_while(|(at, _)| *at >= time).count()
    }

    pub(super) fn forget_idle(&mut self, before: Timestamp) {
        let idle: Vec<_> = self.idle(before).cloned().collect();
        for id in idle {
            if let Some(known) = self.ids.remove(&id) {
                let by_age = self.by_age.of_kind(known.commits_once);
                by_age.remove(&(known.active_at, id));
            }
        }
    }

    fn idle(&self, before: Timestamp) -> impl Iterator<Item = &TransactionalId> {
        [&self.by_age.producers, &self.by_age.single_commits]
            .into_iter()
            .flat_map(move |ids| ids.iter().take_while(move |(at, _)| *at < before))
            .map(|(_, id)| id)
            .filter(move |id| self.get(id).is_some_and(|known| is_idle(known, before)))
    }

    /// Aborts open transactions, whose records may be lost. Fences all producers, because later epochs may have been
    /// given out. The next `Init` brings a new producer id.
    pub(in crate::groups) fn recover(&mut self, recovery: u32) {
        jump(&mut self.count, recovery);
        for known in self.ids.values_mut() {
            known.end(Verdict::Abort, RETIRED);
            known.producer.epoch = RETIRED;
            known.previous = None;
            // A request to commit may be meant for a later transaction than the last one that is known.
            if let Some(last) = &mut known.last {
                last.is_imposed = true;
            }
        }
    }
}

pub(super) fn is_idle(known: &Transactional, before: Timestamp) -> bool {
    known.phase == TransactionPhase::Idle && known.active_at < before
}

impl TransactionsImage {
    /// `None` if there has never been a transactional id, as before format level 2.
    pub(in crate::groups) fn new(transactions: &Transactions) -> Option<Self> {
        (*transactions != Transactions::default()).then(|| Self {
            count: transactions.count,
            ids: transactions.ids.clone(),
        })
    }

    pub(in crate::groups) fn read(self) -> Result<Transactions, DecodeError> {
        ensure(self.count <= COUNT_MAX, "a counter is out of range")?;
        let (mut unfinished, mut participants) = (BTreeMap::new(), 0);
        for (id, known) in &self.ids {
            let Some(transaction) = known.transaction() else {
                continue;
            };
            let number = transaction.number;
            ensure(
                number.count() <= self.count && unfinished.insert(number, id.clone()).is_none(),
                "the number of a transaction is invalid",
            )?;
            participants += transaction.participants.count();
        }
        Ok(Transactions {
            count: self.count,
            by_age: IdsByAge::new(&self.ids),
            ids: self.ids,
            unfinished,
            participants,
        })
    }
}
