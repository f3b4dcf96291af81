//! The messages that a worker holds. Each takes a slot until its settlement is confirmed.

use std::collections::HashMap;

use flotilla_protocol::limits::QUEUE_RECEIVE_MESSAGES_MAX;
use flotilla_protocol::v1::settlement::Action;
use tokio_util::sync::CancellationToken;

use crate::{LeasedMessage, Settlement, SettlementOutcome};

/// Limits the size of a call.
const BATCH_MAX: usize = QUEUE_RECEIVE_MESSAGES_MAX as usize;
/// With more open receives, acceptances are collected for a call of their own.
const RECEIVES_MAX: usize = 8;

pub(super) struct Slots {
    capacity: usize,
    open_receives: usize,
    /// Free slots that these receives may fill.
    reserved: usize,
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

/// An open receive.
pub(super) struct Demand {
    /// The queue stores these first, which frees their slots.
    pub(super) acceptances: Vec<Settlement>,
    reserved: usize,
}

impl Demand {
    pub(super) fn count(&self) -> u32 {
        (self.acceptances.len() + self.reserved) as u32
    }
}

impl Slots {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            open_receives: 0,
            reserved: 0,
            leases: HashMap::new(),
            unstarted: Vec::new(),
            unsent: Vec::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.leases.is_empty() && self.open_receives == 0
    }

    /// The next receive. One with acceptances does not wait for the others, so that a slot is idle for only one call.
    pub(super) fn take_demand(&mut self) -> Option<Demand> {
        if self.open_receives == RECEIVES_MAX || self.holds_alone() {
            return None;
        }
        let acceptances = self.take_unsent(Action::Accept);
        let free = self
            .capacity
            .saturating_sub(self.leases.len() + self.reserved);
        if acceptances.is_empty() && (free == 0 || self.reserved > 0) {
            return None;
        }
        let reserved = free.min(BATCH_MAX - acceptances.len());
        self.reserved += reserved;
        self.open_receives += 1;
        Some(Demand {
            acceptances,
            reserved,
        })
    }

    /// The receive has returned. Returns its acceptances.
    pub(super) fn end_demand(&mut self, demand: Demand) -> Vec<Settlement> {
        self.reserved -= demand.reserved;
        self.open_receives -= 1;
        demand.acceptances
    }

    pub(super) fn add(&mut self, message: LeasedMessage) {
        // Two such messages would wait for each other.
        let is_second_alone = message.is_alone && self.holds_alone();
        let lease = Lease {
            id: message.id.clone(),
            is_alone: message.is_alone,
            is_finished: false,
            lost: CancellationToken::new(),
        };
        self.leases.insert(message.receipt.clone(), lease);
        if is_second_alone {
            self.finish(message.defer());
        } else {
            self.unstarted.push(message);
        }
    }

    /// The messages that can start now, each with the signal of a lost lease.
    pub(super) fn take_startable(&mut self) -> Vec<(LeasedMessage, CancellationToken)> {
        let leases = &self.leases;
        let is_only_one = leases.len() == 1 && self.open_receives == 0;
        let startable = self
            .unstarted
            .extract_if(.., |message| !message.is_alone || is_only_one);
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

    fn holds_alone(&self) -> bool {
        self.leases.values().any(|lease| lease.is_alone)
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
        fn leases_fit_the_slots_and_a_suspect_runs_alone(steps in prop::collection::vec((0..4_u8, any::<bool>()), 0..60)) {
            let mut slots = Slots::new(3);
            let mut running: Vec<LeasedMessage> = Vec::new();
            let mut demands: Vec<Demand> = Vec::new();
            let mut received = 0;
            let mut settled = 0;
            for (step, choice) in steps {
                if step == 3 {
                    demands.extend(slots.take_demand());
                } else if step == 0 && let Some(demand) = demands.pop() {
                    let free = demand.count();
                    let settlements = slots.end_demand(demand);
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
