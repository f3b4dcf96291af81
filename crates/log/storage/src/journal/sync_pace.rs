//! Limits how often the journal makes small writes.
//!
//! A write takes at least a page and a flush, however little it has, and wakes a thread of every node. A fast disk gives
//! changes no time to gather. So after a burst, small writes keep an interval, and each takes what has arrived meanwhile.

use std::time::Duration;

/// The padding of a write of this size does not matter.
const LARGE_BYTES_MIN: u64 = 32 << 10;
/// This many small writes may follow each other at once, after a quiet time.
const BURST_WRITES: u32 = 32;

#[derive(Debug, Default)]
pub(super) struct SyncPace {
    /// When all small writes so far would have ended, if each had taken its interval.
    paid_until: Duration,
}

impl SyncPace {
    pub(super) const fn is_small(bytes: u64) -> bool {
        bytes < LARGE_BYTES_MIN
    }

    pub(super) fn note_write(&mut self, bytes: u64, interval: Duration, now: Duration) {
        if Self::is_small(bytes) {
            // A shorter interval forgives the debt of a longer one.
            let debt_max = interval * BURST_WRITES;
            self.paid_until = self.paid_until.clamp(now, now + debt_max) + interval;
        }
    }

    /// How long the next write waits. Never longer than the interval.
    pub(super) fn delay(&self, interval: Duration, now: Duration) -> Duration {
        let debt = self.paid_until.saturating_sub(now);
        debt.saturating_sub(interval * BURST_WRITES).min(interval)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(2);
    const FAST: Duration = Duration::from_micros(100);

    /// The delays of 1,000 writes. Each is wanted `pause` after the start of the previous one.
    fn delays(bytes: u64, interval: Duration, pause: Duration) -> Vec<Duration> {
        let mut pace = SyncPace::default();
        let mut now = Duration::ZERO;
        let mut delays = Vec::new();
        for _ in 0..1_000 {
            let delay = pace.delay(interval, now);
            now += delay;
            pace.note_write(bytes, interval, now);
            now += pause;
            delays.push(delay);
        }
        delays
    }

    #[test]
    fn frequent_small_writes_keep_the_interval_after_a_burst() {
        let delays = delays(4_096, INTERVAL, FAST);
        assert!(delays[..32].iter().all(Duration::is_zero));
        assert!(delays[40..].iter().all(|delay| *delay == INTERVAL - FAST));
    }

    #[test]
    fn large_or_rare_writes_are_not_delayed() {
        for (bytes, interval, pause) in [
            (LARGE_BYTES_MIN, INTERVAL, FAST),
            (4_096, INTERVAL, INTERVAL),
            (4_096, Duration::ZERO, FAST),
        ] {
            assert!(delays(bytes, interval, pause).iter().all(Duration::is_zero));
        }
    }
}
