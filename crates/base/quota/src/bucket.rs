//! A token bucket that can go into debt, so that a request of any size can pass.
//!
//! Its whole state is the time at which everything that it has accepted is paid for. Requests get their turns in the order
//! of their arrival.

use std::time::Duration;

use tokio::time::Instant;

use crate::limits::QUOTA_BURST_MS;

const BURST: Duration = Duration::from_millis(QUOTA_BURST_MS);
/// Keeps the arithmetic on times from overflowing.
const DEBT_MAX: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// How long a request can wait.
#[derive(Clone, Copy, Debug)]
pub struct MaxDelay {
    /// For earlier requests. If they take longer, the request is refused.
    pub queue: Duration,
    /// Until the request itself is paid for. The rest becomes a debt, for which later requests wait.
    pub payment: Duration,
}

impl MaxDelay {
    /// The request is never refused, and only later ones wait for it.
    pub const UNLIMITED: Self = Self {
        queue: Duration::MAX,
        payment: Duration::ZERO,
    };

    /// The request waits at most this long.
    pub const fn at_most(time: Duration) -> Self {
        Self {
            queue: time,
            payment: time,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Bucket {
    /// Units per second, at least 1.
    rate: u64,
    /// When the bucket is full again. This is [`BURST`] after its debt is paid.
    full_at: Instant,
}

impl Bucket {
    /// A full bucket.
    pub(crate) fn new(rate: u64, now: Instant) -> Self {
        Self { rate, full_at: now }
    }

    pub(crate) fn rate(&self) -> u64 {
        self.rate
    }

    /// A higher rate pays the debt sooner. A lower one does not prolong it.
    pub(crate) fn set_rate(&mut self, rate: u64, now: Instant) {
        if rate > self.rate {
            let missing = self.full_at.saturating_duration_since(now);
            self.full_at = now + missing.mul_f64(self.rate as f64 / rate as f64);
        }
        self.rate = rate;
    }

    /// The time until everything that was accepted is paid for.
    pub(crate) fn debt(&self, now: Instant) -> Duration {
        self.full_at.saturating_duration_since(now + BURST)
    }

    /// Returns how long the request must wait. A refused request costs nothing, and the error is the current debt.
    pub(crate) fn take(
        &mut self,
        amount: u64,
        max_delay: MaxDelay,
        now: Instant,
    ) -> Result<Duration, Duration> {
        let queue = self.debt(now);
        if queue > max_delay.queue {
            return Err(queue);
        }
        self.full_at = (self.full_at.max(now) + self.cost(amount)).min(now + DEBT_MAX);
        Ok(self.debt(now).min(max_delay.payment).max(queue))
    }

    /// Takes back a request that has not used its turn.
    pub(crate) fn refund(&mut self, amount: u64, now: Instant) {
        let missing = self.full_at.saturating_duration_since(now);
        self.full_at = now + missing.saturating_sub(self.cost(amount));
    }

    fn cost(&self, amount: u64) -> Duration {
        let nanos = (u128::from(amount) * 1_000_000_000).div_ceil(self.rate.into());
        Duration::from_nanos(nanos.min(DEBT_MAX.as_nanos()) as u64)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn large_request_passes_and_delays_the_next_one() {
        let now = Instant::now();
        let mut bucket = Bucket::new(100, now);
        let max_delay = MaxDelay::at_most(SECOND);
        assert_eq!(bucket.take(1_100, max_delay, now), Ok(SECOND));
        assert_eq!(bucket.take(1, max_delay, now), Err(10 * SECOND));
        assert_eq!(bucket.take(1, MaxDelay::UNLIMITED, now), Ok(10 * SECOND));
    }

    #[test]
    fn higher_rate_shortens_the_debt() {
        let now = Instant::now();
        let mut bucket = Bucket::new(1, now);
        bucket.take(u64::MAX, MaxDelay::UNLIMITED, now).unwrap();
        bucket.set_rate(1 << 40, now);
        assert_eq!(bucket.debt(now), Duration::ZERO);
    }

    proptest! {
        /// In every period, no more passes than the rate allows, plus the burst and one request.
        #[test]
        fn no_period_exceeds_the_rate(
            rate in 1..10_000_u64,
            requests in prop::collection::vec((0..3_000_u64, 0..20_000_u64, 0..5_000_u64), 1..60),
        ) {
            let mut now = Instant::now();
            let mut bucket = Bucket::new(rate, now);
            let mut passed = Vec::new();
            for (pause_ms, amount, delay_ms) in requests {
                now += Duration::from_millis(pause_ms);
                let max_delay = Duration::from_millis(delay_ms);
                let max_delay = MaxDelay { queue: max_delay, payment: Duration::ZERO };
                if let Ok(wait) = bucket.take(amount, max_delay, now) {
                    prop_assert!(wait <= max_delay.queue);
                    passed.push((now + wait, amount));
                }
            }
            prop_assert!(passed.is_sorted_by_key(|(at, _)| *at));
            for (first, (start, _)) in passed.iter().enumerate() {
                let mut before = 0;
                for (at, amount) in &passed[first..] {
                    let allowed = (*at - *start + BURST).as_secs_f64() * rate as f64;
                    prop_assert!(before as f64 <= allowed + 0.001);
                    before += amount;
                }
            }
        }

        /// A client that always has a request gets its rate over a minute, within 5 %.
        #[test]
        fn busy_client_gets_its_rate(
            rate in 1_000..100_000_000_u64,
            percents in prop::collection::vec(1..200_u64, 1..20),
        ) {
            let start = Instant::now();
            let (mut bucket, mut now, mut passed) = (Bucket::new(rate, start), start, 0);
            for percent in percents.iter().cycle() {
                let amount = rate * percent / 100;
                now += bucket.take(amount, MaxDelay::at_most(15 * SECOND), now).unwrap();
                if now > start + 60 * SECOND {
                    break;
                }
                passed += amount;
            }
            let share = passed as f64 / (60 * rate) as f64;
            prop_assert!((0.95..=1.05).contains(&share), "{share}");
        }
    }
}
