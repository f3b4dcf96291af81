//! Chooses the messages of one response.

use std::sync::Arc;

use flotilla_local::Demand;

use super::lease::Lease;
use super::terms::Terms;
use super::{blame, messages};
use crate::backlog::{Backlog, payload_bytes};
use crate::pace::Pace;
use crate::progress::{Grant, LeaseState};

/// How much more the queue can lease.
#[derive(Clone, Copy)]
pub(super) struct Room {
    pub(super) messages: usize,
    pub(super) bytes: usize,
}

impl Room {
    pub(super) fn is_used_up(self) -> bool {
        self.messages == 0 || self.bytes == 0
    }
}

/// A response has as few partitions as possible, so that Kafka's consumers get few batches. If a message does not fit, the
/// response ends, and that message stays the first of its partition.
pub(super) fn lease(
    demand: &Demand,
    mut room: Room,
    pace: &mut Pace,
    backlog: &mut Backlog,
    terms: Terms,
) -> Vec<Lease> {
    let attempts_max = terms.attempts_max;
    let mut leases = Vec::new();
    let mut bytes = 0;
    'response: while let Some(partition) = backlog.offers().next_partition(&demand.partitions) {
        let count_before = leases.len();
        while let Some(place) = backlog.offers().first_of(partition) {
            let message = backlog.message(place).cloned();
            let message = message.expect("invariant: an offered message stays in memory");
            let open = backlog.ledger().open(place).unwrap_or_default();
            let batch_max = blame::batch_max(open, attempts_max, demand.messages_max);
            room.messages = room.messages.min(batch_max.saturating_sub(leases.len()));
            bytes += payload_bytes(messages::record_for(&message, demand));
            let fits =
                !room.is_used_up() && bytes <= demand.bytes_max && pace.next_start() <= terms.now;
            if !fits && !leases.is_empty() {
                break 'response;
            }
            if leases.len() == count_before {
                backlog.offers_mut().note_served(partition);
            }
            pace.on_start(terms.now, terms.max_per_second);
            room.messages = room.messages.saturating_sub(1);
            room.bytes = room.bytes.saturating_sub(message.size());
            leases.push(Lease {
                operation: backlog.begin_lease(place),
                message,
                grant: Grant {
                    attempt: open.sent_count() + 1,
                    call_id: Some(demand.call_id),
                    batch_size: 1,
                    is_named: demand.is_named,
                    is_alone: blame::runs_alone(open, attempts_max),
                },
                state: LeaseState::Held,
                nonce: rand::random(),
                worker: Arc::clone(&demand.worker),
                leased_at: terms.clock,
                expires: terms.expiry(),
            });
        }
    }
    let batch_size = leases.len().try_into().unwrap_or(u16::MAX);
    for lease in &mut leases {
        lease.grant.batch_size = batch_size;
    }
    leases
}
