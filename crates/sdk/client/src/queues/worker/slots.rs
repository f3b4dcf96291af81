//! The messages that a worker holds. Each takes a slot until its settlement is confirmed.

use std::collections::HashMap;

use flotilla_protocol::limits::QUEUE_RECEIVE_MESSAGES_MAX;
use flotilla_protocol::v1::settlement::Action;
use tokio_util::sync::CancellationToken;

use crate::{LeasedMessage, Settlement, SettlementOutcome};

/// Limits the size of a call.
const BATCH_MAX: usize = QUEUE_RECEIVE_MESSAGES_MAX as usize;

pub(super) struct Slots {
    capacity: usize,
    /// By receipt.
    leases: HashMap<String, Lease>,
    unstarted: Vec<LeasedMessage>,
    /// Settlements that are in no call.
    unsent: Vec<Settlement>,
}

struct Lease {
    id: String,
    is_alone: bool,
    is_finished: bool,
    lost: CancellationToken,
}

impl Slots {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            leases: HashMap::new(),
            unstarted: Vec::new(),
            unsent: Vec::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.leases.is_empty()
    }

    /// How many messages to ask for, and the acceptances to send along. The queue stores these first, which frees their slots.
    pub(super) fn take_demand(&mut self) -> Option<(u32, Vec<Settlement>)> {
        let is_full = self.leases.len() >= self.capacity
            && self
                .unsent
                .iter()
                .all(|settlement| settlement.action() != Action::Accept);
        if is_full || self.leases.values().any(|lease| lease.is_alone) {
            return None;
        }
        let settlements = self.take_unsent(Action::Accept);
        let free = (self.capacity + settlements.len()).saturating_sub(self.leases.len());
        Some((free.min(BATCH_MAX) as u32, settlements))
    }

    pub(super) fn add(&mut self, message: LeasedMessage) {
        let lease = Lease {
            id: message.id.clone(),
            is_alone: message.is_alone,
            is_finished: false,
            lost: CancellationToken::new(),
        };
        self.leases.insert(message.receipt.clone(), lease);
        self.unstarted.push(message);
    }

    /// The messages that can start now, each with the signal of a lost lease.
    pub(super) fn take_startable(&mut self) -> Vec<(LeasedMessage, CancellationToken)> {
        let leases = &self.leases;
        let startable = self
            .unstarted
            .extract_if(.., |message| !message.is_alone || leases.len() == 1);
        startable
            .map(|message| {
                let lost = leases[&message.receipt].lost.clone();
                (message, lost)
            })
            .collect()
    }

    pub(super) fn defer_unstarted(&mut self) {
        for message in std::mem::take(&mut self.unstarted) {
            self.finish(message.defer());
        }
    }

    pub(super) fn finish(&mut self, settlement: Settlement) {
        if let Some(lease) = self.leases.get_mut(settlement.receipt()) {
            lease.is_finished = true;
        }
        self.unsent.push(settlement);
    }

    /// The settlements of one action that has no open call. Actions do not share a call: one with a rejection waits for the
    /// dead-letter topic, and nodes of earlier releases refuse one with a deferral.
    pub(super) fn take_settlements(
        &mut self,
        open: &[Action],
    ) -> Option<(Action, Vec<Settlement>)> {
        let action = self
            .unsent
            .iter()
            .map(Settlement::action)
            .find(|action| !open.contains(action))?;
        Some((action, self.take_unsent(action)))
    }

    /// The call with these settlements has failed.
    pub(super) fn send_again(&mut self, settlements: impl IntoIterator<Item = Settlement>) {
        self.unsent.extend(settlements);
    }

    /// Frees the slots, also those without an outcome.
    pub(super) fn on_settled(
        &mut self,
        settlements: &[Settlement],
        outcomes: &[SettlementOutcome],
    ) {
        for (index, settlement) in settlements.iter().enumerate() {
            if let Some(lease) = self.leases.remove(settlement.receipt())
                && let Some(reason) = outcomes
                    .get(index)
                    .and_then(|outcome| outcome.explanation())
            {
                tracing::warn!(job = lease.id, reason, "the result of the job was refused");
            }
        }
    }

    pub(super) fn renewals(&self) -> Vec<Settlement> {
        let held = self
            .leases
            .iter()
            .filter(|(_, lease)| !lease.lost.is_cancelled());
        held.map(|(receipt, _)| Settlement::renew(receipt))
            .collect()
    }

    pub(super) fn on_renewed(&mut self, renewals: &[Settlement], outcomes: &[SettlementOutcome]) {
        for (renewal, outcome) in renewals.iter().zip(outcomes) {
            let receipt = renewal.receipt();
            let Some((lease, reason)) = self.leases.get(receipt).zip(outcome.explanation()) else {
                continue;
            };
            lease.lost.cancel();
            // A settlement can overtake the renewal.
            if !lease.is_finished {
                tracing::warn!(
                    job = lease.id,
                    reason,
                    "the lease is lost: another worker may run the job"
                );
            }
            if let Some(index) = self
                .unstarted
                .iter()
                .position(|message| message.receipt == receipt)
            {
                self.unstarted.remove(index);
                self.leases.remove(receipt);
            }
        }
    }

    fn take_unsent(&mut self, action: Action) -> Vec<Settlement> {
        let wanted = self
            .unsent
            .extract_if(.., |settlement| settlement.action() == action);
        wanted.take(BATCH_MAX).collect()
    }
}

