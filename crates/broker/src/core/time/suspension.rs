//! Measures for how long the machine was suspended. The monotonic clock stands still then, so a laptop that wakes up sees a jump
//! of the time of day.

use std::time::{Duration, Instant};

pub(crate) struct Suspension {
    at: Instant,
    uptime: Option<Duration>,
}

impl Suspension {
    pub(crate) fn from_now() -> Self {
        Self {
            at: Instant::now(),
            uptime: uptime(),
        }
    }

    /// The suspended time since the last call. Zero if the system does not tell.
    pub(crate) fn take(&mut self) -> Duration {
        let before = std::mem::replace(self, Self::from_now());
        let (Some(earlier), Some(later)) = (before.uptime, self.uptime) else {
            return Duration::ZERO;
        };
        later.saturating_sub(earlier + (self.at - before.at))
    }
}

/// Includes the time of suspensions.
fn uptime() -> Option<Duration> {
    let text = std::fs::read_to_string("/proc/uptime").ok()?;
    let seconds = text.split_whitespace().next()?.parse().ok()?;
    Duration::try_from_secs_f64(seconds).ok()
}
