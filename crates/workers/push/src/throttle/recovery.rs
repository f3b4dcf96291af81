//! Limits the rate of attempts after an outage of the endpoint, so that the waiting messages do not overload it again.
//!
//! The limit is a multiple of the rate before the outage, or of the rate at which messages arrived meanwhile. The messages
//! of an outage are therefore delivered within twice its duration. The limit ends then in any case, because more messages
//! may arrive than it allows.

use std::collections::VecDeque;
use std::time::Duration;

use flotilla_client::Timestamp;
use tokio::time::Instant;

use crate::progress::CatchUp;

/// The limit as a multiple of the usual rate.
const FACTOR: f64 = 1.56;
/// How long the limit applies, as a multiple of the duration of the outage.
const LASTS: u32 = 2;
/// How long the limit still applies when only the messages of one second wait. It takes so long to deliver them.
const REST: Duration = Duration::from_secs(3);
/// Attempts per second that are harmless to any endpoint.
const RATE_MIN: f64 = 10.0;
/// The usual rate is the average of the last periods.
const PERIOD: Duration = Duration::from_secs(5);
const PERIODS_MAX: usize = 12;
/// An outage ends the current period. The rate of a shorter one would be too high.
const PERIOD_MIN: Duration = Duration::from_secs(1);
const OUTAGE_MIN: Duration = Duration::from_secs(1);

/// The latest measurement counts only if it is this much later than the one from before the outage.
const MEASURED_OVER_MIN: Duration = Duration::from_secs(1);
/// Number of messages after which earlier results of the filter count half.
const FILTERED_MAX: u32 = 1_000;

#[derive(Debug)]
pub(crate) struct Recovery {
    /// Responses per second in the last periods.
    rates: VecDeque<f64>,
    period_since: Instant,
    responses: u32,
    latest: Option<Arrived>,
    /// The latest measurement before the outage, or the first one of this node.
    before: Option<Arrived>,
    /// Since when the endpoint is down, if a previous node has noticed it.
    down_since: Option<Instant>,
    selected: u32,
    filtered: u32,
    limit: Option<Limit>,
}

/// Number of messages that have arrived until a point in time.
#[derive(Clone, Copy, Debug)]
struct Arrived {
    at: Instant,
    count: u64,
}

/// Applies until the messages of the outage are delivered, or until it has lasted long enough for that.
#[derive(Clone, Copy, Debug)]
struct Limit {
    /// Responses per second before the outage.
    responses: f64,
    /// Messages per second that arrived during the outage, including those that the filter does not select. `None` until it
    /// is measured.
    arrivals: Option<f64>,
    until: Instant,
}

