//! The time by which old data is deleted. It is the cluster time without its recent jumps ahead.
//!
//! If all clocks jump ahead, the nodes agree on the wrong time, and would delete everything. Therefore deletion follows a jump only
//! after [`HOLD`], or when an operator confirms it. The nodes tell each other their deletion times, and adopt the latest: each of
//! them was reached without a jump, or confirmed.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use flotilla_types::Timestamp;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::agreed::{Reading, TOLERANCE_MS};

/// How long deletion ignores a jump. A stop of the node that seems to have lasted longer counts as a jump, too.
pub(crate) const HOLD: Duration = Duration::from_secs(24 * 3_600);
/// With more jumps than this, the last ones are combined.
const JUMPS_MAX: usize = 32;

/// A time that is safe for decisions to delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DeletionTime(Timestamp);

#[derive(Default)]
pub(crate) struct DeletionClock(Mutex<State>);

#[derive(Default)]
struct State {
    /// `None` until the state of the previous process has been read.
    last: Option<Reading>,
    /// Oldest first.
    jumps: Vec<Jump>,
    /// An operator has confirmed the time since the start of this process.
    is_confirmed: bool,
}

#[derive(Clone, Copy)]
struct Jump {
    /// Negative for a jump back.
    ahead_ms: i64,
    held_until: Instant,
}

impl DeletionTime {
    pub(crate) const fn get(self) -> Timestamp {
        self.0
    }
}

impl DeletionClock {
    /// `now` is the cluster time. Nothing is old before [`Self::start`].
    pub(crate) fn time(&self, now: Timestamp) -> DeletionTime {
        DeletionTime(now.minus_millis(self.lag(now).as_millis() as u64))
    }

    /// By how much deletion is behind `now`.
    pub(crate) fn lag(&self, now: Timestamp) -> Duration {
        let state = self.0.lock();
        let lag_ms = match state.last {
            Some(last) => state.held_ms().saturating_add(last.jump_ms(now)),
            None => now.as_millis(),
        };
        Duration::from_millis(lag_ms.try_into().unwrap_or(0))
    }

    /// `stored` is the last result of [`Self::encode`] in the previous process.
    pub(crate) fn start(&self, now: Timestamp, stored: Option<Bytes>) {
        let mut state = self.0.lock();
        state.last = Some(Reading::now(now));
        let Some(mut stored) = stored.filter(|bytes| bytes.len() >= 24) else {
            return;
        };
        let stopped_ms = now.as_millis().saturating_sub(stored.get_i64());
        let held_ms = stored.get_i64();
        let left = Duration::from_millis(stored.get_u64()).min(HOLD);
        state.add(held_ms, left);
        if stopped_ms < 0 || stopped_ms.unsigned_abs() > HOLD.as_millis() as u64 {
            state.add(stopped_ms, HOLD);
        }
    }

    /// Takes note of the cluster time. Returns by how many milliseconds it has jumped ahead.
    pub(crate) fn observe(&self, now: Timestamp) -> i64 {
        let mut state = self.0.lock();
        let Some(last) = state.last else { return 0 };
        state.last = Some(Reading::now(now));
        state.jumps.retain(|jump| Instant::now() < jump.held_until);
        let ahead_ms = last.jump_ms(now);
        state.add(ahead_ms, HOLD);
        ahead_ms
    }

    /// Takes over the deletion time of another node if it is later than the own one, or if the own one `is_uncertain`.
    pub(crate) fn adopt(&self, now: Timestamp, other: Timestamp, is_uncertain: bool) {
        self.observe(now);
        let mut state = self.0.lock();
        let lag_ms = now.as_millis().saturating_sub(other.as_millis());
        let gain_ms = state.held_ms().max(0).saturating_sub(lag_ms);
        if gain_ms > TOLERANCE_MS || (is_uncertain && gain_ms < -2 * TOLERANCE_MS) {
            let left = state.time_left().unwrap_or(HOLD);
            state.jumps.clear();
            // The report is a few seconds old, and the clocks may differ a little.
            if lag_ms > 2 * TOLERANCE_MS {
                state.add(lag_ms, left);
            }
        }
    }

    /// Makes `now` the deletion time. Returns by how much that was behind.
    pub(crate) fn confirm(&self, now: Timestamp) -> Duration {
        self.observe(now);
        let lag = self.lag(now);
        let mut state = self.0.lock();
        state.jumps.clear();
        state.is_confirmed = true;
        lag
    }

    pub(crate) fn is_confirmed(&self) -> bool {
        self.0.lock().is_confirmed
    }

    /// Records that this much of the last jump has really passed.
    pub(crate) fn note_passed(&self, passed_ms: i64) {
        let mut state = self.0.lock();
        if passed_ms > TOLERANCE_MS {
            state.add(-passed_ms, HOLD);
        }
    }

