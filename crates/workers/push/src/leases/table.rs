//! The current leases of a queue, by message and by the time at which they expire.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use flotilla_client::Timestamp;
use tokio::time::Instant;

use super::receipt::Receipt;
use crate::backlog::{Message, Operation};
use crate::progress::MessagePlace;

#[derive(Debug)]
pub(super) struct Lease {
    pub(super) operation: Operation,
    pub(super) message: Message,
    /// From 1.
    pub(super) attempt: u32,
    pub(super) nonce: u64,
    pub(super) worker: Arc<str>,
    pub(super) leased_at: Timestamp,
    pub(super) expires: Instant,
}

#[derive(Debug, Default)]
pub(super) struct LeaseTable {
    leases: HashMap<MessagePlace, Lease>,
    expiries: BTreeSet<(Instant, MessagePlace)>,
    bytes: usize,
}

impl LeaseTable {
    pub(super) fn count(&self) -> usize {
        self.leases.len()
    }

    /// The memory of the leased messages.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Lease> {
        self.leases.values()
    }

    /// Replaces a lease of the same message, which a rewind has superseded.
    pub(super) fn insert(&mut self, lease: Lease) {
        let place = lease.operation.place();
        self.remove(place);
        self.bytes += lease.message.size();
        self.expiries.insert((lease.expires, place));
        self.leases.insert(place, lease);
    }

    pub(super) fn remove(&mut self, place: MessagePlace) -> Option<Lease> {
        let lease = self.leases.remove(&place)?;
        self.expiries.remove(&(lease.expires, place));
        self.bytes -= lease.message.size();
        Some(lease)
    }

    /// Removes the lease that the receipt names.
    pub(super) fn take(&mut self, receipt: Receipt) -> Option<Lease> {
        if self.leases.get(&receipt.place)?.nonce != receipt.nonce {
            return None;
        }
        self.remove(receipt.place)
    }

    pub(super) fn take_expired(&mut self, now: Instant) -> Option<Lease> {
        let &(_, place) = self
            .expiries
            .first()
            .filter(|(expires, _)| *expires <= now)?;
        self.remove(place)
    }

    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.expiries.first().map(|(expires, _)| *expires)
    }
}
