//! Limits the number of open requests to an endpoint, and suspends requests while the endpoint is down.

use std::time::Duration;

use tokio::time::Instant;

use super::recovery::Recovery;
use crate::endpoint::Health;
use crate::progress::MessagePlace;

/// Initial limit of open requests.
const START: f64 = 8.0;
/// Period over which the failure rate is measured.
const FAILURE_RATE_PERIOD: Duration = Duration::from_secs(10);
/// Minimum number of attempts for a meaningful failure rate.
const ATTEMPTS_MIN: u32 = 20;
/// Number of failures in a row that show that the endpoint is down, at any rate of attempts.
const ROW_MIN: u32 = 5;
/// Minimum duration of such a row. A busy endpoint that is overloaded for a moment only gets fewer requests.
const ROW_LASTS_MIN: Duration = Duration::from_secs(5);
const OPEN_MIN: Duration = Duration::from_secs(1);
const OPEN_MAX: Duration = Duration::from_secs(30);

/// Adapts the number of open requests: it grows with accepted messages and is halved after failures. While the
/// endpoint is down, only single probe requests are sent.
#[derive(Debug)]
pub(crate) struct Window {
    limit: f64,
    max: f64,
    halved_at: Option<Instant>,
    period_since: Instant,
    attempts: u32,
    failures: u32,
    /// The failures since the last response.
    row: Option<Row>,
    breaker: Breaker,
    pub(super) recovery: Recovery,
}

/// Failures in a row.
#[derive(Clone, Copy, Debug)]
struct Row {
    since: Instant,
    count: u32,
    /// The message of the first failure.
    message: MessagePlace,
    has_other_messages: bool,
    /// Whether a connection was opened at least once.
    was_reached: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Breaker {
    Closed,
    /// No attempts until this time, then a single probe.
    Open {
        until: Instant,
        delay: Duration,
    },
    /// The probe is in progress.
    Probing {
        delay: Duration,
    },
}

impl Row {
    /// Whether the endpoint is down. A single message can make an endpoint hang or crash. It must use up its attempts,
    /// or else it would hold up the messages that wait for it.
    fn shows_outage(&self, now: Instant) -> bool {
        self.count >= ROW_MIN
            && now.duration_since(self.since) >= ROW_LASTS_MIN
            && (self.has_other_messages || !self.was_reached)
    }
}

impl Window {
    pub(crate) fn new(max: u32, now: Instant) -> Self {
        let max = f64::from(max);
        Self {
            limit: START.min(max),
            max,
            halved_at: None,
            period_since: now,
            attempts: 0,
            failures: 0,
            row: None,
            breaker: Breaker::Closed,
            recovery: Recovery::new(now),
        }
    }

    /// Forgets all failures, and ends the limit after an outage.
    pub(crate) fn reset(&mut self, now: Instant) {
        self.limit = self.limit.max(START.min(self.max));
        (self.period_since, self.attempts, self.failures) = (now, 0, 0);
        (self.row, self.breaker) = (None, Breaker::Closed);
        self.recovery.lift(now);
    }

    pub(crate) fn set_max(&mut self, max: u32) {
        self.max = f64::from(max);
        self.limit = self.limit.min(self.max);
    }

    /// Maximum number of open requests at this time.
    pub(crate) fn size(&self, now: Instant) -> usize {
        match self.breaker {
            Breaker::Closed => self.limit as usize,
            Breaker::Open { until, .. } => usize::from(now >= until),
            Breaker::Probing { .. } => 1,
        }
    }

