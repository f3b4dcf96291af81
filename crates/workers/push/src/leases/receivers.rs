//! The calls that wait for messages of a queue.

use std::collections::BTreeMap;

use flotilla_local::{Demand, QueueReply};
use flotilla_protocol::{ApiError, ErrorReason, v1};
use flotilla_types::ErrorCode;
use tokio::time::Instant;

use crate::limits::QUEUE_RECEIVERS_MAX;

pub(super) struct Receiver {
    pub(super) demand: Demand,
    pub(super) reply: QueueReply<v1::ReceiveResponse>,
}

/// Calls are served in the order of their deadlines. With equal waits, that is the order of their arrival.
#[derive(Default)]
pub(super) struct Receivers {
    waiting: BTreeMap<Turn, Receiver>,
    arrivals: u64,
}

/// The deadline of a call, and the number of its arrival.
pub(super) type Turn = (Instant, u64);

impl Receivers {
    pub(super) fn count(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn demands(&self) -> impl Iterator<Item = (Turn, &Demand)> {
        self.waiting
            .iter()
            .map(|(turn, receiver)| (*turn, &receiver.demand))
    }

    /// Refuses the call if too many wait.
    pub(super) fn add(&mut self, receiver: Receiver) {
        if self.waiting.len() >= QUEUE_RECEIVERS_MAX {
            self.forget_gone();
        }
        if self.waiting.len() >= QUEUE_RECEIVERS_MAX {
            let message = format!(
                "{QUEUE_RECEIVERS_MAX} calls already wait for the messages of this queue: use fewer, with more messages in each"
            );
            let refusal = ApiError::new(ErrorCode::Overloaded, message)
                .with_reason(ErrorReason::TooManyReceivers);
            // Fails if the worker has gone.
            let _ = receiver.reply.send(Err(refusal));
            return;
        }
        self.arrivals += 1;
        self.waiting
            .insert((receiver.demand.deadline, self.arrivals), receiver);
    }

    pub(super) fn take(&mut self, turn: Turn) -> Option<Receiver> {
        self.waiting.remove(&turn)
    }

    pub(super) fn take_overdue(&mut self, now: Instant) -> Option<Receiver> {
        let first = self.waiting.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.waiting
            .first_key_value()
            .map(|((deadline, _), _)| *deadline)
    }

    /// Removes the calls whose workers have gone.
    pub(super) fn forget_gone(&mut self) {
        self.waiting
            .retain(|_, receiver| !receiver.reply.is_closed());
    }
}
