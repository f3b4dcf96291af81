//! Moves messages between the parts: from the backlog through the filter to an attempt, and from there to the next step.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::admin::AttemptOutcome;
use flotilla_client::{Offset, PartitionIndex, Timestamp};
use tokio::task::yield_now;
use tokio::time::Instant;

use super::pull::IDLE_AFTER;
use super::{Delivery, TICK};
use crate::attempted::Attempted;
use crate::backlog::{Message, Operation};
use crate::dead_letters::Written;
use crate::endpoint::{Ended, Health, Verdict};
use crate::expiry::{self, ExpiryEvent};
use crate::leases::Leases;
use crate::pausing;
use crate::progress::{Ending, MessagePlace, OpenMessage, Origin, Waiting};
use crate::reading::Read;
use crate::retries::{self, Cause, NextStep};
use crate::throttle::{Restriction, Sample, later};

/// Number of messages that are filtered in a row before other tasks get the thread.
const FILTERED_PER_TURN: u32 = 16;
/// A run of poison messages or a rate limit can look like an outage of this duration.
const BRIEF_OUTAGE: Duration = Duration::from_secs(5);

impl Delivery {
    pub(super) fn may_read(&self) -> bool {
        let Some(leases) = &self.leases else {
            return !self.is_paused()
                && self.reading.has_room(&self.backlog, self.window_size(), 0);
        };
        let window = Self::demand_window(leases);
        let has_room = self.reading.has_room(&self.backlog, window, leases.bytes());
        has_room && !self.is_paused()
    }

    pub(super) fn on_read(&mut self, read: Read) {
        self.reading
            .on_read(read, &mut self.backlog, &self.lag, &mut self.report);
    }

    /// Starts attempts for due messages, or offers them to workers, until a limit is reached.
    pub(super) async fn start_attempts(&mut self) {
        let now_ms = self.context.now().as_millis();
        let awaits_letters = self.reading.awaits_letters(self.backlog.ledger());
        self.backlog.set_awaits_letters(awaits_letters);
        let mut filtered = 0;
        loop {
            if self.is_full() || Instant::now() < self.attempts.next_start() {
                break;
            }
            let Some(place) = self.backlog.take_due(now_ms) else {
                break;
            };
            // The outcome of the current operation determines the next step.
            if self.backlog.is_busy(place) {
                continue;
            }
            let Some(open) = self.backlog.ledger().open(place) else {
                self.backlog.dequeue(place);
                continue;
            };
            if self.reading.is_deleted(place) {
                self.reading
                    .drop_messages(&[place], &mut self.backlog, &self.report);
                continue;
            }
            let Some(message) = self.backlog.message(place).cloned() else {
                self.reading.refetch(place, now_ms, &mut self.backlog);
                continue;
            };
            if self.apply_rules(place, &message) {
                self.start_attempt(place, open, message);
            }
            filtered += u32::from(self.settings.rules().filter.is_some());
            if filtered == FILTERED_PER_TURN {
                filtered = 0;
                yield_now().await;
            }
        }
        self.start_decoding();
        self.reading.start_refetches();
    }

    fn start_attempt(&mut self, place: MessagePlace, open: OpenMessage, message: Message) {
        if let Some(leases) = &mut self.leases {
            let terms = |leases: &Leases| leases.terms(&self.settings, &self.context);
            return leases.offer(place, &message, &self.reading, &mut self.backlog, terms);
        }
        let operation = self.backlog.begin(place);
        let attempt = open.sent_count() + 1;
        let recipient = self.settings.recipient();
        self.attempts
            .start(operation, message, attempt, recipient, &mut self.throttle);
    }

    /// When something is due without an event.
    pub(super) fn wakes_at(&self) -> Instant {
        let for_attempts = self.next_attempt_at();
        let for_leases = self.leases.as_ref().and_then(Leases::wakes_at);
        for_leases.map_or(for_attempts, |at| at.min(for_attempts))
    }

