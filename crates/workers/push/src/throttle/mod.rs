//! Judges the health of the endpoint, and limits the load on it.
//!
//! `window` limits the open requests of an endpoint that is overloaded or does not respond, `outage` decides whether refusals
//! are the fault of their messages, and `recovery` limits the rate after an outage.

mod outage;
#[cfg(test)]
mod outage_test;
mod recovery;
mod window;

use std::time::Duration;

use flotilla_client::{SubscriptionConfig, Timestamp};
use tokio::time::Instant;

use self::outage::Outage;
pub(crate) use self::outage::Sample;
pub(crate) use self::recovery::Recovery;
use self::window::Window;
use crate::endpoint::{Ended, Health, Verdict};
use crate::progress::{EndpointState, Event, Ledger, Progress};

pub(crate) struct Throttle {
    window: Window,
    outage: Outage,
    /// The endpoint has asked for no requests before this time.
    quiet_until: Option<Timestamp>,
    /// End of the latest failed attempt, in milliseconds since 1970.
    failed_ms: Option<i64>,
    /// Messages that arrived per second during the latest outage. `Recovery` forgets that with the first accepted message,
    /// but the outage may be confirmed by a later one.
    outage_arrivals: Option<f64>,
}

/// The consequences of an attempt.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Judgement {
    /// Whether a failure uses up an attempt of the message.
    pub(crate) counts: bool,
    /// Whether the endpoint works again, so that the messages that wait for it are due.
    pub(crate) ends_outage: bool,
}

/// Why delivery is slower than it could be.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Restriction {
    /// The endpoint has asked for no requests before this time.
    Quiet { until: Timestamp },
    /// The endpoint does not respond or is overloaded, so only probes are sent.
    Unavailable,
    /// The endpoint refuses all messages.
    Refusing { since: Timestamp },
    /// The backlog of an outage is delivered with this many attempts per second.
    Recovering { rate: f64, until: Timestamp },
}

impl Restriction {
    /// Whether no messages are delivered.
    pub(crate) fn is_outage(self) -> bool {
        !matches!(self, Self::Recovering { .. })
    }
}

impl Throttle {
    /// Continues the rate limit and the outage of the previous owner.
    pub(crate) fn restore(
        max_in_flight: u32,
        outage_after: Option<u32>,
        ledger: &Ledger,
        clock: Timestamp,
    ) -> Self {
        let now = Instant::now();
        let mut window = Window::new(max_in_flight, now);
        if let Some(limit) = ledger.catch_up {
            window.recovery.resume(limit, now, clock);
        }
        if let Some(failing) = &ledger.failing {
            let failing_for = between(failing.since_ms, clock.as_millis());
            window.recovery.note_outage(failing_for, now);
        }
        let known = ledger.endpoint.unwrap_or_default();
        Self {
            window,
            outage: Outage::new(outage_after, known.accepted_ms, known.down_since_ms),
            quiet_until: known.quiet_until_ms.map(Timestamp::from_millis),
            failed_ms: None,
            outage_arrivals: None,
        }
    }

    /// Stores what a successor needs, if it has changed. `version` is that of the configuration.
    pub(crate) fn save(&self, version: u64, progress: &mut Progress, clock: Timestamp) {
        let limit = self.window.recovery.limit(Instant::now(), clock);
        let is_saved = match (&limit, &progress.ledger().catch_up) {
            (Some(limit), Some(saved)) => limit.is_like(saved),
            (limit, saved) => limit.is_none() && saved.is_none(),
        };
        if !is_saved {
            progress.change(Event::CatchUp(limit));
        }
        let saved = progress.ledger().endpoint;
        let saved_ms = saved.and_then(|saved| saved.accepted_ms);
        let state = EndpointState {
            version,
            // Acceptances matter only for messages that have failed before them.
            accepted_ms: if self.failed_ms > saved_ms {
                self.outage.accepted_ms()
            } else {
                saved_ms
            },
            down_since_ms: self.outage.down_since_ms(),
            quiet_until_ms: self.quiet_until(clock).map(Timestamp::as_millis),
        };
        if saved != Some(state) {
            progress.change(Event::Endpoint(state));
        }
    }

    pub(crate) fn set_max(&mut self, max_in_flight: u32) {
        self.window.set_max(max_in_flight);
    }

    /// Maximum number of open requests at this time.
    pub(crate) fn size(&self, now: Instant, clock: Timestamp) -> usize {
        match self.quiet_until(clock) {
            Some(_) => 0,
            None => self.window.size(now),
        }
    }

