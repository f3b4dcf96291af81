//! The delay before a capture that has failed starts again.

use std::time::Duration;

use tokio::time::Instant;

pub(crate) const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);
pub(crate) const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// Most failovers of a database are over within this time.
const FAILOVER_TIME: Duration = Duration::from_secs(60);

/// It doubles with each failure.
pub(crate) struct RetryDelay {
    delay: Duration,
    /// When a capture that was copying or streaming has ended.
    ran_until: Option<Instant>,
}

impl RetryDelay {
    pub(crate) fn new() -> Self {
        Self {
            delay: RETRY_DELAY_MIN,
            ran_until: None,
        }
    }

    pub(crate) fn note_end(&mut self, started: Instant, was_running: bool) {
        if started.elapsed() > RETRY_DELAY_MAX {
            self.reset();
        }
        if was_running {
            self.ran_until = Some(Instant::now());
        }
    }

    pub(crate) fn get(&self) -> Duration {
        self.delay
    }

    /// The delay after an error that can go away by itself. It stays short while the database may be failing over.
    pub(crate) fn after_transient_error(&mut self) -> Duration {
        if self
            .ran_until
            .is_some_and(|at| at.elapsed() < FAILOVER_TIME)
        {
            self.reset();
        }
        self.delay
    }

    pub(crate) fn reset(&mut self) {
        self.delay = RETRY_DELAY_MIN;
    }

    pub(crate) fn double(&mut self) {
        self.delay = (2 * self.delay).min(RETRY_DELAY_MAX);
    }
}
