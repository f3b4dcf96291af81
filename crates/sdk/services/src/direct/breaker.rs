//! The circuit breaker of one instance.

use tokio::time::Instant;

use super::BreakerOptions;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Breaker {
    /// One bit for each of the last attempts, set if it has failed.
    Closed {
        failures: u16,
    },
    Open {
        last_attempt: Instant,
    },
}

/// Why an attempt may be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Normal,
    Probe,
}

impl Breaker {
    pub(super) const CLOSED: Self = Self::Closed { failures: 0 };

    pub(super) fn would_admit(&self, options: BreakerOptions, now: Instant) -> bool {
        match self {
            Self::Closed { .. } => true,
            Self::Open { last_attempt } => {
                now.saturating_duration_since(*last_attempt) >= options.probe_interval
            }
        }
    }

    /// A probe that never ends delays the next one only by the interval.
    pub(super) fn admit(&mut self, now: Instant) -> Admission {
        match self {
            Self::Closed { .. } => Admission::Normal,
            Self::Open { last_attempt } => {
                *last_attempt = now;
                Admission::Probe
            }
        }
    }

    /// Attempts that began before the breaker opened do not close it.
    pub(super) fn on_outcome(
        &mut self,
        options: BreakerOptions,
        admission: Admission,
        has_failed: bool,
        now: Instant,
    ) {
        *self = match *self {
            Self::Closed { failures } => match failures << 1 | u16::from(has_failed) {
                failures if has_failed && failures.count_ones() >= options.failures => {
                    Self::Open { last_attempt: now }
                }
                failures => Self::Closed { failures },
            },
            Self::Open { .. } if admission == Admission::Probe && !has_failed => Self::CLOSED,
            open @ Self::Open { .. } => open,
        };
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn breaker_opens_at_8_of_16_failures_and_only_a_probe_closes_it(outcomes in prop::collection::vec(any::<bool>(), 0..100)) {
            let (options, mut now) = (BreakerOptions::default(), Instant::now());
            let (mut breaker, mut since_closed) = (Breaker::CLOSED, Vec::new());
            for has_failed in outcomes {
                let is_open = since_closed.iter().rev().take(16).filter(|failed| **failed).count() >= 8;
                prop_assert_eq!(breaker.would_admit(options, now), !is_open);
                if is_open {
                    breaker.on_outcome(options, Admission::Normal, false, now);
                    prop_assert!(!breaker.would_admit(options, now));
                    now += options.probe_interval;
                    prop_assert!(breaker.would_admit(options, now));
                }
                let admission = breaker.admit(now);
                prop_assert_eq!(breaker.would_admit(options, now), !is_open);
                breaker.on_outcome(options, admission, has_failed, now);
                match (is_open, has_failed) {
                    (false, _) => since_closed.push(has_failed),
                    (true, false) => since_closed.clear(),
                    (true, true) => {}
                }
            }
        }
    }
}
