//! Limits the number of attempts per second.

use std::time::Duration;

use tokio::time::Instant;

/// Delays up to this one are made up for, or else the rate would be lower.
const DELAY_MADE_UP: Duration = Duration::from_millis(20);

pub(crate) struct Pace {
    next_start: Instant,
}

impl Pace {
    pub(crate) fn new(now: Instant) -> Self {
        Self { next_start: now }
    }

    /// Earliest start of the next attempt.
    pub(crate) fn next_start(&self) -> Instant {
        self.next_start
    }

    pub(crate) fn on_start(&mut self, now: Instant, rate: Option<f64>) {
        let Some(rate) = rate else {
            self.next_start = now;
            return;
        };
        let earliest = now.checked_sub(DELAY_MADE_UP).unwrap_or(now);
        self.next_start = self.next_start.max(earliest) + Duration::from_secs_f64(1.0 / rate);
    }
}
