//! Limits the rate at which a node sends entries that it must read from disk.
//!
//! Followers that keep up are served from memory. A follower that needs entries from disk is catching up, and must
//! not slow down current reads and writes on the processor, the disk and the network. Therefore the rate has a
//! maximum. Below the maximum, it depends on the load of the node, measured as the delay with which a task is
//! scheduled. While tasks are late, the rate is halved repeatedly, down to a minimum. Afterwards it grows slowly.
//! (LEDBAT, RFC 6817, uses the same idea for background transport.) The rate is never less than twice the rate at
//! which the node receives new data, even if that exceeds the maximum. Otherwise a follower might never catch up.
//! Each further follower of the same group needs the new data once more.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// Unused capacity is lost after this time.
const BURST: Duration = Duration::from_millis(50);
/// Every request waits at least this long, to measure the scheduling delay.
const PROBE: Duration = Duration::from_millis(2);
/// A node whose tasks are scheduled later than this is overloaded.
const LAG_MAX: Duration = Duration::from_millis(5);
/// Factor by which the rate grows after each request that was not late.
const GROWTH: f64 = 1.05;
/// Ratio between the maximum and the minimum rate.
const RANGE: f64 = 6.0;
/// One stall delays many tasks at the same time. Within this interval, the rate is reduced only once.
const CUT_INTERVAL: Duration = Duration::from_millis(100);
/// Interval at which the rate of new data is measured.
const INTAKE_INTERVAL: Duration = Duration::from_secs(1);

/// A rate that all groups of a node share. Clones share it too.
#[derive(Clone)]
pub(crate) struct Pace {
    /// Maximum in bytes per second. Zero means no limit.
    most: u64,
    /// Number of bytes that all groups of the node have appended.
    taken_in: Arc<AtomicU64>,
    state: Arc<Mutex<State>>,
    /// Each follower of the group holds a weak reference while it waits.
    waiting: Arc<()>,
}

struct State {
    /// Bytes per second.
    rate: f64,
    /// The time at which the next bytes may be sent.
    next: Instant,
    cut_at: Option<Instant>,
    intake: Intake,
}

/// The rate at which the node receives new data.
struct Intake {
    /// Bytes per second in the previous interval.
    rate: f64,
    /// Number of appended bytes at the start of the current interval.
    bytes_before: u64,
    since: Instant,
}

impl Pace {
    /// Zero means no limit.
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        let state = State {
            rate: bytes_per_second as f64,
            next: Instant::now(),
            cut_at: None,
            intake: Intake {
                rate: 0.0,
                bytes_before: 0,
                since: Instant::now(),
            },
        };
        Self {
            most: bytes_per_second,
            taken_in: Arc::default(),
            state: Arc::new(Mutex::new(state)),
            waiting: Arc::default(),
        }
    }

    /// The same rate, for the followers of another group.
    pub(crate) fn for_group(&self) -> Self {
        Self {
            waiting: Arc::default(),
            ..self.clone()
        }
    }

    /// Records that the node has received this many bytes of new data.
    pub(crate) fn note_intake(&self, bytes: usize) {
        self.taken_in.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Waits until `bytes` may be sent.
    pub(crate) async fn take(&self, bytes: usize) {
        if self.most > 0 {
            let _waits = Arc::downgrade(&self.waiting);
            let now = Instant::now();
            let turn = self.reserve(bytes, now).max(now + PROBE);
            sleep_until(turn).await;
            self.adapt(turn.elapsed(), Instant::now());
        }
    }

    fn reserve(&self, bytes: usize, now: Instant) -> Instant {
        let mut state = self.state.lock();
        let seconds = bytes as f64 / state.rate;
        let earliest = now.checked_sub(BURST).unwrap_or(now);
        let turn = state.next.max(earliest);
        state.next = turn + Duration::from_secs_f64(seconds);
        turn
    }

    /// Adapts the rate to the delay of a task.
    fn adapt(&self, lag: Duration, now: Instant) {
        let mut state = self.state.lock();
        if lag <= LAG_MAX {
            state.rate *= GROWTH;
        } else if state.cut_at.is_none_or(|at| now >= at + CUT_INTERVAL) {
            state.rate /= 2.0;
            state.cut_at = Some(now);
        }
        let taken_in = self.taken_in.load(Ordering::Relaxed);
        state.intake.observe(taken_in, now);
        let followers = Arc::weak_count(&self.waiting).max(1) as f64;
        let (most, enough) = (self.most as f64, (followers + 1.0) * state.intake.rate);
        state.rate = state.rate.min(most).max(most / RANGE).max(enough);
    }
}

impl Intake {
    fn observe(&mut self, bytes: u64, now: Instant) {
        let elapsed = now.saturating_duration_since(self.since);
        if elapsed >= INTAKE_INTERVAL {
            self.rate = (bytes - self.bytes_before) as f64 / elapsed.as_secs_f64();
            (self.bytes_before, self.since) = (bytes, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn rate_is_enforced_and_idle_time_is_not_saved_up() {
        let pace = Pace::new(1_000);
        let start = Instant::now() + Duration::from_secs(1);
        let second = Duration::from_secs(1);
        assert!(pace.reserve(1_000, start) <= start);
        assert_eq!(pace.reserve(500, start), start + second - BURST);
        let third = pace.reserve(500, start);
        assert_eq!(third, start + second + second / 2 - BURST);
        let late = start + 100 * second;
        assert_eq!(pace.reserve(1_000, late), late - BURST);
        assert_eq!(pace.reserve(1_000, late), late + second - BURST);
    }

    #[test]
    fn rate_falls_while_tasks_are_late_and_then_recovers() {
        let pace = Pace::new(6_000);
        let second = Duration::from_secs(1);
        // The time for 6,000 bytes at the current rate.
        let time = || {
            let start = Instant::now() + second;
            pace.reserve(6_000, start);
            let taken = pace.state.lock().next + BURST - start;
            pace.state.lock().next = Instant::now();
            taken
        };
        assert_eq!(time(), second);
        let mut now = Instant::now();
        for _ in 0..3 {
            pace.adapt(second, now);
        }
        assert_eq!(time(), 2 * second);
        for _ in 0..10 {
            now += CUT_INTERVAL;
            pace.adapt(second, now);
        }
        assert_eq!(time(), 6 * second);
        for _ in 0..100 {
            pace.adapt(Duration::ZERO, now);
        }
        assert_eq!(time(), second);
    }

    #[test]
    fn catch_up_rate_exceeds_the_intake_rate() {
        let pace = Pace::new(6_000);
        pace.note_intake(20_000);
        let later = Instant::now() + Duration::from_secs(2);
        pace.adapt(Duration::from_secs(1), later);
        let rate = pace.state.lock().rate;
        assert!((19_000.0..=20_100.0).contains(&rate), "{rate}");
    }

    #[tokio::test]
    async fn each_follower_of_a_group_gets_more_than_the_intake_rate() {
        let pace = Pace::new(6_000).for_group();
        let mut followers = [(); 3].map(|()| Box::pin(pace.take(1_000)));
        for follower in &mut followers {
            assert_eq!(follower.now_or_never(), None);
        }
        pace.note_intake(20_000);
        pace.adapt(Duration::ZERO, Instant::now() + Duration::from_secs(2));
        let rate = pace.state.lock().rate;
        assert!(rate > 30_000.0, "{rate}");
    }

    #[test]
    fn without_a_limit_nothing_waits() {
        let waited = Pace::new(0).take(usize::MAX).now_or_never();
        assert_eq!(waited, Some(()));
    }
}
