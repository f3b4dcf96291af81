//! Sends messages to the endpoint and handles the outcomes.

use std::sync::Arc;
use std::time::Duration;

use flotilla_client::Timestamp;
use flotilla_client::admin::{AttemptOutcome, DeliveryStepKind};
use tokio::time::Instant;

use super::Delivery;
use crate::attempts::traced_attempt::TracedAttempt;
use crate::backlog::messages::Message;
use crate::endpoint::recipient::{Ended, Verdict};
use crate::progress::ledger::{Event, MessagePlace, OpenMessage};
use crate::retries::delay::retry_delay;

pub(super) struct Attempted {
    number: u64,
    place: MessagePlace,
    message: Message,
    attempt: u32,
    started_at: Timestamp,
    duration: Duration,
    ended: Ended,
}

impl Delivery {
    pub(super) fn start_attempts(&mut self) {
        let now_ms = (self.tools.clock)().as_millis();
        loop {
            let now = Instant::now();
            if self.is_full(now) || now < self.next_start {
                break;
            }
            let Some(place) = self.queue.take_due(now_ms) else {
                break;
            };
            // The outcome of the current operation determines the next step.
            if self.busy.contains_key(&place) {
                continue;
            }
            let Some(open) = self.ledger.open(place) else {
                self.queue.finish(place);
                continue;
            };
            match self.messages.get(place).cloned() {
                Some(message) => {
                    if self.is_selected(place, &message) {
                        self.attempt(place, open, message);
                    }
                }
                None => {
                    if let Some(pause) = self.refetches.want(place) {
                        self.queue.retry(place, now_ms + pause.as_millis() as i64);
                    }
                }
            }
        }
        let (tools, topic) = (&self.tools, &self.subscription.topic);
        self.refetches
            .start(|source| tools.read_from(source.origin, topic));
    }

    /// Whether no attempt can be started, even if messages are due.
    pub(super) fn is_full(&self, now: Instant) -> bool {
        let window = self.window.size(now);
        self.is_paused()
            || self.attempts.len() >= window
            || self.refetches.is_full(window)
            || self.is_filtering()
            || self.journal.is_behind()
    }

    fn attempt(&mut self, place: MessagePlace, open: OpenMessage, message: Message) {
        self.next_start = self.next_start_after(Instant::now());
        self.window.on_start();
        let number = self.begin(place);
        let (recipient, outbound) = (Arc::clone(&self.recipient), self.tools.outbound.clone());
        let started_at = (self.tools.clock)();
        let attempt = open.attempts + 1;
        let traced = self.tools.tracer.as_ref().and_then(|tracer| {
            TracedAttempt::begin(tracer, &message.record, &self.subscription.name, attempt)
        });
        self.attempts.spawn(async move {
            let started = Instant::now();
            let record = traced
                .as_ref()
                .map_or(&*message.record, |traced| &traced.record);
            let ended = recipient.deliver(&outbound, record, attempt).await;
            if let Some(traced) = traced {
                traced.finish(&ended);
            }
            Attempted {
                number,
                place,
                message,
                attempt,
                started_at,
                duration: started.elapsed(),
                ended,
            }
        });
    }

    /// Marks a message as busy and returns the number of the new operation.
    pub(super) fn begin(&mut self, place: MessagePlace) -> u64 {
        self.operations += 1;
        self.busy.insert(place, self.operations);
        self.operations
    }

    /// Ends an operation. Returns false if it was superseded and its outcome must be ignored.
    pub(super) fn end(&mut self, place: MessagePlace, number: u64) -> bool {
        let is_current = self.busy.get(&place) == Some(&number);
        if is_current {
            self.busy.remove(&place);
        }
        is_current
    }

    pub(super) fn on_attempted(&mut self, attempted: &Attempted) {
        let Attempted {
            number,
            place,
            message,
            ended,
            started_at,
            ..
        } = attempted;
        let counts = self.window.on_end(*place, ended.health, Instant::now());
        self.report.note_attempt(
            place,
            (attempted.attempt, *started_at, attempted.duration),
            ended,
        );
        self.note_success_or_failure(ended);
        let is_current = self.end(*place, *number);
        let Some(mut open) = self.ledger.open(*place).filter(|_| is_current) else {
            // The message is delivered again.
            let at = (self.tools.clock)();
            return self.record(attempted, AttemptOutcome::Retry { at });
        };
        if open.first_attempt_ms == 0 {
            open.first_attempt_ms = started_at.as_millis();
        }
        open.attempts += u32::from(counts);
        let is_exhausted = open.attempts >= self.recipient.config.attempts_max();
        match ended.verdict {
            Verdict::Done => {
                self.record(attempted, AttemptOutcome::Acknowledged);
                self.finish(*place);
            }
            Verdict::Retry { after } if !is_exhausted => {
                let delay = retry_delay(&self.recipient.config, open.attempts.max(1));
                let delay = delay.max(after.unwrap_or_default());
                let delay_ms = i64::try_from(delay.as_millis()).unwrap_or(i64::MAX);
                open.due_ms = (self.tools.clock)().as_millis().saturating_add(delay_ms);
                let at = Timestamp::from_millis(open.due_ms);
                self.record(attempted, AttemptOutcome::Retry { at });
                self.change(Event::Retry(*place, open));
                self.attempt_again(*place, open.due_ms);
                self.messages.wait(*place);
            }
            Verdict::Retry { .. } | Verdict::DeadLetter => {
                self.record(attempted, AttemptOutcome::DeadLetter);
                self.write_letter(*place, open, message, ended);
            }
        }
    }

    fn record(&self, attempted: &Attempted, outcome: AttemptOutcome) {
        let kind = DeliveryStepKind::Attempt {
            number: attempted.attempt,
            duration: attempted.duration,
            status: attempted.ended.status,
            detail: attempted.ended.detail.clone(),
            outcome,
        };
        let message = (attempted.place, attempted.message.record.as_ref());
        self.recorder.note(message, attempted.started_at, kind);
    }
}
