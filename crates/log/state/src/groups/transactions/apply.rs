//! Applies commands to transactional ids. Each command is first checked completely, and then executed completely.

use flotilla_types::{Defect, ProducerId, Timestamp, partition_of_key};

use super::table::is_idle;
use super::transactional::{Ended, RETIRED};
use super::{
    Decision, Participants, Producer, Transaction, TransactionCommand, TransactionPhase,
    TransactionRejection, TransactionStatus, Transactional, TransactionalId, Transactions,
};
use crate::limits::{
    COORDINATOR_PARTICIPANTS_MAX, COORDINATOR_SINGLE_COMMITS_MAX,
    COORDINATOR_TRANSACTIONAL_IDS_MAX, COORDINATORS, SINGLE_COMMIT_EXPIRY_MS_MIN,
    TRANSACTION_PARTICIPANTS_MAX, TRANSACTIONAL_ID_EXPIRY_MS_MIN,
};
use crate::transaction::{TransactionNumber, Verdict};

type Applied = Result<(), TransactionRejection>;

impl Transactions {
    /// Returns the status of the transactional id, if the command is about one.
    pub(in crate::groups) fn apply(
        &mut self,
        command: &TransactionCommand,
        now: Timestamp,
    ) -> Result<Option<TransactionStatus>, TransactionRejection> {
        let id = match command {
            TransactionCommand::Init {
                id,
                timeout_ms,
                current,
                spare,
            } => {
                match self.ids.get_mut(id) {
                    Some(known) if known.commits_once => {
                        return Err(TransactionRejection::InvalidState);
                    }
                    Some(known) => known.init(*current, *spare)?,
                    None => self.add(id, *spare, false, now)?,
                }
                self.require(id)?.timeout_ms = *timeout_ms;
                id
            }
            TransactionCommand::InitOnce {
                id,
                timeout_ms,
                spare,
            } => {
                self.init_once(id, *spare, now)?.timeout_ms = *timeout_ms;
                id
            }
            TransactionCommand::Enlist {
                id,
                producer,
                participants,
                finished,
            } => {
                self.enlist(id, *producer, participants, *finished, now)?;
                id
            }
            TransactionCommand::Decide {
                id,
                decision,
                spare,
            } => {
                self.require(id)?.decide(*decision, *spare)?;
                id
            }
            TransactionCommand::Abort { id, number, spare } => {
                self.require(id)?.abort(*number, *spare)?;
                id
            }
            TransactionCommand::Finish { numbers } => {
                numbers.iter().for_each(|number| self.finish(*number));
                return Ok(None);
            }
            TransactionCommand::Forget { before } => {
                self.forget_idle(*before);
                return Ok(None);
            }
        };
        self.note_use(id, now).map(Some)
    }

    fn note_use(
        &mut self,
        id: &TransactionalId,
        now: Timestamp,
    ) -> Result<TransactionStatus, TransactionRejection> {
        let known = self.ids.get_mut(id);
        let known = known.ok_or(TransactionRejection::UnknownProducer)?;
        let by_age = self.by_age.of_kind(known.commits_once);
        // The stored id is used again, so that the table and the index share its text.
        let entry = by_age.take(&(known.active_at, id.clone()));
        by_age.insert((now, entry.map_or_else(|| id.clone(), |(_, stored)| stored)));
        known.active_at = now;
        Ok(TransactionStatus {
            producer: known.producer,
            number: known.transaction().map(|transaction| transaction.number),
        })
    }

    fn init_once(
        &mut self,
        id: &TransactionalId,
        spare: Option<ProducerId>,
        now: Timestamp,
    ) -> Result<&mut Transactional, TransactionRejection> {
        match self.ids.get_mut(id) {
            Some(known) if !known.commits_once => return Err(TransactionRejection::InvalidState),
            Some(known) if known.last_verdict() == Some(Verdict::Commit) => {
                return Err(TransactionRejection::AlreadyCommitted);
            }
            Some(known) => known.init(None, spare)?,
            None => self.add(id, spare, true, now)?,
        }
        self.require(id)
    }

    fn add(
        &mut self,
        id: &TransactionalId,
        spare: Option<ProducerId>,
        commits_once: bool,
        now: Timestamp,
    ) -> Applied {
        let producer = spare.ok_or(TransactionRejection::NeedsProducerId)?;
        let (count_max, expiry_ms) = if commits_once {
            (COORDINATOR_SINGLE_COMMITS_MAX, SINGLE_COMMIT_EXPIRY_MS_MIN)
        } else {
            (
                COORDINATOR_TRANSACTIONAL_IDS_MAX,
                TRANSACTIONAL_ID_EXPIRY_MS_MIN,
            )
        };
        let by_age = self.by_age.of_kind(commits_once);
        // Some producers also use a new id for each transaction.
        if by_age.len() >= count_max {
            let before = now.minus_millis(expiry_ms);
            let mut old = by_age.iter().take_while(|(at, _)| *at < before);
            let oldest =
                old.find(|(_, id)| self.ids.get(id).is_some_and(|known| is_idle(known, before)));
            let oldest = oldest.ok_or(TransactionRejection::Limit)?.clone();
            by_age.remove(&oldest);
            self.ids.remove(&oldest.1);
        }
        by_age.insert((now, id.clone()));
        let known = Transactional {
            producer: Producer::first(producer),
            previous: None,
            timeout_ms: 0,
            active_at: now,
            phase: TransactionPhase::Idle,
            last: None,
            commits_once,
        };
        self.ids.insert(id.clone(), known);
        Ok(())
    }