    /// When requests are permitted again, if there is a time before which none is.
    pub(crate) fn closed_until(&self, now: Instant, clock: Timestamp) -> Option<Instant> {
        let quiet = self.quiet_until(clock);
        let quiet = quiet.map(|until| now + between(clock.as_millis(), until.as_millis()));
        quiet.max(self.window.closed_until())
    }

    /// Maximum number of attempts per second. The operator knows best what the endpoint can take.
    pub(crate) fn rate_max(&self, config: &SubscriptionConfig) -> Option<f64> {
        let configured = config.max_per_second.map(f64::from);
        configured.or_else(|| self.window.recovery.rate_max())
    }

    /// For how long the endpoint has refused all messages.
    pub(crate) fn refusing_for(&self, clock: Timestamp) -> Duration {
        let since_ms = self.outage.down_since_ms();
        since_ms.map_or(Duration::ZERO, |ms| between(ms, clock.as_millis()))
    }

    pub(crate) fn restriction(
        &self,
        config: &SubscriptionConfig,
        clock: Timestamp,
    ) -> Option<Restriction> {
        if let Some(until) = self.quiet_until(clock) {
            return Some(Restriction::Quiet { until });
        }
        if self.window.is_open() {
            return Some(Restriction::Unavailable);
        }
        if let Some(since) = self.outage.down_since_ms().map(Timestamp::from_millis) {
            return Some(Restriction::Refusing { since });
        }
        let recovery = &self.window.recovery;
        let (rate, until) = recovery.rate_max().zip(recovery.until())?;
        let until = later(clock, until.duration_since(Instant::now()));
        (config.max_per_second.is_none()).then_some(Restriction::Recovering { rate, until })
    }

    pub(crate) fn recovery_mut(&mut self) -> &mut Recovery {
        &mut self.window.recovery
    }

    pub(crate) fn on_start(&mut self) {
        self.window.on_start();
    }

    /// The configuration has changed in a way that may have repaired the endpoint.
    pub(crate) fn on_corrected(&mut self, outage_after: Option<u32>, clock: Timestamp) {
        self.window.reset(Instant::now());
        self.outage.on_corrected(outage_after, clock.as_millis());
        self.quiet_until = None;
    }

    /// No message waits.
    pub(crate) fn on_idle(&mut self) {
        self.outage.on_idle();
    }

    pub(crate) fn on_end(
        &mut self,
        sample: &Sample,
        ended: &Ended,
        config: &SubscriptionConfig,
        clock: Timestamp,
    ) -> Judgement {
        let (now, now_ms) = (Instant::now(), clock.as_millis());
        if self.outage.down_since_ms().is_some() {
            self.outage_arrivals = self.window.recovery.arrivals();
        }
        let is_sent = ended.health != Health::Unreachable;
        // A message can make its endpoint hang or crash. That must not suspend the requests for other messages.
        let is_own_fault = ended.health == Health::Unavailable
            && !ended.is_rate_limit()
            && !self.window.is_open()
            && self.outage.is_suspect(sample.open);
        let is_available = is_own_fault || self.window.on_end(sample.place, ended.health, now);
        let mut judgement = Judgement::default();
        match ended.verdict {
            Verdict::Done => {
                let acceptance = self.outage.on_accepted(sample, now_ms);
                judgement.ends_outage = acceptance.ends_outage;
                if let Some(since_ms) = acceptance.confirms_since_ms {
                    let since = now.checked_sub(between(since_ms, now_ms));
                    self.window.recovery.on_return(since, now);
                    if let Some(rate) = self.outage_arrivals.take() {
                        self.window.recovery.note_arrivals(rate);
                    }
                }
            }
            Verdict::DeadLetter => judgement.counts = true,
            Verdict::Retry { .. } => {
                self.failed_ms = Some(now_ms);
                if let Some(time) = ended.quiet_time(config) {
                    self.quiet_until = self.quiet_until.max(Some(later(clock, time)));
                } else if is_sent && !ended.is_gone(config) {
                    judgement.counts = self.outage.on_refused(sample, now_ms) && is_available;
                }
            }
        }
        judgement
    }

    fn quiet_until(&self, clock: Timestamp) -> Option<Timestamp> {
        self.quiet_until.filter(|until| *until > clock)
    }
}

fn between(start_ms: i64, end_ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(end_ms.saturating_sub(start_ms)).unwrap_or_default())
}

/// The point in time that is `time` after `at`.
pub(crate) fn later(at: Timestamp, time: Duration) -> Timestamp {
    let time_ms = i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
    Timestamp::from_millis(at.as_millis().saturating_add(time_ms))
}
