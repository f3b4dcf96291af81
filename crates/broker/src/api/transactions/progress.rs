//! The part of unfinished transactions that is not replicated. It stays true when the leader changes, because numbers are
//! never used twice. Losing it only repeats work.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use flotilla_state::transaction::TransactionNumber;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

#[derive(Default)]
pub(super) struct Progress(Mutex<HashMap<TransactionNumber, Seen>>);

struct Seen {
    /// The transaction was opened before this time.
    since: Instant,
    /// Becomes true when all markers are stored. If it is closed before, the delivery has been given up.
    delivery: Option<watch::Receiver<bool>>,
}

impl Progress {
    /// For how long this node has known a transaction that it has just seen in the applied state.
    pub(super) fn see(&self, number: TransactionNumber) -> Duration {
        let mut seen = self.0.lock();
        seen.entry(number).or_insert_with(Seen::now).since.elapsed()
    }

    pub(super) fn is_marked(&self, number: TransactionNumber) -> bool {
        let seen = self.0.lock();
        let delivery = seen.get(&number).and_then(|seen| seen.delivery.as_ref());
        delivery.is_some_and(|delivery| *delivery.borrow())
    }

    /// The delivery of the markers. A caller that also gets the sender must make it.
    pub(super) fn delivery(
        &self,
        number: TransactionNumber,
    ) -> (watch::Receiver<bool>, Option<watch::Sender<bool>>) {
        let mut all = self.0.lock();
        let seen = all.entry(number).or_insert_with(Seen::now);
        if let Some(delivery) = &seen.delivery
            && (delivery.has_changed().is_ok() || *delivery.borrow())
        {
            return (delivery.clone(), None);
        }
        let (sender, receiver) = watch::channel(false);
        seen.delivery = Some(receiver.clone());
        (receiver, Some(sender))
    }

    /// Keeps the transactions that were `unfinished` in a search that began at `searched_at`, and those seen later.
    pub(super) fn retain(&self, unfinished: &HashSet<TransactionNumber>, searched_at: Instant) {
        let mut all = self.0.lock();
        all.retain(|number, seen| seen.since >= searched_at || unfinished.contains(number));
    }
}

impl Seen {
    fn now() -> Self {
        Self {
            since: Instant::now(),
            delivery: None,
        }
    }
}
