//! The cluster time: the time on which a majority of the nodes agrees.
//!
//! Records are deleted by age, so a single wrong clock could delete records that the other nodes keep.
//! Therefore, nodes exchange their clock values. A node whose clock differs from the majority corrects its time
//! accordingly, and does not lead partitions that other nodes can lead. Without a majority, no records are
//! deleted by age.
//!
//! A jump of the node's clock counts only when a majority agrees with it. One log entry from the future would make a
//! partition forget its message ids and producers.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use flotilla_types::Timestamp;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Maximum difference between clocks that count as equal, in milliseconds.
pub(super) const TOLERANCE_MS: i64 = 10_000;
/// How long the agreed time must have run evenly before clocks of partitions are set back to it. After a power failure
/// the clocks of all nodes can be in the past until they are synchronized.
const STEADY_MIN: Duration = Duration::from_secs(600);
/// How long a jump of the agreed time may still be undone, because the last ping of a peer counts for 5 seconds.
const CORRECTION_TIMEOUT: Duration = Duration::from_secs(6);

/// The result of the last comparison, shared by all parts of the node.
#[derive(Default)]
pub(crate) struct AgreedTime {
    comparison: Mutex<Option<Comparison>>,
    is_agreed: AtomicBool,
    /// How far the time may be ahead, because the node may have started with a wrong clock.
    doubt_ms: AtomicU64,
    course: Mutex<Course>,
}

/// The clock of this node when it was compared with the others.
#[derive(Clone, Copy)]
struct Comparison {
    own: Reading,
    correction_ms: i64,
}

/// The recent history of the agreed time.
#[derive(Clone, Copy, Default)]
struct Course {
    /// Since when the agreed time runs evenly.
    steady_since: Option<Reading>,
    /// When it has last jumped, and a reading from before that.
    jump: Option<(Instant, Reading)>,
}

/// A time of day at a moment of the monotonic clock.
#[derive(Clone, Copy)]
pub(super) struct Reading {
    at: Instant,
    time: Timestamp,
}

impl AgreedTime {
    /// Corrects a value of this node's clock.
    pub(crate) fn correct(&self, own: Timestamp) -> Timestamp {
        Timestamp::from_millis(own.as_millis().saturating_add(self.correction_ms(own)))
    }

    /// The correction of the last comparison, less any jump of the clock since then.
    fn correction_ms(&self, own: Timestamp) -> i64 {
        let last = *self.comparison.lock();
        last.map_or(0, |last| {
            last.correction_ms.saturating_sub(last.own.jump_ms(own))
        })
    }

    /// Whether a majority agrees on the time, so that records can be deleted by age.
    pub(crate) fn is_agreed(&self) -> bool {
        self.is_agreed.load(Ordering::Relaxed)
    }

    /// Whether a majority has agreed on the time for a while, and the time has not jumped.
    pub(crate) fn is_steady(&self) -> bool {
        let since = self.course.lock().steady_since;
        since.is_some_and(|since| since.at.elapsed() >= STEADY_MIN)
    }

    /// Whether the time has jumped so recently that `now` may be the uncorrected value of a wrong clock.
    pub(crate) fn has_just_jumped(&self, now: Timestamp) -> bool {
        self.before_jump(now).is_some()
    }

    /// `now`, but without a lead that may still be corrected.
    pub(crate) fn at_least(&self, now: Timestamp) -> Timestamp {
        let before = self.before_jump(now);
        let earliest = now.minus_millis(self.doubt_ms.load(Ordering::Relaxed));
        before.map_or(earliest, |before| before.continued().min(earliest))
    }

    pub(crate) fn set_doubt(&self, ms: u64) {
        self.doubt_ms.store(ms, Ordering::Relaxed);
    }

    fn before_jump(&self, now: Timestamp) -> Option<Reading> {
        let Course { steady_since, jump } = *self.course.lock();
        let recent = jump.filter(|(at, _)| at.elapsed() < CORRECTION_TIMEOUT);
        let unobserved = steady_since.filter(|since| !since.continues_to(now));
        let readings = unobserved
            .into_iter()
            .chain(recent.map(|(_, before)| before));
        readings.min_by_key(|reading| reading.continued())
    }

