//! Tells an outage of the endpoint from messages that it cannot process, whatever the status of its responses is.
//!
//! ```text
//!          `threshold` different messages are refused in a row
//!   Up ─────────────────────────────────────────────────────────► Down
//!    ▲   refusals use up attempts                                  │   refusals use up no attempts
//!    └──────────────────────── any message is accepted ────────────┘
//! ```
//!
//! New messages are attempted in both states. A run of poison messages therefore delays no other message, and the first good
//! one ends the suspected outage.
//!
//! A message is a *suspect* if the endpoint has accepted another one since it first refused this one. Its refusals are no sign
//! of an outage, so it uses up its attempts even if nothing else is sent. The messages that have waited for an outage are an
//! exception, as soon as the endpoint accepts one of them: they were not the cause, and they detect a second outage.
//!
//! This module has no clock. Times are milliseconds since 1970.

use std::collections::BTreeSet;

use crate::progress::{MessagePlace, OpenMessage, Origin};

/// A shorter outage leaves no backlog that is worth a special treatment.
const LASTING_MS: i64 = 5_000;
/// How long after the end of an outage an accepted retry confirms it.
const CONFIRMATION_MS: i64 = 10_000;
/// With ordering, poison messages can hide all good ones. So after this time of an outage, one refusal in each interval
/// counts, if other messages wait behind the refused one.
const BLOCKING_MS_MAX: i64 = 15 * 60_000;
const BLOCKING_INTERVAL_MS: i64 = 30_000;

#[derive(Debug)]
pub(super) struct Outage {
    /// `None` if refusals never count as an outage.
    threshold: Option<u32>,
    state: State,
    /// Start of the latest attempt that was accepted.
    accepted_ms: Option<i64>,
    /// Whether the messages that have waited for the latest outage are known to be good.
    is_confirmed: bool,
    /// The latest outage, until it is confirmed.
    unconfirmed: Option<Period>,
}

#[derive(Debug)]
enum State {
    Up {
        /// The messages that were refused since the last acceptance, without suspects.
        refused: BTreeSet<MessagePlace>,
        /// The first of these refusals.
        since_ms: Option<i64>,
    },
    Down {
        since_ms: i64,
        /// When the refusal of a message that holds up others counts next.
        counts_at_ms: i64,
    },
}

#[derive(Clone, Copy, Debug)]
struct Period {
    start_ms: i64,
    end_ms: i64,
}

/// An attempt that has reached the endpoint.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample {
    pub(crate) place: MessagePlace,
    /// The message before the attempt.
    pub(crate) open: OpenMessage,
    pub(crate) started_ms: i64,
    pub(crate) holds_up_others: bool,
    /// Whether the endpoint has called itself unavailable, for this message or for all.
    pub(crate) is_unavailable: bool,
}

/// The consequences of an accepted message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Acceptance {
    /// It has ended a lasting outage, so the messages that wait for that are due.
    pub(super) ends_outage: bool,
    /// The start of a lasting outage, which is now known not to be a run of poison messages.
    pub(super) confirms_since_ms: Option<i64>,
}

impl State {
    const UP: Self = Self::Up {
        refused: BTreeSet::new(),
        since_ms: None,
    };

    fn down(since_ms: i64) -> Self {
        Self::Down {
            since_ms,
            counts_at_ms: since_ms.saturating_add(BLOCKING_MS_MAX),
        }
    }
}

impl Outage {
    /// Continues with the values of [`accepted_ms`](Self::accepted_ms) and [`down_since_ms`](Self::down_since_ms) of the
    /// previous node.
    pub(super) fn new(
        threshold: Option<u32>,
        accepted_ms: Option<i64>,
        down_since_ms: Option<i64>,
    ) -> Self {
        let down_since_ms = threshold.and(down_since_ms);
        Self {
            threshold,
            state: down_since_ms.map_or(State::UP, State::down),
            accepted_ms,
            is_confirmed: true,
            unconfirmed: None,
        }
    }

    pub(super) fn accepted_ms(&self) -> Option<i64> {
        self.accepted_ms
    }

    pub(super) fn down_since_ms(&self) -> Option<i64> {
        match self.state {
            State::Up { .. } => None,
            State::Down { since_ms, .. } => Some(since_ms),
        }
    }

    /// Whether a failure of this message says nothing about the endpoint.
    pub(super) fn is_suspect(&self, open: OpenMessage) -> bool {
        let has_waited = open.is_excused && self.is_confirmed;
        open.is_attempted() && Some(open.first_attempt_ms) <= self.accepted_ms && !has_waited
    }

    /// The configuration has changed. It is not known whether that has helped, so an outage goes on, but its time starts again.
    pub(super) fn on_corrected(&mut self, threshold: Option<u32>, now_ms: i64) {
        self.state = match self.state {
            State::Down { .. } if threshold == self.threshold => State::down(now_ms),
            State::Down { .. } | State::Up { .. } => State::UP,
        };
        self.threshold = threshold;
        self.unconfirmed = None;
    }

    /// No message waits. If they were skipped, filtered or have expired, none is left that could end the outage.
    pub(super) fn on_idle(&mut self) {
        if matches!(self.state, State::Down { .. }) {
            self.state = State::UP;
        }
    }

    pub(super) fn on_accepted(&mut self, sample: &Sample, now_ms: i64) -> Acceptance {
        let mut acceptance = Acceptance::default();
        self.accepted_ms = self.accepted_ms.max(Some(sample.started_ms));
        if let State::Down { since_ms, .. } = self.state {
            acceptance.ends_outage = now_ms - since_ms >= LASTING_MS;
            self.is_confirmed = false;
            self.unconfirmed = acceptance.ends_outage.then_some(Period {
                start_ms: since_ms,
                end_ms: now_ms,
            });
        }
        self.state = State::UP;
        if sample.open.is_excused {
            self.is_confirmed = true;
        }
        // The endpoint has chosen the time of a deferred message, so others need not be slowed down for it.
        if sample.open.is_excused && !sample.open.is_deferred {
            acceptance.confirms_since_ms = (self.unconfirmed.take())
                .filter(|outage| now_ms - outage.end_ms <= CONFIRMATION_MS)
                .map(|outage| outage.start_ms);
        }
        acceptance
    }

    /// Returns whether the refusal uses up an attempt of the message.
    pub(super) fn on_refused(&mut self, sample: &Sample, now_ms: i64) -> bool {
        // A dead letter has failed before, so it is likely to fail again.
        let is_sign = sample.place.source.origin == Origin::Topic && !self.is_suspect(sample.open);
        match &mut self.state {
            State::Up { refused, since_ms } => {
                let Some(threshold) = self.threshold.filter(|_| is_sign) else {
                    return true;
                };
                let since_ms = *since_ms.get_or_insert(now_ms);
                refused.insert(sample.place);
                // A topic with few messages would lose them to a maintenance page.
                let is_announced =
                    sample.is_unavailable && refused.len() > 1 && now_ms - since_ms >= LASTING_MS;
                if refused.len() < threshold as usize && !is_announced {
                    return true;
                }
                self.state = State::Down {
                    since_ms,
                    counts_at_ms: now_ms.saturating_add(BLOCKING_MS_MAX),
                };
                false
            }
            State::Down { counts_at_ms, .. } => {
                let counts = sample.holds_up_others && now_ms >= *counts_at_ms;
                if counts {
                    *counts_at_ms = now_ms + BLOCKING_INTERVAL_MS;
                }
                counts
            }
        }
    }
}
