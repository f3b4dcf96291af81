//! The leases that workers hold, and what settlements and time do to them.
//!
//! ```text
//!   held ──┬── settled or taken back
//!    ▲     ├── expires ──► expired ──► leased again
//!    │     └── the last attempt expires ──► overdue ──► dead letter
//!    └──── a late acceptance or renewal of an expired or overdue lease
//! ```

use std::collections::VecDeque;
use std::time::Duration;

use flotilla_protocol::limits::QUEUE_LEASES_MAX;
use flotilla_protocol::v1::settlement::Action;
use flotilla_protocol::v1::{self, SettlementOutcome};
use tokio::time::Instant;

use super::blame;
use super::endings::{EndedLease, Ending};
use super::lease::Lease;
use super::meters::Meters;
use super::receipt::Receipt;
use super::table::LeaseTable;
use super::terms::Terms;
use crate::backlog::{Backlog, Operation};
use crate::limits::QUEUE_EXPIRED_BYTES_MAX;
use crate::progress::{Event, LeaseState, MessagePlace, OpenMessage};
use crate::retries::Cause;

/// The dead letter after an expired lease waits for the time of another lease, within these limits.
const GRACE_MIN: Duration = Duration::from_secs(5);
const GRACE_MAX: Duration = Duration::from_secs(60);
/// Leases of this age are saved, at this interval. Faster jobs cost no write.
const SAVE_AFTER: Duration = Duration::from_millis(100);
/// Expiries are checked at least once a second. After such a gap, the node was frozen or cut off, so leases are extended.
const FREEZE_MIN: Duration = Duration::from_secs(2);
const GIVEN_UP_MAX: usize = 1_024;

pub(super) struct Holdings {
    held: LeaseTable,
    expired: LeaseTable,
    /// The random numbers of the latest leases whose expiry has made a dead letter.
    given_up: VecDeque<u64>,
    /// Set while a lease may be unsaved.
    saves_at: Option<Instant>,
    checked_at: Instant,
}

/// What a settlement has done.
pub(crate) enum Settled {
    /// It has ended this attempt.
    Ended(EndedLease),
    /// It has changed nothing, because the message is finished as soon as this operation has written its dead letter.
    AfterLetter(Operation),
    /// It has ended no attempt.
    With(SettlementOutcome),
    /// Nothing yet: the lease is from the previous owner, and its message is still being read.
    Unread,
}