    /// Takes note of the agreed time.
    pub(crate) fn observe(&self, now: Timestamp) {
        let mut course = self.course.lock();
        let at = Instant::now();
        if let Some(before) = course
            .steady_since
            .take_if(|since| !since.continues_to(now))
        {
            course.jump = Some((at, before));
        }
        let since = course.steady_since.unwrap_or(Reading { at, time: now });
        course.steady_since = self.is_agreed().then_some(since);
    }

    /// Adopts and returns the correction that `measure` finds for `clock`. Without one, the time continues evenly.
    pub(crate) fn compare(
        &self,
        clock: impl Fn() -> Timestamp,
        measure: impl FnOnce() -> Option<i64>,
    ) -> Option<i64> {
        let own = Reading {
            at: Instant::now(),
            time: clock(),
        };
        let agreed = measure().filter(|_| own.continues_to(clock()));
        let correction_ms = agreed.unwrap_or_else(|| self.correction_ms(own.time));
        *self.comparison.lock() = Some(Comparison { own, correction_ms });
        self.is_agreed.store(agreed.is_some(), Ordering::Relaxed);
        agreed
    }
}

impl Reading {
    pub(super) fn now(time: Timestamp) -> Self {
        let at = Instant::now();
        Self { at, time }
    }

    /// The present time if it has advanced as much as the monotonic clock.
    fn continued(self) -> Timestamp {
        let elapsed_ms = self.at.elapsed().as_millis() as i64;
        Timestamp::from_millis(self.time.as_millis().saturating_add(elapsed_ms))
    }

    fn continues_to(self, now: Timestamp) -> bool {
        self.jump_ms(now) == 0
    }

    /// How far `now` is ahead of the continued time, or 0 within the tolerance.
    pub(super) fn jump_ms(self, now: Timestamp) -> i64 {
        let ahead_ms = now.as_millis().saturating_sub(self.continued().as_millis());
        match ahead_ms.unsigned_abs() <= TOLERANCE_MS.unsigned_abs() {
            true => 0,
            false => ahead_ms,
        }
    }
}

