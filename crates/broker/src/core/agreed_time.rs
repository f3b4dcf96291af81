//! The cluster time: the time on which a majority of the nodes agrees.
//!
//! Records are deleted by age, so a single wrong clock could delete records that the other nodes keep.
//! Therefore, nodes exchange their clock values. A node whose clock differs from the majority corrects its time
//! accordingly, and does not lead partitions that other nodes can lead. Without a majority, no records are
//! deleted by age.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use flotilla_types::Timestamp;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Maximum difference between clocks that count as equal, in milliseconds.
const TOLERANCE_MS: i64 = 10_000;
/// How long the agreed time must have run evenly before clocks of partitions are set back to it. After a power failure
/// the clocks of all nodes can be in the past until they are synchronized.
const STEADY_MIN: Duration = Duration::from_secs(600);
/// How long it can take after a jump of a clock until the comparison has corrected it. Measurements from before the jump
/// count for 5 seconds.
const CORRECTION_TIMEOUT: Duration = Duration::from_secs(6);

/// The result of the last comparison, shared by all parts of the node.
#[derive(Default)]
pub(crate) struct AgreedTime {
    correction_ms: AtomicI64,
    is_agreed: AtomicBool,
    course: Mutex<Course>,
}

/// The recent history of the agreed time.
#[derive(Clone, Copy, Default)]
struct Course {
    /// Since when the agreed time runs evenly.
    steady_since: Option<Reading>,
    /// When it has last jumped, and a reading from before that.
    jump: Option<(Instant, Reading)>,
}

/// The agreed time at a moment of the monotonic clock.
#[derive(Clone, Copy)]
struct Reading {
    at: Instant,
    time: Timestamp,
}

impl AgreedTime {
    /// Corrects a value of this node's clock.
    pub(crate) fn correct(&self, own: Timestamp) -> Timestamp {
        let correction_ms = self.correction_ms.load(Ordering::Relaxed);
        Timestamp::from_millis(own.as_millis().saturating_add(correction_ms))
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

    /// `now`, but without a jump into the future that may still be corrected.
    pub(crate) fn at_least(&self, now: Timestamp) -> Timestamp {
        let before = self.before_jump(now);
        before.map_or(now, |before| before.continued().min(now))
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

    pub(crate) fn set(&self, correction_ms: Option<i64>) {
        if let Some(correction_ms) = correction_ms {
            self.correction_ms.store(correction_ms, Ordering::Relaxed);
        }
        self.is_agreed
            .store(correction_ms.is_some(), Ordering::Relaxed);
    }
}

impl Reading {
    /// The present time if it has advanced as much as the monotonic clock.
    fn continued(self) -> Timestamp {
        let elapsed_ms = self.at.elapsed().as_millis() as i64;
        Timestamp::from_millis(self.time.as_millis().saturating_add(elapsed_ms))
    }

    fn continues_to(self, now: Timestamp) -> bool {
        let difference_ms = now.as_millis().abs_diff(self.continued().as_millis());
        difference_ms <= TOLERANCE_MS.unsigned_abs()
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
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_jump_is_noticed_before_the_next_comparison() {
        let [before, after] = [0, 3_600_000].map(Timestamp::from_millis);
        let time = AgreedTime::default();
        time.set(Some(0));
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
        time.set(Some(0));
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
        time.set(Some(0));
        assert!(!observe(Duration::ZERO, 0).await);
        assert!(observe(STEADY_MIN, 20).await);
        assert!(!observe(Duration::ZERO, DAYS).await, "it has jumped");
        assert!(observe(STEADY_MIN, DAYS).await);
        time.set(None);
        assert!(!observe(Duration::ZERO, DAYS).await);
    }

    #[test]
    fn a_minority_cannot_agree() {
        assert_eq!(agree(3, &[]), None);
        assert_eq!(agree(5, &[0]), None);
        assert_eq!(agree(5, &[0, 5]), Some(0));
    }
}
