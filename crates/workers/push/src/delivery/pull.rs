//! Connects the leases of a queue with the other parts. These methods do nothing in a subscription with an endpoint.

use std::time::Duration;

use flotilla_client::{ApiError, ErrorCode, Timestamp};
use flotilla_local::{QueueCall, QueueReply};
use flotilla_protocol::limits::QUEUE_LEASES_MAX;
use flotilla_protocol::v1::{self, SettlementOutcome};

use super::Delivery;
use crate::backlog::Operation;
use crate::leases::{EndedLease, LeaseEvent, Leases, Settled, Terms};
use crate::reading::READ_AHEAD_BYTES_MAX;
use crate::retries::{Cause, waiting};

/// After this time without a worker, a queue reads only a few messages ahead, and says that nobody receives.
pub(super) const IDLE_AFTER: Duration = Duration::from_secs(60);
/// Twice as many messages are read ahead while workers call. It is more while they wait, because Kafka's consumers wait
/// for single partitions.
const BUSY_WINDOW: usize = 2_048;
const WAITING_WINDOW: usize = 8_192;
/// Twice as many evicted messages are read again at a time, whatever their size.
const REFETCH_WINDOW: usize = 32;

impl Delivery {
    /// How many messages the workers are likely to take soon.
    pub(super) fn demand_window(leases: &Leases) -> usize {
        if leases.has_receivers() {
            WAITING_WINDOW
        } else if leases.idle_for() < IDLE_AFTER {
            BUSY_WINDOW
        } else {
            0
        }
    }

    /// Whether no further due message can be offered.
    pub(super) fn has_enough_offers(&self, leases: &Leases) -> bool {
        // Retries need room beside the messages that were read ahead.
        let bytes_max = READ_AHEAD_BYTES_MAX + READ_AHEAD_BYTES_MAX / 2 + leases.bytes();
        let is_cache_full =
            self.backlog.cached_bytes() >= bytes_max && self.backlog.offers().count() > 0;
        self.is_paused()
            || leases.is_adopting()
            || is_cache_full
            || self.reading.has_enough_refetches(REFETCH_WINDOW)
            || self.filtering.is_full()
            || self.has_too_many_letters()
            || self.batches.is_full()
            || self.backlog.progress().unsaved_count() >= QUEUE_LEASES_MAX as u64
    }

    pub(super) fn expire_leases(&mut self) {
        while let Some(leases) = &mut self.leases {
            let terms = leases.terms(&self.settings, &self.context);
            let Some((ended, lease)) = leases.take_expired(&self.backlog, terms) else {
                return;
            };
            self.report.note_expired_lease();
            self.on_lease_ended(&ended, terms.clock);
            if let Some(leases) = &mut self.leases {
                leases.keep_expired(lease, &mut self.backlog, terms);
            }
        }
    }

    pub(super) fn hand_over_leases(&mut self) {
        if let Some(leases) = self.leases.take() {
            let terms = leases.terms(&self.settings, &self.context);
            leases.hand_over(&mut self.backlog, terms);
        }
    }

    /// Responds to the calls that can have a response now.
    pub(super) fn serve_workers(&mut self) {
        let is_paused = self.is_paused();
        let Some(leases) = &mut self.leases else {
            return;
        };
        let terms = leases.terms(&self.settings, &self.context);
        self.confirmations.send_saved(&self.backlog);
        let saved = self.backlog.progress().saved();
        self.backlog.offers_mut().on_saved(saved);
        leases.flush(&self.reading, &mut self.backlog, terms);
        if !is_paused {
            leases.hand_out(&self.reading, &mut self.backlog, terms);
        }
        leases.notify_watchers(&self.backlog, is_paused, terms);
        let report = &self.report;
        let held = self.batches.failure();
        leases.end_waits(terms, |leases| {
            match report.problem().or_else(|| report.failure()).or(held) {
                Some(problem) => problem.to_owned(),
                None if is_paused => "the queue is paused".to_owned(),
                None if !leases.is_sole_owner() => "the node that delivers cannot reach its coordinator: run `flotilla doctor` if it stays so".to_owned(),
                None => full_detail(leases).unwrap_or_default(),
            }
        });
    }