impl Holdings {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            held: LeaseTable::default(),
            expired: LeaseTable::default(),
            given_up: VecDeque::new(),
            saves_at: None,
            checked_at: now,
        }
    }

    pub(super) fn held(&self) -> &LeaseTable {
        &self.held
    }

    pub(super) fn knows(&self, receipt: Receipt) -> bool {
        self.held.get(receipt).is_some() || self.expired.get(receipt).is_some()
    }

    pub(super) fn wakes_at(&self) -> Option<Instant> {
        self.held
            .next_expiry()
            .into_iter()
            .chain(self.saves_at)
            .min()
    }

    /// Adds a lease. An expired one of its message counts again if this one is taken back.
    pub(super) fn insert(&mut self, lease: Lease, backlog: &mut Backlog, terms: Terms) {
        if let Some(earlier) = self.expired.remove(lease.place()) {
            earlier.discard(backlog);
            self.expired.insert(earlier);
        }
        if lease.state == LeaseState::Expired {
            self.expired.insert(lease);
        } else {
            self.held.insert(lease);
        }
        if terms.can_save {
            self.saves_at.get_or_insert(terms.now + SAVE_AFTER);
        }
        while (self.held.count() + self.expired.count() > QUEUE_LEASES_MAX
            || self.expired.bytes() > QUEUE_EXPIRED_BYTES_MAX)
            && let Some(oldest) = self.expired.take_first()
        {
            oldest.discard(backlog);
        }
    }

    /// Starts a lease again. Returns false if it has ended.
    pub(super) fn restart(&mut self, receipt: Receipt, backlog: &Backlog, terms: Terms) -> bool {
        let Some(mut lease) = self.take_current(receipt, backlog) else {
            return false;
        };
        lease.expires = terms.expiry();
        self.held.insert(lease);
        true
    }

    pub(super) fn save_slow(&mut self, backlog: &mut Backlog, terms: Terms) {
        if self.saves_at.take_if(|at| *at <= terms.now).is_none() {
            return;
        }
        for lease in self.held.iter() {
            if lease.age(terms.clock) < SAVE_AFTER {
                self.saves_at = Some(terms.now + SAVE_AFTER);
            } else if backlog.is_current(lease.operation) && !lease.is_saved(backlog) {
                lease.save(backlog, terms);
            }
        }
    }

    pub(super) fn settle(
        &mut self,
        receipt: Receipt,
        settlement: &v1::Settlement,
        backlog: &mut Backlog,
        terms: Terms,
        meters: &Meters,
    ) -> Settled {
        let action = settlement.action();
        let reason = settlement.reason.as_str();
        let delay = settlement
            .delay_ms
            .map(|ms| Duration::from_millis(ms.into()));
        let current = self.take_current(receipt, backlog);
        let Some(lease) = current.or_else(|| self.revive(receipt, action, backlog, terms)) else {
            return self.without_lease(action, receipt, backlog, meters);
        };
        self.expired.remove(receipt.place);
        let (ending, counter) = match action {
            Action::Accept => (Ending::Accepted, &meters.accepted),
            Action::Reject => (Ending::Rejected { reason }, &meters.rejected),
            Action::Release if settlement.abandoned => {
                let cause = self.cause_of_loss(&lease, backlog, terms);
                (Ending::Abandoned { cause, reason }, &meters.released)
            }
            Action::Release => (Ending::Released { delay, reason }, &meters.released),
            Action::Defer => (Ending::Deferred { delay }, &meters.deferred),
            Action::Renew | Action::Unspecified => {
                return Settled::With(self.renew(lease, backlog, terms));
            }
        };
        counter.increment(1);
        Settled::Ended(ending.of(lease, terms))
    }

    /// The next lease that has expired. Pass it to [`keep_expired`](Self::keep_expired) after its attempt has ended.
    pub(super) fn take_expired(
        &mut self,
        backlog: &Backlog,
        terms: Terms,
    ) -> Option<(EndedLease, Lease)> {
        let gap = terms.now - std::mem::replace(&mut self.checked_at, terms.now);
        if gap >= FREEZE_MIN {
            self.held.extend_all(gap);
        }
        while self.held.next_expiry()? <= terms.now {
            let mut lease = self.held.take_first()?;
            if !backlog.is_current(lease.operation) {
                continue;
            }
            let cause = match lease.state {
                LeaseState::Unconfirmed => Cause::Deferral,
                _ => self.cause_of_loss(&lease, backlog, terms),
            };
            let open = backlog.ledger().open(lease.place()).unwrap_or_default();
            let is_final =
                matches!(cause, Cause::Worker) && blame::is_last(open, terms.attempts_max);
            if !is_final || lease.state == LeaseState::Overdue {
                return Some((Ending::Expired { cause }.of(lease.clone(), terms), lease));
            }
            lease.state = LeaseState::Overdue;
            lease.expires = terms.now + terms.lease.clamp(GRACE_MIN, GRACE_MAX);
            self.held.insert(lease);
        }
        None
    }

    /// Remembers a lease for the late settlement of its worker.
    pub(super) fn keep_expired(&mut self, mut lease: Lease, backlog: &mut Backlog, terms: Terms) {
        if awaits_retry(lease.place(), backlog) {
            lease.state = LeaseState::Expired;
            lease.message.decoded = None;
            lease.save(backlog, terms);
            self.insert(lease, backlog, terms);
        } else {
            self.given_up.push_front(lease.nonce);
            self.given_up.truncate(GIVEN_UP_MAX);
        }
    }

    /// Ends the leases of a call whose response has reached no worker. Returns the messages, which must be queued again.
    pub(super) fn take_back(&mut self, call_id: u64, backlog: &mut Backlog) -> Vec<MessagePlace> {
        let mut places = Vec::new();
        for lease in self
            .held
            .take_all(|lease| lease.grant.call_id == Some(call_id))
        {
            if backlog.end(lease.operation) {
                lease.discard(backlog);
                places.push(lease.place());
            }
        }
        places
    }

    /// Forgets the leases that a rewind or retention has superseded.
    pub(super) fn tidy(&mut self, backlog: &Backlog) {
        self.held
            .take_all(|lease| !backlog.is_current(lease.operation));
        self.expired
            .take_all(|lease| !awaits_retry(lease.place(), backlog));
    }

    fn take_current(&mut self, receipt: Receipt, backlog: &Backlog) -> Option<Lease> {
        let lease = self.held.take(receipt)?;
        backlog.is_current(lease.operation).then_some(lease)
    }

    fn renew(
        &mut self,
        mut lease: Lease,
        backlog: &mut Backlog,
        terms: Terms,
    ) -> SettlementOutcome {
        if !lease.is_renewable(terms.clock) {
            self.held.insert(lease);
            return SettlementOutcome::NotRenewed;
        }
        lease.state = LeaseState::Held;
        lease.expires = terms.expiry();
        if !lease.is_saved(backlog) {
            lease.save(backlog, terms);
        }
        self.held.insert(lease);
        SettlementOutcome::Settled
    }

    /// Undoes the expiry of a lease whose worker turns out to be alive.
    fn revive(
        &mut self,
        receipt: Receipt,
        action: Action,
        backlog: &mut Backlog,
        terms: Terms,
    ) -> Option<Lease> {
        let place = receipt.place;
        let is_renewable = self.expired.get(receipt)?.is_renewable(terms.clock);
        // A redriven message can have become the first of its key.
        let is_overtaken = backlog.queue().is_blocked(place) && !backlog.queue().is_withheld(place);
        let may_renew = is_renewable && !is_overtaken;
        let counts = action == Action::Accept || (action == Action::Renew && may_renew);
        if !counts || self.held.contains(place) || !awaits_retry(place, backlog) {
            return None;
        }
        let mut lease = self.expired.take(receipt)?;
        let mut open = backlog.ledger().open(place)?;
        open.attempts = lease
            .grant
            .attempt
            .saturating_sub(open.excused)
            .saturating_sub(1);
        open.due_ms = 0;
        backlog.progress_mut().change(Event::Retry(place, open));
        backlog.restore_leased(place, lease.message.clone());
        lease.operation = backlog.begin_lease(place);
        Some(lease)
    }

    fn cause_of_loss(&mut self, lease: &Lease, backlog: &Backlog, terms: Terms) -> Cause {
        if lease.state == LeaseState::Overdue {
            return Cause::Worker;
        }
        let has_others = self.held.note_lost(lease, terms.clock);
        let open = backlog.ledger().open(lease.place()).unwrap_or_default();
        if blame::gets_extra_attempt(open, terms.attempts_max, lease.grant, has_others) {
            Cause::SharedWorker
        } else {
            Cause::Worker
        }
    }

    fn without_lease(
        &self,
        action: Action,
        receipt: Receipt,
        backlog: &Backlog,
        meters: &Meters,
    ) -> Settled {
        let finishes = action == Action::Reject
            || (action == Action::Accept && !self.given_up.contains(&receipt.nonce));
        if finishes && backlog.ledger().is_finished(receipt.place) {
            return Settled::With(SettlementOutcome::AlreadyFinished);
        }
        if finishes && let Some(letter) = backlog.pending_letter(receipt.place) {
            return Settled::AfterLetter(letter);
        }
        meters.refused.increment(1);
        Settled::With(SettlementOutcome::Stale)
    }
}

/// After a rewind or in another redrive, a message is open again, but not attempted.
fn awaits_retry(place: MessagePlace, backlog: &Backlog) -> bool {
    let open = backlog.ledger().open(place);
    open.is_some_and(OpenMessage::is_attempted) && backlog.pending_letter(place).is_none()
}
