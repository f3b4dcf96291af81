//! The leases of a queue, each with the time for which it was certainly valid.
//!
//! A lease was granted before its message was received. It was valid at some moment after each of these times:
//!
//! 1. The invocation of the receive.
//! 2. The invocation of a settlement that took effect.
//! 3. Its earliest possible expiry, or the first attempt to end it if that is earlier. This counts only if the queue was
//!    seen with the same owner before and afterwards, and not for Kafka's clients, whose leases end with a connection.

use std::collections::{BTreeMap, HashMap};

use super::{SubscriptionView, View};
use crate::history::{
    Action, Call, ClientKind, Lease, Nanos, Operation, Settle, SettleAction, SettleOutcome,
};

pub(crate) struct LeaseView<'a> {
    pub(crate) lease: &'a Lease,
    pub(crate) operation: usize,
    pub(crate) asked_at: Nanos,
    pub(crate) received_at: Nanos,
    /// The lease did not end before this time.
    pub(crate) valid_until: Nanos,
    /// When an acceptance or a rejection with its receipt was confirmed, and in which operation.
    pub(crate) confirmed: Option<(Nanos, usize)>,
    /// `None` if the worker has abandoned the message.
    pub(crate) ending: Option<Ending>,
}

/// The first attempt of a worker to end a lease.
#[derive(Clone, Copy)]
pub(crate) struct Ending {
    pub(crate) action: SettleAction,
    pub(crate) operation: usize,
    /// Whether this call and all renewals before it were sent well within the lease, as the worker sees it.
    pub(crate) is_in_time: bool,
    pub(crate) response: Option<(Nanos, SettleOutcome)>,
}

/// The index of the operation, its invocation and its call.
type Settlement<'a> = (usize, Nanos, &'a Call<Settle, SettleOutcome>);

impl LeaseView<'_> {
    /// Whether the record may have been deleted. The queue then gives up the message at an unknown time.
    pub(crate) fn is_deleted(&self, view: &View<'_>) -> bool {
        let message = &self.lease.message;
        let partition = view.partition(&message.partition);
        partition.is_some_and(|partition| message.offset < partition.deleted_below)
    }
}

/// Adds the leases, and counts them as deliveries.
pub(super) fn gather<'a>(
    operations: &'a [Operation],
    queues: &mut BTreeMap<&'a str, SubscriptionView<'a>>,
) {
    let mut settlements: HashMap<&str, Vec<Settlement<'_>>> = HashMap::new();
    for (index, operation) in operations.iter().enumerate() {
        if let Action::Settle(call) = &operation.action {
            let of_lease = settlements.entry(&call.request.receipt).or_default();
            of_lease.push((index, operation.invoked_at, call));
        }
    }
    for (index, operation) in operations.iter().enumerate() {
        let Action::Receive(call) = &operation.action else {
            continue;
        };
        let Some((received_at, leases)) = call.outcome.ok() else {
            continue;
        };
        for lease in leases {
            let mut settlements = settlements
                .remove(lease.receipt.as_str())
                .unwrap_or_default();
            settlements.sort_by_key(|(_, invoked_at, _)| *invoked_at);
            let view = LeaseView {
                lease,
                operation: index,
                asked_at: operation.invoked_at,
                received_at,
                valid_until: operation.invoked_at,
                confirmed: None,
                ending: ending(lease, received_at, &settlements),
            };
            let queue = queues.entry(&lease.message.subscription).or_default();
            add(queue, view, operation.client, &settlements);
        }
    }
    for queue in queues.values_mut() {
        queue.leases.sort_by_key(|lease| lease.received_at);
    }
}

fn add<'a>(
    queue: &mut SubscriptionView<'a>,
    mut view: LeaseView<'a>,
    client: ClientKind,
    settlements: &[Settlement<'_>],
) {
    let message = &view.lease.message;
    let mut earliest_end = view.asked_at.saturating_add(view.lease.duration);
    for &(index, invoked_at, call) in settlements {
        let action = call.request.action;
        if action != SettleAction::Renew {
            earliest_end = earliest_end.min(invoked_at);
        }
        match call.outcome.ok() {
            Some((_, SettleOutcome::Refused)) => continue,
            Some((_, SettleOutcome::Settled)) => {
                view.valid_until = view.valid_until.max(invoked_at);
            }
            Some((_, SettleOutcome::AlreadyFinished)) | None => {}
        }
        if matches!(action, SettleAction::Accept | SettleAction::Reject) {
            let confirmed = call.outcome.ok().map(|(at, _)| (at, index));
            view.confirmed = view.confirmed.or(confirmed);
        }
        if action == SettleAction::Accept && !call.outcome.is_failed() {
            // Only one counts: a worker repeats an acceptance whose outcome is unknown.
            let place = (&message.partition, message.offset);
            queue.accepted.insert(place, vec![index]);
        }
    }
    if client != ClientKind::Kafka && queue.has_one_owner(view.asked_at, earliest_end) {
        view.valid_until = view.valid_until.max(earliest_end);
    }
    queue.requests.push((view.operation, message));
    queue.leases.push(view);
}

fn ending(lease: &Lease, received_at: Nanos, settlements: &[Settlement<'_>]) -> Option<Ending> {
    // The rest of a lease is for the way to the worker and back.
    let allowed = Nanos::new(lease.duration.get() / 4 * 3);
    let mut previous_at = received_at;
    let mut is_in_time = true;
    for &(operation, invoked_at, call) in settlements {
        is_in_time &= invoked_at <= previous_at.saturating_add(allowed);
        previous_at = invoked_at;
        if call.request.action != SettleAction::Renew {
            return Some(Ending {
                action: call.request.action,
                operation,
                is_in_time,
                response: call.outcome.ok().map(|(at, outcome)| (at, *outcome)),
            });
        }
    }
    None
}