    pub(super) fn on_lease_event(&mut self, event: LeaseEvent) {
        let Some(leases) = &mut self.leases else {
            return;
        };
        let terms = leases.terms(&self.settings, &self.context);
        let backlog = &mut self.backlog;
        let call = match event {
            LeaseEvent::Call(call) => call,
            LeaseEvent::Inherited(records) => {
                return leases.adopt(records, &self.reading, backlog, terms);
            }
        };
        // A reply fails if the caller has gone.
        match call {
            QueueCall::Receive(demand, reply) => leases.add_receiver(demand, reply),
            QueueCall::Watch(request, reply) => leases.add_watcher(request, reply),
            QueueCall::Settle(settlements, reply) => self.settle(&settlements, reply, terms),
            QueueCall::Cancel(call_id, reply) => {
                leases.cancel(call_id, &self.reading, backlog);
                let _ = reply.send(Ok(()));
            }
            QueueCall::Describe(reply) => {
                let _ = reply.send(Ok(leases.describe(backlog, terms.clock)));
            }
            QueueCall::ListRetries(request, reply) => {
                let _ = reply.send(Ok(waiting::list(&request, backlog.ledger(), terms.clock)));
            }
            QueueCall::StartRetries(request, reply) => {
                let started = waiting::start(&request, terms.clock, backlog, &self.reading) as u64;
                let response = v1::StartRetriesResponse { started };
                self.confirmations.add(response, reply, Vec::new(), backlog);
            }
        }
    }

    fn settle(
        &mut self,
        settlements: &[v1::Settlement],
        reply: QueueReply<v1::SettleResponse>,
        terms: Terms,
    ) {
        let mut response = v1::SettleResponse {
            lease_ms: terms.lease_ms(),
            ..v1::SettleResponse::default()
        };
        let mut letters = Vec::new();
        for settlement in settlements {
            let Some(leases) = &mut self.leases else {
                return;
            };
            let outcome = match leases.settle(settlement, &mut self.backlog, terms) {
                Settled::Ended(ended) => {
                    letters.extend(self.on_lease_ended(&ended, terms.clock));
                    SettlementOutcome::Settled
                }
                Settled::AfterLetter(letter) => {
                    letters.push(letter);
                    SettlementOutcome::AlreadyFinished
                }
                Settled::With(outcome) => outcome,
                Settled::Unread => continue,
            };
            response.push_outcomes(outcome);
        }
        if response.outcomes.len() < settlements.len() {
            let message = "the queue has moved, and cannot read some of these messages yet: their leases stay valid, so repeat the call";
            // Fails if the worker has gone.
            let _ = reply.send(Err(ApiError::new(ErrorCode::ResultUnknown, message)));
            return;
        }
        self.confirmations
            .add(response, reply, letters, &self.backlog);
    }

    /// Returns the operation that writes the dead letter, if there is one.
    fn on_lease_ended(&mut self, ended: &EndedLease, clock: Timestamp) -> Option<Operation> {
        if !matches!(ended.cause, Cause::Deferral) {
            self.report.note_attempt(&ended.attempted);
        }
        let open = self
            .end_attempt(&ended.attempted)
            .map(|open| ended.note_in(open));
        self.take_next_step(&ended.attempted, open, ended.cause, clock)
    }
}

/// Why no message is leased, if a limit is the reason.
pub(super) fn full_detail(leases: &Leases) -> Option<String> {
    if !leases.is_full() {
        return None;
    }
    let count = leases.count();
    let limit = if (leases.count_max()..QUEUE_LEASES_MAX).contains(&count) {
        format!(", and max_in_flight is {}", leases.count_max())
    } else {
        format!(" of {} MiB, which is the limit", leases.bytes() >> 20)
    };
    Some(format!(
        "workers hold {count} messages{limit}: further ones wait until these are settled"
    ))
}
