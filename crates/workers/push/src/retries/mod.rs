//! Decides whether and when a message is retried after an attempt, and schedules the retry.
//!
//! A retry has no task. The message waits in the queue of the backlog, and its due time is part of the progress.

mod delay;
pub(crate) mod waiting;

use std::time::Duration;

use flotilla_client::admin::AttemptOutcome;
use flotilla_client::{SubscriptionConfig, Timestamp};

use self::delay::{outage_delay, retry_delay};
use crate::attempted::Attempted;
use crate::backlog::Backlog;
use crate::endpoint::{Health, Verdict};
use crate::progress::{Event, MessagePlace, OpenMessage, Waiting};
use crate::reading::Reading;
use crate::throttle::later;

/// The step after an attempt, with the updated state of the message.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NextStep {
    Finish,
    Retry(OpenMessage),
    DeadLetter(OpenMessage),
}

/// The cause of a failure. Only a failure that the message may have caused uses up one of its attempts.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Cause {
    Message,
    /// Like `Message`, in a queue. A delay that the worker has chosen replaces the backoff.
    Worker,
    /// The last attempt was lost together with other messages of its worker, so the message gets another one.
    SharedWorker,
    /// Nothing has failed: the worker has deferred the message, or may never have got it.
    Deferral,
    /// The endpoint has refused all messages for this time, and this many wait for it.
    Endpoint {
        down_for: Duration,
        waiting: usize,
    },
    /// The configuration was corrected during the attempt.
    Configuration,
}

impl NextStep {
    pub(crate) fn after(
        attempted: &Attempted,
        mut open: OpenMessage,
        cause: Cause,
        config: &SubscriptionConfig,
        now: Timestamp,
    ) -> Self {
        if !open.is_attempted() {
            open.first_attempt_ms = attempted.started_at.as_millis();
        }
        open.is_excused = !matches!(cause, Cause::Message | Cause::Worker | Cause::SharedWorker);
        if !open.is_excused {
            open.attempts += 1;
        } else if attempted.ended.health != Health::Unreachable && !matches!(cause, Cause::Deferral)
        {
            open.excused = open.excused.saturating_add(1);
        }
        let after = match attempted.ended.verdict {
            Verdict::Done => return Self::Finish,
            Verdict::DeadLetter => return Self::DeadLetter(open),
            Verdict::Retry { after } => after,
        };
        let delay = match cause {
            Cause::Message | Cause::Worker if open.attempts >= config.attempts_max() => {
                return Self::DeadLetter(open);
            }
            Cause::Message => retry_delay(config, open.attempts).max(after.unwrap_or_default()),
            Cause::Worker => after.unwrap_or_else(|| retry_delay(config, open.attempts)),
            Cause::SharedWorker => retry_delay(config, 1),
            Cause::Deferral => after.unwrap_or_default(),
            Cause::Endpoint { down_for, waiting } => outage_delay(down_for, waiting, after),
            Cause::Configuration => Duration::ZERO,
        };
        open.is_deferred = after.is_some();
        open.due_ms = later(now, delay).as_millis();
        Self::Retry(open)
    }

    /// The step as a trace shows it.
    pub(crate) fn outcome(self) -> AttemptOutcome {
        match self {
            Self::Finish => AttemptOutcome::Acknowledged,
            Self::Retry(open) => AttemptOutcome::Retry {
                at: Timestamp::from_millis(open.due_ms),
            },
            Self::DeadLetter(_) => AttemptOutcome::DeadLetter,
        }
    }
}

/// Stores the retry in the progress, and queues the message for its due time.
pub(crate) fn schedule(
    place: MessagePlace,
    open: OpenMessage,
    backlog: &mut Backlog,
    reading: &Reading,
) {
    backlog.progress_mut().change(Event::Retry(place, open));
    reading.requeue(place, open.due_ms, backlog);
    backlog.evict_if_full(place);
}

/// Makes waiting messages due now, and returns their number.
pub(crate) fn expedite(
    waiting: Waiting,
    now: Timestamp,
    backlog: &mut Backlog,
    reading: &Reading,
) -> usize {
    let at_ms = now.as_millis();
    let places = backlog.ledger().waiting(waiting, at_ms);
    if places.is_empty() {
        return 0;
    }
    let event = Event::Expedite { waiting, at_ms };
    backlog.progress_mut().change(event);
    for place in &places {
        move_forward(*place, at_ms, backlog, reading);
    }
    places.len()
}

fn move_forward(place: MessagePlace, due_ms: i64, backlog: &mut Backlog, reading: &Reading) {
    // The others get their time from the ledger when they are queued.
    let queue = backlog.queue();
    if queue.is_scheduled(place) || (queue.is_blocked(place) && !queue.is_withheld(place)) {
        reading.requeue(place, due_ms, backlog);
    }
}