    fn enlist(
        &mut self,
        id: &TransactionalId,
        producer: Producer,
        participants: &Participants,
        finished: Option<TransactionNumber>,
        now: Timestamp,
    ) -> Applied {
        let known = self.get(id).ok_or(TransactionRejection::UnknownProducer)?;
        known.check_producer(producer)?;
        let (present, added) = match &known.phase {
            TransactionPhase::Open(open) => (
                open.participants.count(),
                open.participants.lacks(participants),
            ),
            TransactionPhase::Ending(ending, _) if finished != Some(ending.number) => {
                return Err(TransactionRejection::Concurrent);
            }
            TransactionPhase::Idle | TransactionPhase::Ending(..) => (0, participants.count()),
        };
        if present + added > TRANSACTION_PARTICIPANTS_MAX
            || self.participants + added > COORDINATOR_PARTICIPANTS_MAX
        {
            return Err(TransactionRejection::Limit);
        }
        if let Some(finished) = finished {
            self.finish(finished);
        }
        self.participants += added;
        if let TransactionPhase::Open(open) = &mut self.require(id)?.phase {
            let Participants { partitions, groups } = &mut open.participants;
            partitions.extend(&participants.partitions);
            groups.extend(participants.groups.iter().cloned());
            return Ok(());
        }
        self.count += 1;
        let coordinator = partition_of_key(id.as_str().as_bytes(), COORDINATORS);
        let number = TransactionNumber::of_coordinator(coordinator.get() as u8, self.count);
        self.unfinished.insert(number, id.clone());
        self.require(id)?.phase = TransactionPhase::Open(Transaction {
            number,
            opened_at: now,
            participants: participants.clone(),
        });
        Ok(())
    }

    fn finish(&mut self, number: TransactionNumber) {
        let id = self.unfinished.get(&number);
        if let Some(known) = id.and_then(|id| self.ids.get_mut(id))
            && let TransactionPhase::Ending(transaction, _) = &known.phase
        {
            self.participants -= transaction.participants.count();
            known.phase = TransactionPhase::Idle;
            self.unfinished.remove(&number);
        }
    }

    fn require(
        &mut self,
        id: &TransactionalId,
    ) -> Result<&mut Transactional, TransactionRejection> {
        let known = self.ids.get_mut(id);
        known.ok_or(TransactionRejection::UnknownProducer)
    }
}

impl Transactional {
    fn init(&mut self, current: Option<Producer>, spare: Option<ProducerId>) -> Applied {
        if let Some(current) = current {
            if self.previous == Some(current) {
                return Ok(());
            }
            if current != self.producer || current.epoch == RETIRED {
                return Err(TransactionRejection::Fenced);
            }
        }
        let next = self.producer.successor(spare)?;
        self.end(Verdict::Abort, self.producer.next_epoch());
        (self.producer, self.previous, self.last) = (next, current, None);
        Ok(())
    }

    fn decide(&mut self, decision: Decision, spare: Option<ProducerId>) -> Applied {
        let Decision {
            producer,
            verdict,
            raises_epoch,
            number,
        } = decision;
        // Such an abort only asks for a fresh start: the producer may not know whether it has enlisted anything.
        let starts_anew = raises_epoch && verdict == Verdict::Abort;
        let last = self.last.filter(|last| last.producer == producer);
        if let Err(rejection) = self.check_producer(producer) {
            return match last {
                Some(last) if last.is_imposed && !starts_anew => Err(rejection),
                Some(last) if last.verdict == verdict => Ok(()),
                Some(_) => Err(TransactionRejection::InvalidState),
                None => Err(rejection),
            };
        }
        match &self.phase {
            TransactionPhase::Open(open) => {
                let is_other = number.is_some_and(|number| number != open.number);
                if is_other && !Defect::EndAnyTransaction.is_planted() {
                    return Err(TransactionRejection::OtherTransaction(open.number));
                }
            }
            _ if starts_anew => {}
            _ if last.is_some_and(|last| last.verdict == verdict) => return Ok(()),
            _ => return Err(TransactionRejection::InvalidState),
        }
        if raises_epoch {
            return self.end_and_fence(verdict, spare);
        }
        self.last = Some(Ended {
            producer,
            verdict,
            is_imposed: false,
            number: self.end(verdict, producer.epoch),
        });
        Ok(())
    }

    fn abort(&mut self, number: TransactionNumber, spare: Option<ProducerId>) -> Applied {
        if !matches!(&self.phase, TransactionPhase::Open(open) if open.number == number) {
            return Err(TransactionRejection::InvalidState);
        }
        self.end_and_fence(Verdict::Abort, spare)?;
        if let Some(last) = &mut self.last {
            last.is_imposed = true;
        }
        Ok(())
    }

    fn end_and_fence(&mut self, verdict: Verdict, spare: Option<ProducerId>) -> Applied {
        let producer = self.producer;
        let next = producer.successor(spare)?;
        self.last = Some(Ended {
            producer,
            verdict,
            is_imposed: false,
            number: self.end(verdict, producer.next_epoch()),
        });
        (self.producer, self.previous) = (next, Some(producer));
        Ok(())
    }
}
