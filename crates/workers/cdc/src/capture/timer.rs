//! The due time of periodic work.

use std::time::Duration;

use tokio::time::Instant;

pub(super) struct Timer {
    due: Instant,
}

impl Timer {
    pub(super) fn at(due: Instant) -> Self {
        Self { due }
    }

    /// Returns whether the work is due. If so, it is due again after `interval`.
    pub(super) fn fire(&mut self, now: Instant, interval: Duration) -> bool {
        let is_due = now >= self.due;
        if is_due {
            self.due = now + interval;
        }
        is_due
    }
}
