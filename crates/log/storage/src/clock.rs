//! The clock with which storage measures durations. Tests and simulations replace it.

use std::fmt::Debug;
use std::time::{Duration, Instant};

/// The time since a fixed moment before the first call. It never decreases.
pub trait MonotonicClock: Debug + Send + Sync {
    fn now(&self) -> Duration;
}

/// The monotonic clock of the operating system.
#[derive(Debug)]
pub struct RealClock {
    started: Instant,
}

impl RealClock {
    #[expect(
        clippy::new_without_default,
        reason = "starting a clock is an act, not a default"
    )]
    pub fn new() -> Self {
        Self {
            started: Instant::now(),
        }
    }
}

impl MonotonicClock for RealClock {
    fn now(&self) -> Duration {
        self.started.elapsed()
    }
}
