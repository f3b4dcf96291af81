//! All known data about one subscription.

use std::collections::{BTreeMap, BTreeSet};

use super::LeaseView;
use crate::history::{
    Action, Delivery, DeliveryResult, FencingToken, FinalDeliveries, Nanos, Offset, Operation,
    TopicPartition,
};

#[derive(Default)]
pub(crate) struct SubscriptionView<'a> {
    /// All requests to the endpoint or leases to workers, with their operations.
    pub(crate) requests: Vec<(usize, &'a Delivery)>,
    /// The operations in which the endpoint accepted each message, or one in which a worker may have.
    pub(crate) accepted: BTreeMap<(&'a TopicPartition, Offset), Vec<usize>>,
    /// The tokens of the nodes that delivered messages.
    pub(crate) owners: BTreeSet<FencingToken>,
    /// The same tokens, by the times at which they were seen.
    pub(crate) owner_at: BTreeMap<Nanos, FencingToken>,
    /// Only in a queue. Sorted by the time at which they were received.
    pub(crate) leases: Vec<LeaseView<'a>>,
    /// The state after all faults have ended, if it could be read.
    pub(crate) result: Option<(usize, &'a FinalDeliveries, &'a DeliveryResult)>,
}

impl<'a> SubscriptionView<'a> {
    /// The leases of each message, in the order in which they were received.
    pub(crate) fn runs_by_job(&self) -> Vec<Vec<&LeaseView<'a>>> {
        let mut jobs: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for lease in &self.leases {
            let message = &lease.lease.message;
            let place = (&message.partition, message.offset);
            jobs.entry(place).or_default().push(lease);
        }
        jobs.into_values().collect()
    }

    /// Whether the same owner was seen before `start` and after `end`.
    pub(crate) fn has_one_owner(&self, start: Nanos, end: Nanos) -> bool {
        let before = self.owner_at.range(..start).next_back();
        // An owner is recorded some time after it was read, so only the second one was certainly read after `end`.
        let after = self.owner_at.range(end..).nth(1);
        matches!((before, after), (Some((_, before)), Some((_, after))) if before == after)
    }

    /// Number of accepted deliveries of messages that the endpoint had already accepted.
    pub(crate) fn repeated(&self) -> usize {
        self.accepted.values().map(|times| times.len() - 1).sum()
    }
}

pub(super) fn gather(operations: &[Operation]) -> BTreeMap<&str, SubscriptionView<'_>> {
    let mut found: BTreeMap<&str, SubscriptionView<'_>> = BTreeMap::new();
    for (index, operation) in operations.iter().enumerate() {
        match &operation.action {
            Action::Delivery(call) => {
                let request = &call.request;
                let view = found.entry(&request.subscription).or_default();
                view.requests.push((index, request));
                if call.outcome.ok().is_some() {
                    let place = (&request.partition, request.offset);
                    view.accepted.entry(place).or_default().push(index);
                }
            }
            Action::DeliveryOwner(owner) => {
                let view = found.entry(&owner.subscription).or_default();
                view.owners.insert(owner.token);
                view.owner_at.insert(operation.invoked_at, owner.token);
            }
            Action::FinalDeliveries(call) => {
                let view = found.entry(&call.request.subscription).or_default();
                let response = call.outcome.ok().map(|(_, response)| response);
                view.result = response.map(|response| (index, &call.request, response));
            }
            _ => {}
        }
    }
    found
}