impl Recovery {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            rates: VecDeque::new(),
            period_since: now,
            responses: 0,
            latest: None,
            before: None,
            down_since: None,
            selected: 0,
            filtered: 0,
            limit: None,
        }
    }

    /// The endpoint was already down for this time when the node took over.
    pub(crate) fn note_outage(&mut self, duration: Duration, now: Instant) {
        self.down_since = now.checked_sub(duration);
    }

    /// Applies the limit of a predecessor.
    pub(crate) fn resume(&mut self, limit: CatchUp, now: Instant, clock: Timestamp) {
        let left = limit.until_ms.saturating_sub(clock.as_millis());
        let left = Duration::from_millis(u64::try_from(left).unwrap_or_default());
        self.limit = now.checked_add(left).map(|until| Limit {
            responses: limit.usual_rate as f64 / 1_000.0,
            arrivals: Some(0.0),
            until,
        });
    }

    pub(crate) fn limit(&self, now: Instant, clock: Timestamp) -> Option<CatchUp> {
        let limit = self.limit.filter(|limit| limit.arrivals.is_some())?;
        let left = i64::try_from(limit.until.duration_since(now).as_millis()).unwrap_or(i64::MAX);
        Some(CatchUp {
            usual_rate: (self.usual(limit) * 1_000.0) as u64,
            until_ms: clock.as_millis().saturating_add(left),
        })
    }

    /// Maximum number of attempts per second.
    pub(crate) fn rate_max(&self) -> Option<f64> {
        self.limit.map(|limit| FACTOR * self.usual(limit))
    }

    /// When the limit ends at the latest.
    pub(crate) fn until(&self) -> Option<Instant> {
        self.limit.map(|limit| limit.until)
    }

    /// Ends the limit, and forgets the outage.
    pub(crate) fn lift(&mut self, now: Instant) {
        (self.limit, self.down_since, self.before) = (None, None, None);
        (self.period_since, self.responses) = (now, 0);
    }

    /// The endpoint accepts a message, as usual.
    pub(crate) fn on_response(&mut self, now: Instant) {
        if self.down_since.is_some() {
            return self.on_return(None, now);
        }
        if self.limit.is_some() {
            return;
        }
        self.before = None;
        self.responses += 1;
        if now.duration_since(self.period_since) >= PERIOD {
            self.end_period(now);
        }
    }

    pub(crate) fn on_failure(&mut self) {
        self.before = self.before.or(self.latest);
    }

    /// The endpoint responds again, after failures since this time.
    pub(crate) fn on_return(&mut self, failing_since: Option<Instant>, now: Instant) {
        let since = failing_since
            .into_iter()
            .chain(self.down_since.take())
            .min();
        let since = since.unwrap_or(now);
        if self.limit.is_none() {
            self.end_period(since);
        }
        let limit = Limit {
            responses: self.rates.iter().sum::<f64>() / self.rates.len().max(1) as f64,
            arrivals: self.arrivals(),
            until: now + now.duration_since(since).max(OUTAGE_MIN) * LASTS,
        };
        // The messages of an earlier outage may still wait.
        let earlier = self.limit.unwrap_or(limit);
        let arrivals = limit.arrivals.into_iter().chain(earlier.arrivals);
        self.limit = Some(Limit {
            responses: limit.responses.max(earlier.responses),
            arrivals: arrivals.reduce(f64::max),
            until: limit.until.max(earlier.until),
        });
        if limit.arrivals.is_some() {
            self.before = None;
        }
    }

    /// This many messages per second have arrived during the outage to which the limit belongs.
    pub(super) fn note_arrivals(&mut self, rate: f64) {
        if let Some(limit) = &mut self.limit {
            limit.arrivals = Some(limit.arrivals.unwrap_or_default().max(rate));
        }
    }

    /// Ends the limit when hardly any messages wait, or when it has expired.
    /// `arrived` is the number of messages so far, from any start.
    pub(crate) fn note_lag(&mut self, messages: u64, arrived: u64, now: Instant) {
        self.latest = Some(Arrived {
            at: now,
            count: arrived,
        });
        if messages as f64 * self.selected_share() <= RATE_MIN {
            // No messages wait because of the outage.
            self.down_since = None;
        }
        let is_unknown = self.limit.is_some_and(|limit| limit.arrivals.is_none());
        if self.down_since.is_some() || is_unknown {
            self.before = self.before.or(self.latest);
        }
        let arrivals = self.arrivals();
        if let Some(limit) = self.limit.as_mut().filter(|_| is_unknown)
            && arrivals.is_some()
        {
            (limit.arrivals, self.before) = (arrivals, None);
        }
        let waiting = messages as f64 * self.selected_share();
        let is_nearly_over = self.limit.is_some_and(|limit| waiting <= self.usual(limit));
        if let Some(limit) = self.limit.as_mut().filter(|_| is_nearly_over) {
            limit.until = limit.until.min(now + REST);
        }
        if self
            .limit
            .is_some_and(|limit| messages == 0 || now >= limit.until)
        {
            self.limit = None;
            (self.period_since, self.responses) = (now, 0);
        }
    }

    /// Records whether the filter of the subscription selects a message. Only selected messages are attempted.
    pub(crate) fn note_filtered(&mut self, is_selected: bool) {
        self.filtered += 1;
        self.selected += u32::from(is_selected);
        if self.filtered == FILTERED_MAX {
            (self.selected, self.filtered) = (self.selected / 2, self.filtered / 2);
        }
    }

    /// The filter has changed.
    pub(crate) fn forget_filtered(&mut self) {
        (self.selected, self.filtered) = (0, 0);
    }

    fn selected_share(&self) -> f64 {
        f64::from(self.selected + 1) / f64::from(self.filtered + 1)
    }

    /// Attempts per second that the endpoint is used to.
    fn usual(&self, limit: Limit) -> f64 {
        let arrivals = limit.arrivals.unwrap_or_default() * self.selected_share();
        limit.responses.max(arrivals).max(RATE_MIN)
    }

    /// Messages that arrived per second during the outage, if it has been measured for long enough.
    pub(super) fn arrivals(&self) -> Option<f64> {
        let (before, latest) = (self.before?, self.latest?);
        let duration = latest.at.duration_since(before.at);
        let count = latest.count - before.count;
        (duration >= MEASURED_OVER_MIN).then(|| count as f64 / duration.as_secs_f64())
    }

    fn end_period(&mut self, at: Instant) {
        let lasted = at.duration_since(self.period_since).max(PERIOD_MIN);
        self.rates
            .push_back(f64::from(self.responses) / lasted.as_secs_f64());
        if self.rates.len() > PERIODS_MAX {
            self.rates.pop_front();
        }
        (self.period_since, self.responses) = (at, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An endpoint and its messages, second by second.
    struct Simulation {
        recovery: Recovery,
        now: Instant,
        arrived: u64,
        lag: f64,
    }

    impl Simulation {
        fn new() -> Self {
            // Instants before the start of the machine do not exist.
            let now = Instant::now() + Duration::from_secs(100_000);
            Self {
                recovery: Recovery::new(now),
                now,
                arrived: 0,
                lag: 0.0,
            }
        }

        /// One second with this many new messages. Meanwhile, the endpoint gets as many as the limit allows, or none.
        fn second(&mut self, messages: u64, is_up: bool) {
            let attempts = match self.recovery.rate_max() {
                _ if !is_up => 0.0,
                Some(limit) => limit.min(self.lag + messages as f64),
                None => self.lag + messages as f64,
            };
            if !is_up {
                self.recovery.on_failure();
            }
            for nth in 0..attempts as u32 {
                let at = self.now + Duration::from_secs(1) * nth / attempts as u32;
                self.recovery.on_response(at);
            }
            self.now += Duration::from_secs(1);
            self.arrived += messages;
            self.lag += messages as f64 - attempts;
            self.note_lag();
        }

        fn note_lag(&mut self) {
            let lag = self.lag as u64;
            self.recovery.note_lag(lag, self.arrived, self.now);
        }

        /// Ends an outage of this many seconds, as far as this node has seen it.
        fn return_after(&mut self, seconds: u64) {
            let since = self.now - Duration::from_secs(seconds);
            self.recovery.on_return(Some(since), self.now);
        }
    }

    #[test]
    fn rate_after_an_outage_is_limited_until_the_lag_is_gone() {
        let mut simulation = Simulation::new();
        (0..60).for_each(|_| simulation.second(200, true));
        assert_eq!(simulation.recovery.rate_max(), None);
        (0..600).for_each(|_| simulation.second(200, false));
        simulation.return_after(600);
        let mut caught_up_after_s = 0;
        while let Some(limit) = simulation.recovery.rate_max() {
            assert!(limit > 300.0 && limit < 320.0, "{limit}");
            simulation.second(200, true);
            caught_up_after_s += 1;
        }
        assert!(caught_up_after_s < 1_200, "{caught_up_after_s}");
        assert!(simulation.lag < 1.0, "{} are sent at once", simulation.lag);
    }

    #[test]
    fn a_quiet_subscription_catches_up_at_once() {
        let mut simulation = Simulation::new();
        (0..8).for_each(|_| simulation.second(1, false));
        simulation.return_after(3_600);
        assert!(simulation.recovery.rate_max() > Some(10.0));
        simulation.second(1, true);
        assert_eq!(simulation.recovery.rate_max(), None);
    }

    #[test]
    fn usual_rate_is_known_soon_after_a_takeover() {
        let mut simulation = Simulation::new();
        (0..4).for_each(|_| simulation.second(200, true));
        simulation.return_after(0);
        assert!(simulation.recovery.rate_max() > Some(200.0));
    }

    #[test]
    fn the_limit_ends_even_if_more_messages_arrive_than_it_allows() {
        let mut simulation = Simulation::new();
        (0..60).for_each(|_| simulation.second(1, false));
        simulation.return_after(60);
        let seconds = (1..).find(|_| {
            simulation.second(1_000, true);
            simulation.recovery.rate_max().is_none()
        });
        assert_eq!(seconds, Some(120));
    }

    /// The messages of a pause, a rewind or an earlier outage have not arrived during this one.
    #[test]
    fn only_messages_that_arrive_during_an_outage_count() {
        let mut simulation = Simulation::new();
        simulation.lag = 360_000.0;
        simulation.note_lag();
        (0..7).for_each(|_| simulation.second(100, false));
        simulation.return_after(7);
        let limit = simulation.recovery.rate_max().unwrap();
        assert!(limit > 150.0 && limit < 160.0, "{limit}");
    }

    #[test]
    fn filtered_messages_do_not_count() {
        let mut simulation = Simulation::new();
        for nth in 0..5_000 {
            simulation.recovery.note_filtered(nth % 50 == 0);
        }
        (0..600).for_each(|_| simulation.second(1_000, false));
        simulation.return_after(600);
        let limit = simulation.recovery.rate_max().unwrap();
        assert!(limit > 28.0 && limit < 36.0, "{limit}");
    }

    #[test]
    fn a_short_failure_does_not_end_the_limit_of_a_long_outage() {
        let mut simulation = Simulation::new();
        (0..600).for_each(|_| simulation.second(200, false));
        simulation.return_after(600);
        let limit = simulation.recovery.rate_max();
        (0..100).for_each(|_| simulation.second(0, true));
        simulation.second(0, false);
        simulation.return_after(1);
        simulation.second(0, true);
        assert_eq!(simulation.recovery.rate_max(), limit);
    }

    #[test]
    fn takeover_at_the_end_of_an_outage_measures_the_usual_rate() {
        let mut simulation = Simulation::new();
        simulation
            .recovery
            .note_outage(Duration::from_secs(600), simulation.now);
        simulation.lag = 120_000.0;
        simulation.recovery.on_response(simulation.now);
        (0..3).for_each(|_| simulation.second(200, true));
        let limit = simulation.recovery.rate_max().unwrap();
        assert!(limit > 300.0 && limit < 320.0, "{limit}");
    }

    #[test]
    fn old_refusal_does_not_limit_the_rate() {
        let mut simulation = Simulation::new();
        let refused = Duration::from_secs(43_200);
        simulation.recovery.note_outage(refused, simulation.now);
        (0..20).for_each(|_| simulation.second(0, false));
        simulation.second(1_000, true);
        assert_eq!(simulation.recovery.rate_max(), None);
    }

    #[test]
    fn successor_keeps_the_limit() {
        let mut simulation = Simulation::new();
        (0..600).for_each(|_| simulation.second(200, false));
        simulation.return_after(600);
        let clock = Timestamp::from_millis(5_000);
        let limit = simulation.recovery.limit(simulation.now, clock).unwrap();
        let mut successor = Recovery::new(simulation.now);
        successor.resume(limit, simulation.now, clock);
        assert_eq!(successor.rate_max(), simulation.recovery.rate_max());
        assert!(
            successor
                .limit(simulation.now, clock)
                .unwrap()
                .is_like(&limit)
        );
        successor.note_lag(100_000, 0, simulation.now + Duration::from_secs(1_200));
        assert_eq!(successor.rate_max(), None);
    }

    #[test]
    fn takeover_during_an_outage_keeps_its_duration() {
        let mut simulation = Simulation::new();
        let outage = Duration::from_secs(590);
        simulation.recovery.note_outage(outage, simulation.now);
        // Earlier ones were moved to the dead-letter topic.
        simulation.lag = 1_000.0;
        (0..10).for_each(|_| simulation.second(200, false));
        simulation.recovery.on_return(None, simulation.now);
        let limit = simulation.recovery.rate_max().unwrap();
        assert!(limit > 300.0 && limit < 320.0, "{limit}");
        (0..1_100).for_each(|_| simulation.second(200, true));
        assert!(simulation.recovery.rate_max().is_none());
    }
}