/// The correction for this node's clock, in milliseconds, so that it agrees with a majority of `node_count`
/// nodes, if there is one. `others` contains the differences of the other clocks to this one.
pub(crate) fn agree(node_count: usize, others: &[i64]) -> Option<i64> {
    let agreeing_with = |time: i64| {
        let own = [0].into_iter();
        let clocks = own.chain(others.iter().copied());
        clocks
            .filter(|clock| clock.abs_diff(time) <= TOLERANCE_MS.unsigned_abs())
            .count()
    };
    let is_majority = |time: &i64| 2 * agreeing_with(*time) > node_count;
    // A correct clock needs no correction.
    if is_majority(&0) {
        return Some(0);
    }
    let mut others = others.to_vec();
    others.sort_unstable();
    let agreed: Vec<i64> = others.into_iter().filter(is_majority).collect();
    agreed.get(agreed.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn compare(time: &AgreedTime, own_ms: i64, correction_ms: Option<i64>) {
        time.compare(|| Timestamp::from_millis(own_ms), || correction_ms);
    }

    #[tokio::test(start_paused = true)]
    async fn a_jump_of_the_own_clock_counts_only_with_a_majority() {
        for jump in [DAYS, -DAYS] {
            let time = AgreedTime::default();
            let now = |own_ms| time.correct(Timestamp::from_millis(own_ms)).as_millis();
            compare(&time, 0, Some(0));
            assert_eq!(now(jump), 0, "before the next comparison");
            compare(&time, jump, None);
            tokio::time::advance(Duration::from_secs(60)).await;
            assert_eq!(now(jump + 60_000), 60_000, "without a majority");
            compare(&time, jump + 60_000, Some(-jump));
            assert_eq!(now(60_000), 60_000, "the clock is set right again");
            compare(&time, jump, Some(0));
            assert_eq!(now(jump), jump, "the others have jumped, too");
        }
    }

    #[test]
    fn a_doubtful_lead_does_not_count() {
        let time = AgreedTime::default();
        time.set_doubt(60_000);
        assert_eq!(
            time.at_least(Timestamp::from_millis(DAYS)).as_millis(),
            DAYS - 60_000
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_comparison_during_a_jump_is_ignored() {
        let (time, own) = (AgreedTime::default(), Cell::new(Timestamp::from_millis(0)));
        let measure = || {
            own.set(Timestamp::from_millis(DAYS));
            Some(-DAYS)
        };
        assert_eq!(time.compare(|| own.get(), measure), None);
        assert_eq!(time.correct(own.get()).as_millis(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_jump_is_noticed_before_the_next_comparison() {
        let [before, after] = [0, 3_600_000].map(Timestamp::from_millis);
        let time = AgreedTime::default();
        compare(&time, 0, Some(0));
        time.observe(before);
        assert!(!time.has_just_jumped(before) && time.has_just_jumped(after));
        time.observe(after);
        assert!(time.has_just_jumped(after));
        tokio::time::advance(CORRECTION_TIMEOUT).await;
        assert!(!time.has_just_jumped(after));
    }

    #[tokio::test(start_paused = true)]
    async fn a_jump_into_the_future_counts_only_if_it_is_not_corrected() {
        let [before, after] = [0, DAYS].map(Timestamp::from_millis);
        let time = AgreedTime::default();
        compare(&time, 0, Some(0));
        time.observe(before);
        assert_eq!(time.at_least(after), before);
        time.observe(after);
        assert_eq!(time.at_least(after), before);
        tokio::time::advance(CORRECTION_TIMEOUT).await;
        assert_eq!(time.at_least(after), after);
        assert_eq!(time.at_least(before), before, "a jump back counts at once");
    }

    const DAYS: i64 = 2 * 24 * 60 * 60 * 1_000;

    #[test]
    fn single_node_needs_no_correction() {
        assert_eq!(agree(1, &[]), Some(0));
        assert_eq!(agree(0, &[]), Some(0), "it has yet to register");
    }

    #[test]
    fn one_wrong_clock_of_three_is_corrected_and_changes_nothing_elsewhere() {
        assert_eq!(agree(3, &[20, DAYS]), Some(0));
        assert_eq!(agree(3, &[-DAYS, -DAYS + 30]), Some(-DAYS + 30));
    }

    #[test]
    fn two_differing_clocks_have_no_majority() {
        assert_eq!(agree(2, &[DAYS]), None);
        assert_eq!(agree(2, &[TOLERANCE_MS]), Some(0));
        assert_eq!(agree(3, &[DAYS]), None);
        assert_eq!(agree(3, &[DAYS, -DAYS]), None);
    }

    #[tokio::test(start_paused = true)]
    async fn the_time_is_steady_once_it_has_run_evenly_for_a_while() {
        let time = AgreedTime::default();
        let began = Instant::now();
        let observe = async |after: Duration, ahead_ms: i64| {
            tokio::time::advance(after).await;
            let now_ms = began.elapsed().as_millis() as i64 + ahead_ms;
            time.observe(Timestamp::from_millis(now_ms));
            time.is_steady()
        };
        assert!(!observe(STEADY_MIN, 0).await, "nobody agrees");
        compare(&time, 0, Some(0));
        assert!(!observe(Duration::ZERO, 0).await);
        assert!(observe(STEADY_MIN, 20).await);
        assert!(!observe(Duration::ZERO, DAYS).await, "it has jumped");
        assert!(observe(STEADY_MIN, DAYS).await);
        compare(&time, 0, None);
        assert!(!observe(Duration::ZERO, DAYS).await);
    }

    #[test]
    fn a_minority_cannot_agree() {
        assert_eq!(agree(3, &[]), None);
        assert_eq!(agree(5, &[0]), None);
        assert_eq!(agree(5, &[0, 5]), Some(0));
    }
}
