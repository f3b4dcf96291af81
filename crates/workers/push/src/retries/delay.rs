//! Delay between delivery attempts.

use std::time::Duration;

use flotilla_client::{RetryPolicy, SubscriptionConfig};
use rand::RngExt;

/// Standard Webhooks recommends jitter. It only adds to a delay, by up to this factor.
const JITTER_MAX: f64 = 1.1;
/// During an outage, delays grow with its duration between these limits.
const OUTAGE_DELAY_MIN: Duration = Duration::from_secs(1);
const OUTAGE_DELAY_MAX: Duration = Duration::from_secs(30);
/// With many waiting messages, delays grow further, to this time for each of them. That bounds the rate of retries.
const OUTAGE_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Delay after the given number of failed attempts.
pub(crate) fn retry_delay(config: &SubscriptionConfig, attempts: u32) -> Duration {
    let nth = attempts.saturating_sub(1);
    if let Some(delay) = config.retry_delays.get(nth as usize) {
        return match config.retry_policy {
            RetryPolicy::Kbroker => *delay,
            RetryPolicy::StandardWebhooks => {
                delay.mul_f64(rand::rng().random_range(1.0..=JITTER_MAX))
            }
        };
    }
    let doubled = config
        .backoff_min
        .saturating_mul(1_u32.checked_shl(nth).unwrap_or(u32::MAX));
    let ceiling = doubled.min(config.backoff_max);
    // Full jitter: messages that failed together are not retried together.
    ceiling.mul_f64(rand::rng().random_range(0.0..=1.0))
}

/// Delay after a failure of the endpoint, which has lasted for `down_for`. `asked` is the delay that the endpoint wants.
pub(crate) fn outage_delay(
    down_for: Duration,
    waiting: usize,
    asked: Option<Duration>,
) -> Duration {
    let mut longest = OUTAGE_RETRY_INTERVAL * u32::try_from(waiting).unwrap_or(u32::MAX);
    if asked.is_none() {
        longest = longest.max(OUTAGE_DELAY_MAX);
    }
    let ceiling = down_for.min(longest).max(OUTAGE_DELAY_MIN);
    let delay = ceiling.mul_f64(rand::rng().random_range(0.5..=1.0));
    delay.max(asked.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum_with_full_jitter() {
        let config = SubscriptionConfig::default();
        for (attempts, ceiling_s) in [(1, 1), (2, 2), (4, 8), (9, 256), (10, 300), (900, 300)] {
            let delays: Vec<_> = (0..200).map(|_| retry_delay(&config, attempts)).collect();
            let ceiling = Duration::from_secs(ceiling_s);
            assert!(delays.iter().all(|delay| *delay <= ceiling), "{attempts}");
            assert!(
                delays.iter().any(|delay| *delay > ceiling / 2),
                "{attempts}"
            );
            assert!(
                delays.iter().any(|delay| *delay < ceiling / 2),
                "{attempts}"
            );
        }
    }

    #[test]
    fn standard_webhooks_have_jitter() {
        let mut config = SubscriptionConfig::default();
        config.set("retry_policy", "standard-webhooks").unwrap();
        let delays = (0..200).map(|_| retry_delay(&config, 1).as_millis());
        let delays: Vec<_> = delays.collect();
        assert!(delays.iter().all(|ms| (5_000..=5_500).contains(ms)));
        assert!(delays.iter().any(|ms| *ms > 5_250));
    }

    #[test]
    fn outage_delays_grow_with_the_outage_and_its_backlog() {
        let seconds = Duration::from_secs;
        for (down_s, waiting, asked_s, range_s) in [
            (0, 10_000, None, 0.5..=1.0),
            (600, 10, None, 15.0..=30.0),
            (3_600, 10_000, None, 500.0..=1_000.0),
            (600, 10, Some(2), 2.0..=2.0),
            (3_600, 10_000, Some(2), 500.0..=1_000.0),
        ] {
            let delay = outage_delay(seconds(down_s), waiting, asked_s.map(seconds));
            assert!(range_s.contains(&delay.as_secs_f64()), "{delay:?}");
        }
    }

    #[test]
    fn fixed_delays_replace_random_ones() {
        let retry_delays = vec![Duration::ZERO, Duration::from_secs(5)];
        let config = SubscriptionConfig {
            retry_delays,
            ..SubscriptionConfig::default()
        };
        assert_eq!(retry_delay(&config, 1), Duration::ZERO);
        assert_eq!(retry_delay(&config, 2), Duration::from_secs(5));
    }
}