    /// When to check again for attempts that can be started.
    fn next_attempt_at(&self) -> Instant {
        let now = Instant::now();
        let due = self.backlog.queue().next_due_ms().map(|due_ms| {
            let left = due_ms.saturating_sub(self.context.now().as_millis());
            now + Duration::from_millis(u64::try_from(left).unwrap_or_default())
        });
        let due = due.unwrap_or(now + TICK).max(self.attempts.next_start());
        match self.throttle.closed_until(now, self.context.now()) {
            Some(until) if until > now => due.max(until),
            _ if self.is_full() => now + TICK,
            _ => due,
        }
    }

    /// Makes a message due again that has waited for the filter or for decoding.
    pub(super) fn resume(&mut self, place: MessagePlace) {
        self.reading.requeue(place, 0, &mut self.backlog);
        self.backlog.exempt_from_rate(place);
    }

    /// It is not known whether the endpoint wants the message, so it is neither sent nor dropped.
    pub(super) fn write_unattempted_letter(
        &mut self,
        place: MessagePlace,
        message: &Message,
        reason: String,
    ) {
        let Some(open) = self.backlog.ledger().open(place) else {
            return self.backlog.dequeue(place);
        };
        let ended = Ended {
            verdict: Verdict::DeadLetter,
            health: Health::Refuses,
            status: None,
            detail: reason,
        };
        self.dead_letters
            .write(self.backlog.begin_letter(place), open, message, &ended);
    }

    pub(super) fn on_attempted(&mut self, attempted: &Attempted) {
        self.report.note_request(attempted);
        let open = self.end_attempt(attempted);
        let cause = self.judge(attempted, open);
        self.take_next_step(attempted, open, cause, self.context.now());
    }

    /// Returns the state of the message, or `None` if a request of an operator has overtaken the attempt.
    pub(super) fn end_attempt(&mut self, attempted: &Attempted) -> Option<OpenMessage> {
        if !self.backlog.end(attempted.operation) {
            return None;
        }
        self.backlog.ledger().open(attempted.operation.place())
    }

    /// Returns the operation that writes the dead letter, if that is the next step.
    pub(super) fn take_next_step(
        &mut self,
        attempted: &Attempted,
        open: Option<OpenMessage>,
        cause: Cause,
        now: Timestamp,
    ) -> Option<Operation> {
        let (place, ended) = (attempted.operation.place(), &attempted.ended);
        let Some(open) = open else {
            let outcome = match ended.verdict {
                Verdict::Done => AttemptOutcome::Acknowledged,
                Verdict::Retry { .. } | Verdict::DeadLetter => AttemptOutcome::Retry { at: now },
            };
            self.attempts.record(attempted, outcome);
            return None;
        };
        let step = NextStep::after(attempted, open, cause, self.settings.config(), now);
        self.attempts.record(attempted, step.outcome());
        match step {
            NextStep::Finish => self.finish_as(place, Ending::Delivered),
            NextStep::Retry(open) => {
                retries::schedule(place, open, &mut self.backlog, &self.reading)
            }
            NextStep::DeadLetter(open) => {
                let operation = self.backlog.begin_letter(place);
                self.dead_letters
                    .write(operation, open, &attempted.message, ended);
                return Some(operation);
            }
        }
        None
    }

    /// Applies what an attempt shows about the endpoint. Returns the cause of its failure, if it has failed.
    fn judge(&mut self, attempted: &Attempted, open: Option<OpenMessage>) -> Cause {
        if self.attempts.is_outdated(attempted) {
            return Cause::Configuration;
        }
        let (place, ended) = (attempted.operation.place(), &attempted.ended);
        let sample = Sample {
            place,
            open: open.unwrap_or_default(),
            started_ms: attempted.started_at.as_millis(),
            holds_up_others: self.backlog.queue().holds_up_others(place),
            is_unavailable: ended.status == Some(503),
        };
        let (config, now) = (self.settings.config(), self.context.now());
        let judgement = self.throttle.on_end(&sample, ended, config, now);
        let (progress, metadata) = (self.backlog.progress_mut(), &mut self.metadata);
        pausing::note_attempt(ended, &self.context, &self.settings, progress, metadata);
        if ended.status.is_some() {
            self.address.on_response();
        }
        if judgement.ends_outage {
            retries::expedite(Waiting::ForEndpoint, now, &mut self.backlog, &self.reading);
        }
        if judgement.counts || ended.verdict == Verdict::Done {
            return Cause::Message;
        }
        Cause::Endpoint {
            down_for: self.throttle.refusing_for(now),
            waiting: self.backlog.ledger().open_count(),
        }
    }