    /// When the endpoint is probed next, if it is down.
    pub(crate) fn closed_until(&self) -> Option<Instant> {
        match self.breaker {
            Breaker::Open { until, .. } => Some(until),
            Breaker::Closed | Breaker::Probing { .. } => None,
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.breaker != Breaker::Closed
    }

    pub(crate) fn on_start(&mut self) {
        if let Breaker::Open { delay, .. } = self.breaker {
            self.breaker = Breaker::Probing { delay };
        }
    }

    /// Records the outcome of an attempt. Returns false if the endpoint was already known to be down, in which
    /// case the attempt does not count for the message.
    pub(crate) fn on_end(&mut self, message: MessagePlace, health: Health, now: Instant) -> bool {
        if now.duration_since(self.period_since) >= FAILURE_RATE_PERIOD {
            (self.period_since, self.attempts, self.failures) = (now, 0, 0);
        }
        self.attempts += 1;
        let down_since = self.row.map(|row| row.since);
        self.note_row(message, health, now);
        match (health, self.breaker) {
            (Health::Accepts | Health::Refuses, Breaker::Closed) => {
                if health == Health::Accepts {
                    self.recovery.on_response(now);
                    self.limit = (self.limit + 1.0 / self.limit.sqrt()).min(self.max);
                } else {
                    self.recovery.on_failure();
                }
                true
            }
            (Health::Accepts | Health::Refuses, Breaker::Open { .. } | Breaker::Probing { .. }) => {
                self.recovery.on_return(down_since, now);
                self.breaker = Breaker::Closed;
                self.limit = START.min(self.max);
                (self.period_since, self.attempts, self.failures) = (now, 0, 0);
                true
            }
            (Health::Unavailable | Health::Unreachable, Breaker::Closed) => {
                self.failures += 1;
                self.halve(now);
                let fails_often =
                    self.attempts >= ATTEMPTS_MIN && self.failures * 2 >= self.attempts;
                if fails_often || self.row.is_some_and(|row| row.shows_outage(now)) {
                    self.open(OPEN_MIN, now);
                }
                true
            }
            (Health::Unavailable | Health::Unreachable, Breaker::Probing { delay }) => {
                self.open((delay * 2).min(OPEN_MAX), now);
                false
            }
            (Health::Unavailable | Health::Unreachable, Breaker::Open { .. }) => false,
        }
    }

    fn note_row(&mut self, message: MessagePlace, health: Health, now: Instant) {
        if matches!(health, Health::Accepts | Health::Refuses) {
            self.row = None;
            return;
        }
        self.recovery.on_failure();
        let row = self.row.get_or_insert(Row {
            since: now,
            count: 0,
            message,
            has_other_messages: false,
            was_reached: false,
        });
        row.count += 1;
        row.has_other_messages |= row.message != message;
        row.was_reached |= health == Health::Unavailable;
    }

    /// Halves the limit, once for each burst of failures.
    fn halve(&mut self, now: Instant) {
        let is_same_burst = |at: Instant| now.duration_since(at) < Duration::from_secs(1);
        if !self.halved_at.is_some_and(is_same_burst) {
            self.limit = (self.limit / 2.0).max(1.0);
            self.halved_at = Some(now);
        }
    }

    fn open(&mut self, delay: Duration, now: Instant) {
        let until = now + delay;
        self.breaker = Breaker::Open { until, delay };
    }
}

#[cfg(test)]
mod tests {
    use flotilla_types::{Offset, PartitionIndex};

    use super::*;
    use crate::progress::{Origin, Source};

    fn message(offset: u64) -> MessagePlace {
        MessagePlace {
            source: Source {
                origin: Origin::Topic,
                partition: PartitionIndex::new(0),
            },
            offset: Offset::new(offset),
        }
    }

    /// Whether the breaker is open after these attempts, with the messages and outcomes, two seconds apart.
    fn opens_after(attempts: impl IntoIterator<Item = (u64, Health)>) -> bool {
        let mut now = Instant::now();
        let mut window = Window::new(64, now);
        for (offset, health) in attempts {
            now += Duration::from_secs(2);
            window.on_end(message(offset), health, now);
        }
        window.is_open()
    }

    #[test]
    fn window_grows_with_successes_and_halves_once_per_burst_of_failures() {
        let now = Instant::now();
        let mut window = Window::new(64, now);
        assert_eq!(window.size(now), 8);
        for _ in 0..1_000 {
            assert!(window.on_end(message(0), Health::Accepts, now));
        }
        assert_eq!(window.size(now), 64);
        for offset in 0..9 {
            window.on_end(message(offset), Health::Unavailable, now);
        }
        assert_eq!(window.size(now), 32, "a short burst opens no breaker");
    }

    #[test]
    fn open_breaker_permits_single_probes_that_do_not_count() {
        let start = Instant::now();
        let mut window = Window::new(64, start);
        for _ in 0..ATTEMPTS_MIN {
            assert!(window.on_end(message(0), Health::Unavailable, start));
        }
        assert!(window.is_open());
        assert_eq!(window.size(start), 0);
        let mut now = start;
        for _ in 0..8 {
            now = window.closed_until().unwrap();
            assert_eq!(window.size(now), 1);
            window.on_start();
            assert!(!window.on_end(message(0), Health::Unavailable, now));
        }
        assert_eq!(window.closed_until().unwrap() - now, OPEN_MAX);
        now = window.closed_until().unwrap();
        window.on_start();
        assert!(window.on_end(message(0), Health::Accepts, now));
        assert!(!window.is_open() && window.size(now) == 8);
    }

    #[test]
    fn consecutive_failures_open_the_breaker_unless_one_message_causes_them() {
        use Health::{Accepts, Unavailable, Unreachable};
        let row = |health| (0..5).map(move |offset| (offset, health));
        assert!(opens_after(row(Unavailable)));
        assert!(!opens_after(row(Unavailable).take(4)));
        assert!(opens_after([(7, Unreachable); 5]), "even for one message");

        let hangs = [(7, Unavailable); 50];
        assert!(!opens_after(hangs), "the message uses up its attempts");
        let crashes = [(7, Unavailable), (7, Unreachable), (7, Unreachable)];
        assert!(!opens_after(crashes.into_iter().cycle().take(50)));
        let others_arrive = [(7, Unavailable), (8, Accepts), (7, Unavailable)];
        assert!(!opens_after(others_arrive.into_iter().cycle().take(50)));
        assert!(opens_after(hangs.into_iter().chain([(8, Unavailable)])));
    }
}
