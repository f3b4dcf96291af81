//! One lease, and the form in which it is saved.

use std::sync::Arc;
use std::time::Duration;

use flotilla_client::Timestamp;
use tokio::time::Instant;

use super::terms::Terms;
use crate::backlog::{Backlog, Message, Operation};
use crate::limits::QUEUE_LEASE_MS_MAX;
use crate::progress::{Event, Grant, HandedLease, LeaseState, MessagePlace};
use crate::throttle::later;

/// Longer names of workers are cut when they are saved, so that all leases fit into one record.
const SAVED_NAME_BYTES_MAX: usize = 64;

#[derive(Clone, Debug)]
pub(crate) struct Lease {
    pub(super) operation: Operation,
    pub(super) message: Message,
    pub(super) grant: Grant,
    pub(super) state: LeaseState,
    pub(super) nonce: u64,
    pub(super) worker: Arc<str>,
    pub(super) leased_at: Timestamp,
    pub(super) expires: Instant,
}

impl Lease {
    pub(super) fn place(&self) -> MessagePlace {
        self.operation.place()
    }

    pub(super) fn age(&self, now: Timestamp) -> Duration {
        let age_ms = now.as_millis().saturating_sub(self.leased_at.as_millis());
        Duration::from_millis(age_ms.try_into().unwrap_or_default())
    }

    pub(super) fn is_renewable(&self, now: Timestamp) -> bool {
        self.age(now) < Duration::from_millis(QUEUE_LEASE_MS_MAX)
    }

    /// Its end in the time of the cluster, if that is `now`.
    pub(super) fn expires_at(&self, now: Timestamp) -> Timestamp {
        later(now, self.expires.saturating_duration_since(Instant::now()))
    }

    /// Saves it for the next owner after a crash. Renewals need not be saved, because a takeover starts all leases again.
    pub(super) fn save(&self, backlog: &mut Backlog, terms: Terms) {
        if !terms.can_save {
            return;
        }
        let state = match self.state {
            LeaseState::Held => LeaseState::Unconfirmed,
            state => state,
        };
        let event = Event::Lease(self.place(), Some(self.handed(state, terms)));
        backlog.progress_mut().change(event);
    }

    pub(super) fn is_saved(&self, backlog: &Backlog) -> bool {
        let saved = backlog.ledger().leases.get(&self.place());
        saved.is_some_and(|saved| saved.nonce == self.nonce)
    }

    /// Removes it from the ledger without a change of its message.
    pub(super) fn discard(&self, backlog: &mut Backlog) {
        if self.is_saved(backlog) {
            backlog
                .progress_mut()
                .change(Event::Lease(self.place(), None));
        }
    }

    pub(super) fn handed(&self, state: LeaseState, terms: Terms) -> HandedLease {
        let name_end = self.worker.floor_char_boundary(SAVED_NAME_BYTES_MAX);
        HandedLease {
            nonce: self.nonce,
            worker: self.worker[..name_end].to_owned(),
            leased_ms: self.leased_at.as_millis(),
            expires_ms: self.expires_at(terms.clock).as_millis(),
            details: terms.can_save.then_some((state, self.grant)),
        }
    }
}
