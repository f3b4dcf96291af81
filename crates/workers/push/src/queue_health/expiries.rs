//! Decides whether the leases of a queue expire too often.

use std::time::Duration;

use tokio::time::Instant;

/// Endings are remembered for one to two periods. A period also lasts at least two leases.
const PERIOD_MIN: Duration = Duration::from_secs(30);
const EXPIRED_MIN: u64 = 2;
/// With more acceptances for each expired lease, the queue is healthy.
const ACCEPTED_PER_EXPIRED_MAX: u64 = 9;

pub(crate) struct Expiries {
    previous: Endings,
    current: Endings,
    period_start: Instant,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Endings {
    pub(crate) expired: u64,
    pub(crate) accepted: u64,
}

impl Expiries {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            previous: Endings::default(),
            current: Endings::default(),
            period_start: now,
        }
    }

    pub(crate) fn note_expired(&mut self) {
        self.current.expired += 1;
    }

    pub(crate) fn note_accepted(&mut self) {
        self.current.accepted += 1;
    }

    /// Forgets old endings. A silence while expired messages wait for their backoff is not a recovery.
    pub(crate) fn advance(&mut self, now: Instant, lease: Duration, delayed_count: u64) {
        let is_in_backoff = delayed_count > 0 && self.current == Endings::default();
        if now - self.period_start >= PERIOD_MIN.max(2 * lease) && !is_in_backoff {
            self.previous = std::mem::take(&mut self.current);
            self.period_start = now;
        }
    }

    /// The recent endings, if too many of them are expiries.
    pub(crate) fn excess(&self) -> Option<Endings> {
        let expired = self.previous.expired + self.current.expired;
        let accepted = self.previous.accepted + self.current.accepted;
        let is_excess = expired >= EXPIRED_MIN && accepted <= expired * ACCEPTED_PER_EXPIRED_MAX;
        is_excess.then_some(Endings { expired, accepted })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(expired: u64, accepted: u64, now: Instant) -> Expiries {
        let mut expiries = Expiries::new(now);
        (0..expired).for_each(|_| expiries.note_expired());
        (0..accepted).for_each(|_| expiries.note_accepted());
        expiries
    }

    #[test]
    fn rare_expiries_are_not_reported() {
        let now = Instant::now();
        assert_eq!(after(1, 0, now).excess(), None);
        assert_eq!(after(10, 91, now).excess(), None);
        assert!(after(10, 90, now).excess().is_some());
    }

    #[test]
    fn expiries_are_forgotten_except_during_a_backoff_or_a_long_lease() {
        let start = Instant::now();
        for (lease_s, delayed_count, is_reported) in [(1, 0, false), (1, 5, true), (600, 0, true)] {
            let mut expiries = after(5, 0, start);
            for period in 1..=4 {
                expiries.advance(
                    start + period * PERIOD_MIN,
                    Duration::from_secs(lease_s),
                    delayed_count,
                );
            }
            assert_eq!(expiries.excess().is_some(), is_reported);
        }
    }
}
