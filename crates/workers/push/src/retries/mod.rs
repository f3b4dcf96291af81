//! Decides whether and when a message is retried after an attempt, and schedules the retry.
//!
//! A retry has no task. The message waits in the queue of the backlog, and its due time is part of the progress.

mod delay;

use flotilla_client::admin::AttemptOutcome;
use flotilla_client::{SubscriptionConfig, Timestamp};

use self::delay::retry_delay;
use crate::attempts::Attempted;
use crate::backlog::Backlog;
use crate::context::Context;
use crate::endpoint::Verdict;
use crate::progress::{Event, MessagePlace, OpenMessage};
use crate::reading::Reading;

/// The step after an attempt, with the updated state of the message.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NextStep {
    Finish,
    Retry(OpenMessage),
    DeadLetter(OpenMessage),
}

impl NextStep {
    /// `counts` is false if the endpoint was known to be down. The message does not lose an attempt then.
    pub(crate) fn after(
        attempted: &Attempted,
        mut open: OpenMessage,
        counts: bool,
        config: &SubscriptionConfig,
        context: &Context,
    ) -> Self {
        if open.first_attempt_ms == 0 {
            open.first_attempt_ms = attempted.started_at.as_millis();
        }
        open.attempts += u32::from(counts);
        let is_exhausted = open.attempts >= config.attempts_max();
        match attempted.ended.verdict {
            Verdict::Done => Self::Finish,
            Verdict::Retry { after } if !is_exhausted => {
                let delay = retry_delay(config, open.attempts.max(1));
                let delay = delay.max(after.unwrap_or_default());
                let delay_ms = i64::try_from(delay.as_millis()).unwrap_or(i64::MAX);
                open.due_ms = context.now().as_millis().saturating_add(delay_ms);
                Self::Retry(open)
            }
            Verdict::Retry { .. } | Verdict::DeadLetter => Self::DeadLetter(open),
        }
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
