//! Checks a history against the guarantees of a queue.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_protocol::v1::SettlementOutcome;
use flotilla_protocol::v1::settlement::Action;

use super::history::{Event, History, LeaseId, Position, Tenure};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Guarantee {
    /// A message is never leased after its acceptance or rejection was confirmed.
    ConfirmationIsFinal,
    /// Each record is accepted or becomes a dead letter. A rejection is confirmed only after its dead letter is stored.
    NoLoss,
    /// Within a tenure, a message has one live lease at most. With order by key, so has a key.
    OneLease,
    /// A message is leased only after the earlier ones of its key are finished, and never after a later one.
    KeyOrder,
    /// Neither a forged receipt nor that of a replaced lease settles anything.
    CurrentReceipt,
    /// The queue finishes all messages after the faults have ended.
    Liveness,
}

#[derive(Debug, thiserror::Error)]
#[error("{guarantee:?} is violated: {detail}")]
pub(super) struct Violation {
    pub(super) guarantee: Guarantee,
    detail: String,
}

struct Checker<'a> {
    history: &'a History,
    leases: BTreeMap<LeaseId, Lease>,
    /// The latest lease that each tenure has given out for a message.
    latest: BTreeMap<(Position, Tenure), LeaseId>,
    /// Messages with an acceptance since their latest lease that has or may have taken effect.
    accepted: BTreeSet<Position>,
    dead_letters: BTreeSet<Position>,
    /// Each with the index of the event that has confirmed its end.
    confirmed: BTreeMap<Position, usize>,
}

struct Lease {
    message: Position,
    tenure: Tenure,
    lease_ms: u64,
    /// The lease is certainly live before this time.
    live_until_ms: u64,
}

pub(super) fn check(history: &History) -> Result<(), Violation> {
    let mut checker = Checker {
        history,
        leases: BTreeMap::new(),
        latest: BTreeMap::new(),
        accepted: BTreeSet::new(),
        dead_letters: BTreeSet::new(),
        confirmed: BTreeMap::new(),
    };
    for (index, &(at_ms, event)) in history.events.iter().enumerate() {
        match event {
            Event::Leased {
                message,
                tenure,
                lease_ms,
            } => {
                let lease = Lease {
                    message,
                    tenure,
                    lease_ms: lease_ms.into(),
                    live_until_ms: at_ms + u64::from(lease_ms),
                };
                checker.on_leased(index, at_ms, lease)?;
            }
            Event::Sent { .. } => checker.on_sent(index)?,
            Event::Responded(sent) => checker.on_responded(index, sent)?,
            Event::DeadLetter(message) => drop(checker.dead_letters.insert(message)),
            Event::Fault(_) => {}
        }
    }
    checker.on_end()
}

impl Checker<'_> {
    fn on_leased(&mut self, id: LeaseId, at_ms: u64, lease: Lease) -> Result<(), Violation> {
        let message = lease.message;
        if let Some(confirmed) = self.confirmed.get(&message) {
            let detail = format!("event {confirmed} confirms its end, and event {id} leases it");
            return violated(Guarantee::ConfirmationIsFinal, message, &detail);
        }
        for (other_id, other) in &self.leases {
            let is_live = other.tenure == lease.tenure && at_ms < other.live_until_ms;
            if is_live && (other.message == message || self.are_ordered(other.message, message)) {
                let detail = format!("the leases {other_id} and {id} are both live");
                return violated(Guarantee::OneLease, message, &detail);
            }
        }
        for (other_id, other) in &self.leases {
            if other.message > message && self.are_ordered(other.message, message) {
                let detail = format!("lease {id} follows lease {other_id} of a later message");
                return violated(Guarantee::KeyOrder, message, &detail);
            }
        }
        for (&earlier, _) in self.history.records.range(..message) {
            if self.are_ordered(earlier, message) && !self.is_finished(earlier) {
                let detail = format!("lease {id} begins before {earlier:?} is finished");
                return violated(Guarantee::KeyOrder, message, &detail);
            }
        }
        self.accepted.remove(&message);
        self.latest.insert((message, lease.tenure), id);
        self.leases.insert(id, lease);
        Ok(())
    }

    fn on_sent(&mut self, index: usize) -> Result<(), Violation> {
        let (at_ms, event) = self.history.events[index];
        let Event::Sent {
            lease: id,
            action,
            tenure,
            is_forged,
            outcome,
        } = event
        else {
            unreachable!("{event:?} is no settlement");
        };
        let lease = self.leases.get_mut(&id).unwrap();
        let message = lease.message;
        let is_settled = outcome == Some(SettlementOutcome::Settled);
        let latest = self.latest.get(&(message, tenure));
        let is_replaced = latest.is_some_and(|latest| *latest != id);
        let is_invalid = outcome == Some(SettlementOutcome::Invalid);
        if (is_replaced && is_settled) || (outcome.is_some() && is_invalid != is_forged) {
            let detail = format!("event {index} has the outcome {outcome:?}");
            return violated(Guarantee::CurrentReceipt, message, &detail);
        }
        if is_forged || is_replaced {
            return Ok(());
        }
        if action == Action::Renew {
            if is_settled && tenure == lease.tenure && at_ms < lease.live_until_ms {
                lease.live_until_ms = at_ms + lease.lease_ms;
            }
        } else if is_settled || outcome.is_none() {
            lease.live_until_ms = at_ms;
            if action == Action::Accept {
                self.accepted.insert(message);
            }
        }
        Ok(())
    }

    fn on_responded(&mut self, index: usize, sent: usize) -> Result<(), Violation> {
        let Event::Sent {
            lease,
            action: action @ (Action::Accept | Action::Reject),
            outcome:
                Some(outcome @ (SettlementOutcome::Settled | SettlementOutcome::AlreadyFinished)),
            ..
        } = self.history.events[sent].1
        else {
            return Ok(());
        };
        let message = self.leases[&lease].message;
        let needs_letter = action == Action::Reject && outcome == SettlementOutcome::Settled;
        if needs_letter && !self.dead_letters.contains(&message) {
            let detail = format!("event {index} confirms a rejection without a dead letter");
            return violated(Guarantee::NoLoss, message, &detail);
        }
        self.confirmed.entry(message).or_insert(index);
        Ok(())
    }

    fn on_end(&self) -> Result<(), Violation> {
        let mut records = self.history.records.keys().copied();
        let unfinished = records.find(|message| !self.is_finished(*message));
        if !self.history.is_drained {
            return Err(Violation {
                guarantee: Guarantee::Liveness,
                detail: format!(
                    "the stored progress is not complete; first unfinished: {unfinished:?}"
                ),
            });
        }
        unfinished.map_or(Ok(()), |message| {
            let detail = "it is neither accepted nor a dead letter";
            violated(Guarantee::NoLoss, message, detail)
        })
    }

    fn is_finished(&self, message: Position) -> bool {
        self.accepted.contains(&message) || self.dead_letters.contains(&message)
    }

    fn are_ordered(&self, first: Position, second: Position) -> bool {
        let keys = &self.history.records;
        self.history.is_ordered_by_key && keys[&first].is_some() && keys[&first] == keys[&second]
    }
}

fn violated(guarantee: Guarantee, message: Position, detail: &str) -> Result<(), Violation> {
    Err(Violation {
        guarantee,
        detail: format!("message {message:?}: {detail}"),
    })
}
