//! A clock that excludes the time for which this process was suspended.
//!
//! Ctrl-Z, `docker pause`, a laptop's sleep mode and the migration of a virtual machine suspend a process, but
//! the monotonic clock may continue. A node must not be considered unreachable because of a response that it
//! could not deliver in that time.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

const TICK: Duration = Duration::from_secs(1);
/// A running process does not miss its ticks by more than this.
const GAP_MAX: Duration = Duration::from_millis(1_500);

/// Ticks until it is dropped.
#[derive(Debug)]
pub(crate) struct AwakeClock {
    last_tick: Arc<Mutex<Tick>>,
    _ticking: AbortOnDropHandle<()>,
}

#[derive(Debug)]
struct Tick {
    at: Instant,
    /// Time awake at that tick.
    awake: Duration,
}

impl AwakeClock {
    pub(crate) fn start() -> Self {
        let first = Tick {
            at: Instant::now(),
            awake: Duration::ZERO,
        };
        let last_tick = Arc::new(Mutex::new(first));
        let ticks = Arc::clone(&last_tick);
        let ticking = tokio::spawn(async move {
            loop {
                sleep(TICK).await;
                let mut tick = ticks.lock();
                *tick = tick.next(Instant::now());
            }
        });
        Self {
            last_tick,
            _ticking: AbortOnDropHandle::new(ticking),
        }
    }

    /// Time since the start.
    pub(crate) fn now(&self) -> Duration {
        self.last_tick.lock().next(Instant::now()).awake
    }
}

impl Tick {
    fn next(&self, now: Instant) -> Self {
        let gap = now.saturating_duration_since(self.at);
        Self {
            at: now,
            awake: self.awake + gap.min(GAP_MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn awake_clock_advances_while_the_process_runs() {
        let clock = AwakeClock::start();
        // In no time: the clock stands still otherwise.
        sleep(Duration::from_millis(90_500)).await;
        assert_eq!(clock.now(), Duration::from_millis(90_500));
    }

    #[tokio::test(start_paused = true)]
    async fn awake_clock_skips_a_process_pause() {
        let clock = AwakeClock::start();
        // No task runs meanwhile.
        tokio::time::advance(Duration::from_secs(3_600)).await;
        assert!(clock.now() <= GAP_MAX + TICK, "{:?}", clock.now());
    }
}
