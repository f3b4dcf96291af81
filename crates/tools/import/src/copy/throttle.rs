//! Limits the rate at which all lanes together read the source.

use std::num::NonZeroUsize;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

const FETCH_BYTES_MAX: usize = 4 << 20;
const FETCH_BYTES_MIN: usize = 16 << 10;
/// Time that was not used counts for so long, because the lanes spend it on loading.
const CREDIT_MAX: Duration = Duration::from_millis(250);

pub(super) struct Throttle {
    bytes_per_second: Option<NonZeroUsize>,
    /// When the bytes that were read so far are paid for.
    paid_at: Mutex<Instant>,
}

impl Throttle {
    pub(super) const fn new(bytes_per_second: Option<NonZeroUsize>, now: Instant) -> Self {
        Self {
            bytes_per_second,
            paid_at: Mutex::new(now),
        }
    }

    pub(super) fn fetch_bytes(&self) -> usize {
        let share = self
            .bytes_per_second
            .map_or(FETCH_BYTES_MAX, |rate| rate.get() / 4);
        share.clamp(FETCH_BYTES_MIN, FETCH_BYTES_MAX)
    }

    /// The time until which a lane waits after it has read so many bytes.
    pub(super) fn pay(&self, bytes: usize, now: Instant) -> Instant {
        let Some(rate) = self.bytes_per_second else {
            return now;
        };
        let mut paid_at = self.paid_at.lock();
        let earliest = now.checked_sub(CREDIT_MAX).unwrap_or(now);
        *paid_at =
            earliest.max(*paid_at) + Duration::from_secs_f64(bytes as f64 / rate.get() as f64);
        *paid_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_share_the_rate_and_idle_time_is_not_saved_up() {
        let start = Instant::now();
        let throttle = Throttle::new(NonZeroUsize::new(1_000), start);
        assert_eq!(throttle.pay(2_000, start) - start, Duration::from_secs(2));
        assert_eq!(throttle.pay(1_000, start) - start, Duration::from_secs(3));
        let later = start + Duration::from_secs(100);
        assert_eq!(
            throttle.pay(1_000, later) - later,
            Duration::from_millis(750)
        );
    }
}
