//! Connects the leases of a queue with the other parts. These methods do nothing in a subscription with an endpoint.

use std::time::Duration;

use flotilla_client::Timestamp;
use flotilla_local::{QueueCall, QueueReply};
use flotilla_protocol::limits::QUEUE_LEASES_MAX;
use flotilla_protocol::v1::{self, SettlementOutcome};
use tokio::time::Instant;

use super::Delivery;
use crate::attempted::Attempted;
use crate::backlog::Operation;
use crate::leases::{LeaseEvent, Leases, Settled, Terms};
use crate::reading::READ_AHEAD_BYTES_MAX;
use crate::retries::Cause;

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
            || self.batches.is_full()
            || self.backlog.progress().unsaved_count() >= QUEUE_LEASES_MAX as u64
    }

    pub(super) fn expire_leases(&mut self) {
        while let Some(leases) = &mut self.leases {
            let terms = Terms {
                config: self.settings.config(),
                now: Instant::now(),
                clock: self.context.now(),
            };
            let Some(attempted) = leases.take_expired(terms) else {
                return;
            };
            self.on_lease_ended(&attempted, terms.clock);
        }
    }

    /// Responds to the calls that can have a response now.
    pub(super) fn serve_workers(&mut self) {
        let is_paused = self.is_paused();
        let Some(leases) = &mut self.leases else {
            return;
        };
        let terms = Terms {
            config: self.settings.config(),
            now: Instant::now(),
            clock: self.context.now(),
        };
        self.confirmations.send_saved(&self.backlog);
        let saved = self.backlog.progress().saved();
        self.backlog.offers_mut().on_saved(saved);
        if !is_paused {
            leases.hand_out(&mut self.backlog, terms);
        }
        let report = &self.report;
        let held = self.batches.failure();
        leases.end_waits(terms, |leases| {
            match report.problem().or_else(|| report.failure()).or(held) {
                Some(problem) => problem.to_owned(),
                None if is_paused => "the queue is paused".to_owned(),
                None => full_detail(leases).unwrap_or_default(),
            }
        });
    }

    pub(super) fn on_lease_event(&mut self, event: LeaseEvent) {
        let Some(leases) = &mut self.leases else {
            return;
        };
        let call = match event {
            LeaseEvent::Call(call) => call,
            LeaseEvent::Inherited(records) => {
                return leases.adopt(
                    records,
                    &self.reading,
                    &mut self.backlog,
                    self.context.now(),
                );
            }
        };
        match call {
            QueueCall::Receive(demand, reply) => leases.add_receiver(demand, reply),
            QueueCall::Settle(settlements, reply) => self.settle(&settlements, reply),
            QueueCall::Describe(reply) => {
                // Fails if the caller has gone.
                let _ = reply.send(Ok(leases.describe(&self.backlog, self.context.now())));
            }
        }
    }

    fn settle(&mut self, settlements: &[v1::Settlement], reply: QueueReply<v1::SettleResponse>) {
        let now = Instant::now();
        let clock = self.context.now();
        let mut response = v1::SettleResponse::default();
        let mut letters = Vec::new();
        for settlement in settlements {
            let Some(leases) = &mut self.leases else {
                return;
            };
            let config = self.settings.config();
            let terms = Terms { config, now, clock };
            response.lease_ms = terms.lease_ms();
            let outcome = match leases.settle(settlement, &self.backlog, terms) {
                Settled::Ended(attempted) => {
                    letters.extend(self.on_lease_ended(&attempted, clock));
                    SettlementOutcome::Settled
                }
                Settled::AfterLetter(letter) => {
                    letters.push(letter);
                    SettlementOutcome::AlreadyFinished
                }
                Settled::With(outcome) => outcome,
            };
            response.push_outcomes(outcome);
        }
        self.confirmations
            .add(response, reply, letters, &self.backlog);
    }

    /// Returns the operation that writes the dead letter, if there is one.
    fn on_lease_ended(&mut self, attempted: &Attempted, clock: Timestamp) -> Option<Operation> {
        self.report.note_attempt(attempted);
        let open = self.end_attempt(attempted);
        self.take_next_step(attempted, open, Cause::Worker, clock)
    }
}

/// Why no message is leased, if a limit is the reason.
pub(super) fn full_detail(leases: &Leases) -> Option<String> {
    leases.is_full().then(|| {
        format!(
            "workers hold {} messages of {} MiB, which is the limit: further ones wait until these are settled",
            leases.count(),
            leases.bytes() >> 20
        )
    })
}