    pub(super) fn finish_as(&mut self, place: MessagePlace, ending: Ending) {
        self.backlog.finish_as(place, ending);
        self.reading.read_on(place.source, self.backlog.ledger());
    }

    pub(super) fn on_dead_letter(&mut self, written: Written) {
        let stored = self
            .dead_letters
            .on_written(written, &self.backlog, &mut self.report);
        for operation in stored {
            if self.backlog.end(operation) {
                self.finish_as(operation.place(), Ending::DeadLettered);
            }
        }
        self.read_expiring();
    }

    /// Nobody waits for the messages of a queue that a consumer has created just by trying a share group.
    pub(super) fn saves_expiring(&self) -> bool {
        let options = self.settings.delivery();
        options.saves_expiring_unused || !options.is_queue() || self.backlog.ledger().has_leased
    }

    pub(super) fn saved_before(&self) -> BTreeMap<PartitionIndex, Offset> {
        let ledger = self.saves_expiring().then(|| self.backlog.ledger());
        expiry::saved_before(self.surveyor.latest(), ledger)
    }

    pub(super) fn read_expiring(&mut self) {
        // An owner without access to the topic may still be able to read the dead letters.
        if let Some(survey) = self.surveyor.latest()
            && !self.settings.is_refused()
            && self.saves_expiring()
            && !self.dead_letters.is_behind()
            && !self.dead_letters.is_writing_in_order()
        {
            let is_stuck = self.is_paused() || self.is_down() || self.batches.failure().is_some();
            let rules = self.settings.rules();
            self.expiry
                .start(survey, &self.backlog, &self.lag, rules, is_stuck);
        }
    }

    pub(super) fn on_expiry(&mut self, event: ExpiryEvent) {
        match event {
            ExpiryEvent::Read(expiring) => expiring.save(
                self.settings.rules(),
                self.context.now(),
                &mut self.backlog,
                &mut self.reading,
                &mut self.dead_letters,
                &mut self.report,
            ),
            ExpiryEvent::LogStarts(Ok(starts)) => {
                self.reading
                    .drop_deleted(Origin::Topic, &starts, &mut self.backlog, &self.report);
            }
            ExpiryEvent::LogStarts(Err(error)) => {
                self.report.note_unreadable(&self.context.topic, &error);
            }
            ExpiryEvent::Found => self.read_expiring(),
        }
    }

    /// Whether the endpoint or the workers have been away for so long that they are unlikely to take a backlog soon.
    fn is_down(&self) -> bool {
        if let Some(leases) = &self.leases {
            return leases.idle_for() >= IDLE_AFTER;
        }
        match self.restriction() {
            Some(Restriction::Unavailable) => true,
            Some(Restriction::Quiet { until }) => until > later(self.context.now(), BRIEF_OUTAGE),
            Some(Restriction::Refusing { .. }) => {
                self.throttle.refusing_for(self.context.now()) > BRIEF_OUTAGE
            }
            Some(Restriction::Recovering { .. }) | None => false,
        }
    }

    /// Whether no attempt can be started, even if messages are due.
    fn is_full(&self) -> bool {
        if let Some(leases) = &self.leases {
            return self.has_enough_offers(leases);
        }
        let window = self.window_size();
        self.is_paused()
            || self.attempts.in_flight() >= window
            || self.reading.has_enough_refetches(window)
            || self.filtering.is_full()
            || self.has_too_many_letters()
            || self.batches.is_full()
            || self.has_too_much_json()
            || self.backlog.progress().is_behind()
    }
}