    /// The time until deletion has followed all jumps.
    pub(crate) fn time_left(&self) -> Duration {
        self.0.lock().time_left().unwrap_or_default()
    }

    /// The state as of the last observation, at `now`.
    pub(crate) fn encode(&self, now: Timestamp) -> Bytes {
        let state = self.0.lock();
        let mut out = BytesMut::new();
        out.put_i64(now.as_millis());
        out.put_i64(state.held_ms());
        out.put_u64(state.time_left().unwrap_or_default().as_millis() as u64);
        out.freeze()
    }
}

impl State {
    fn held_ms(&self) -> i64 {
        let jumps = self.jumps.iter();
        jumps.fold(0, |sum, jump| sum.saturating_add(jump.ahead_ms))
    }

    fn time_left(&self) -> Option<Duration> {
        Some(self.jumps.last()?.held_until - Instant::now())
    }

    /// A jump in the other direction corrects the last one.
    fn add(&mut self, mut ahead_ms: i64, hold: Duration) {
        if ahead_ms == 0 {
            return;
        }
        let is_full = self.jumps.len() >= JUMPS_MAX;
        let combined = |last: &mut Jump| is_full || last.ahead_ms.signum() != ahead_ms.signum();
        if let Some(last) = self.jumps.pop_if(combined) {
            ahead_ms = ahead_ms.saturating_add(last.ahead_ms);
        }
        if ahead_ms.unsigned_abs() > TOLERANCE_MS.unsigned_abs() {
            let held_until = Instant::now() + hold;
            self.jumps.push(Jump {
                ahead_ms,
                held_until,
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const HOUR_MS: i64 = 3_600_000;
    const START_HOURS: i64 = 500_000;

    fn at(hours: i64) -> Timestamp {
        Timestamp::from_millis((START_HOURS + hours) * HOUR_MS)
    }

    fn started(hours: i64, stored: Option<Bytes>) -> DeletionClock {
        let clock = DeletionClock::default();
        clock.start(at(hours), stored);
        clock
    }

    #[tokio::test(start_paused = true)]
    async fn jump_ahead_counts_only_after_a_day() {
        let clock = started(0, None);
        assert_eq!(clock.time(at(720)).get(), at(0), "before it is observed");
        clock.observe(at(720));
        advance(Duration::from_secs(23 * 3_600)).await;
        clock.observe(at(743));
        assert_eq!(clock.time(at(743)).get(), at(23));
        advance(Duration::from_secs(3_600)).await;
        clock.observe(at(744));
        assert_eq!(clock.time(at(744)).get(), at(744));
    }

    #[tokio::test(start_paused = true)]
    async fn jump_that_is_undone_leaves_no_lag() {
        for hours in [720, -720] {
            let clock = started(0, None);
            clock.observe(at(hours));
            assert_eq!(clock.time(at(hours)).get(), at(hours.min(0)));
            clock.observe(at(0));
            assert_eq!(clock.time(at(0)).get(), at(0));
            assert_eq!(clock.time_left(), Duration::ZERO);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn sleep_of_the_machine_leaves_no_lag() {
        let clock = started(0, None);
        clock.observe(at(720));
        clock.observe(at(728));
        clock.note_passed(8 * HOUR_MS);
        assert_eq!(clock.time(at(728)).get(), at(8));
    }

    #[tokio::test(start_paused = true)]
    async fn restart_keeps_the_lag_and_distrusts_a_long_stop() {
        let clock = started(0, None);
        let before = clock.encode(at(0));
        assert_eq!(started(5, Some(before.clone())).time(at(5)).get(), at(5));
        assert_eq!(started(720, Some(before)).time(at(720)).get(), at(0));
        clock.observe(at(3));
        let jumped = clock.encode(at(3));
        assert_eq!(started(4, Some(jumped.clone())).time(at(4)).get(), at(1));
        assert_eq!(started(0, Some(jumped)).time(at(0)).get(), at(0));
    }

    #[tokio::test(start_paused = true)]
    async fn confirmation_spreads_and_new_nodes_learn_the_lag() {
        let first = started(0, None);
        let second = started(0, None);
        first.observe(at(720));
        second.observe(at(720));
        let new = started(720, None);
        new.adopt(at(720), first.time(at(720)).get(), true);
        assert_eq!(new.time(at(720)).get(), at(0));
        assert_eq!(first.confirm(at(720)), Duration::from_secs(720 * 3_600));
        first.adopt(at(720), second.time(at(720)).get(), false);
        second.adopt(at(720), first.time(at(720)).get(), false);
        assert_eq!(second.time(at(720)).get(), at(720));
    }
}