#[cfg(test)]
mod tests {
    use flotilla_protocol::v1;
    use proptest::prelude::*;

    use super::*;

    fn message(number: usize, alone: bool) -> LeasedMessage {
        LeasedMessage::read(v1::LeasedMessage {
            receipt: number.to_string(),
            topic: "jobs".to_owned(),
            alone,
            ..v1::LeasedMessage::default()
        })
        .unwrap()
    }

    #[test]
    fn a_lost_lease_cancels_a_running_job_and_drops_a_waiting_one() {
        let mut slots = Slots::new(2);
        slots.add(message(0, false));
        slots.add(message(1, true));
        let (running, lost) = slots.take_startable().remove(0);
        slots.on_renewed(&slots.renewals(), &[SettlementOutcome::Stale; 2]);
        assert!(lost.is_cancelled() && slots.renewals().is_empty());
        slots.on_settled(&[running.accept()], &[]);
        assert!(slots.is_empty() && slots.take_startable().is_empty());
    }

    proptest! {
        #[test]
        fn leases_fit_the_slots_and_a_suspect_runs_alone(steps in prop::collection::vec((0..3_u8, any::<bool>()), 0..60)) {
            let mut slots = Slots::new(3);
            let mut running: Vec<LeasedMessage> = Vec::new();
            let mut received = 0;
            let mut settled = 0;
            for (step, choice) in steps {
                if step == 0 && let Some((free, settlements)) = slots.take_demand() {
                    prop_assert!(free > 0);
                    slots.on_settled(&settlements, &[]);
                    settled += settlements.len();
                    let count = if choice { 1 } else { free };
                    for _ in 0..count {
                        slots.add(message(received, choice));
                        received += 1;
                    }
                } else if step == 1 && let Some(job) = running.pop() {
                    slots.finish(if choice { job.accept() } else { job.defer() });
                } else if let Some((_, settlements)) = slots.take_settlements(&[]) {
                    if choice {
                        slots.on_settled(&settlements, &[]);
                        settled += settlements.len();
                    } else {
                        slots.send_again(settlements);
                    }
                }
                running.extend(slots.take_startable().into_iter().map(|(job, _)| job));
                let limit = if running.iter().any(|job| job.is_alone) { 1 } else { 3 };
                prop_assert!(received - settled <= limit);
                prop_assert_eq!(slots.renewals().len(), received - settled);
            }
        }
    }
}
