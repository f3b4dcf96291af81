//! Leases by message, by worker, and by the time at which they expire.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::Timestamp;
use tokio::time::Instant;

use super::lease::Lease;
use super::receipt::Receipt;
use crate::progress::{LeaseState, MessagePlace};

#[derive(Debug, Default)]
pub(super) struct LeaseTable {
    leases: HashMap<MessagePlace, Lease>,
    expiries: BTreeSet<(Instant, MessagePlace)>,
    workers: HashMap<Arc<str>, WorkerLoad>,
    bytes: usize,
    overdue_count: usize,
}

#[derive(Debug, Default)]
struct WorkerLoad {
    /// Without overdue leases.
    held: usize,
    /// When a lease has last ended without a result.
    lost_at: Option<Timestamp>,
}

impl LeaseTable {
    pub(super) fn count(&self) -> usize {
        self.leases.len()
    }

    pub(super) fn overdue_count(&self) -> usize {
        self.overdue_count
    }

    pub(super) fn contains(&self, place: MessagePlace) -> bool {
        self.leases.contains_key(&place)
    }

    /// The memory of the leased messages.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Lease> {
        self.leases.values()
    }

    pub(super) fn get(&self, receipt: Receipt) -> Option<&Lease> {
        let lease = self.leases.get(&receipt.place)?;
        (lease.nonce == receipt.nonce).then_some(lease)
    }

    /// Replaces a lease of the same message, which a rewind has superseded.
    pub(super) fn insert(&mut self, lease: Lease) {
        let place = lease.place();
        self.remove(place);
        self.bytes += lease.message.size();
        self.overdue_count += usize::from(lease.state == LeaseState::Overdue);
        let load = self.workers.entry(Arc::clone(&lease.worker)).or_default();
        load.held += usize::from(lease.state != LeaseState::Overdue);
        self.expiries.insert((lease.expires, place));
        self.leases.insert(place, lease);
    }

    pub(super) fn remove(&mut self, place: MessagePlace) -> Option<Lease> {
        let lease = self.leases.remove(&place)?;
        self.expiries.remove(&(lease.expires, place));
        self.bytes -= lease.message.size();
        self.overdue_count -= usize::from(lease.state == LeaseState::Overdue);
        if let Some(load) = self.workers.get_mut(&lease.worker) {
            load.held -= usize::from(lease.state != LeaseState::Overdue);
        }
        Some(lease)
    }

    /// Removes the lease that the receipt names.
    pub(super) fn take(&mut self, receipt: Receipt) -> Option<Lease> {
        self.get(receipt)?;
        self.remove(receipt.place)
    }

    /// Removes the selected leases, and forgets the workers that hold none.
    pub(super) fn take_all(&mut self, is_selected: impl Fn(&Lease) -> bool) -> Vec<Lease> {
        let selected = self.iter().filter(|lease| is_selected(lease));
        let places: Vec<_> = selected.map(Lease::place).collect();
        let taken = places
            .into_iter()
            .filter_map(|place| self.remove(place))
            .collect();
        self.workers.retain(|_, load| load.held > 0);
        taken
    }

    /// Removes the lease that expires first.
    pub(super) fn take_first(&mut self) -> Option<Lease> {
        let &(_, place) = self.expiries.first()?;
        self.remove(place)
    }

    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.expiries.first().map(|(expires, _)| *expires)
    }

    pub(super) fn extend_all(&mut self, extension: Duration) {
        self.expiries.clear();
        for (place, lease) in &mut self.leases {
            lease.expires += extension;
            self.expiries.insert((lease.expires, *place));
        }
    }

    /// Records that a lease which was just removed has no result. Returns whether its worker holds other leases, or has
    /// lost one during this one.
    pub(super) fn note_lost(&mut self, lease: &Lease, now: Timestamp) -> bool {
        let load = self.workers.entry(Arc::clone(&lease.worker)).or_default();
        let lost_at = load.lost_at.replace(now);
        load.held > 0 || lost_at > Some(lease.leased_at)
    }
}
