//! Delay between delivery attempts.

use std::time::Duration;

use flotilla_client::SubscriptionConfig;
use rand::RngExt;

/// Delay after the given number of failed attempts.
pub(crate) fn retry_delay(config: &SubscriptionConfig, attempts: u32) -> Duration {
    let nth = attempts.saturating_sub(1);
    if let Some(delay) = config.retry_delays.get(nth as usize) {
        return *delay;
    }
    let doubled = config
        .backoff_min
        .saturating_mul(1_u32.checked_shl(nth).unwrap_or(u32::MAX));
    let ceiling = doubled.min(config.backoff_max);
    // Full jitter: messages that failed together are not retried together.
    ceiling.mul_f64(rand::rng().random_range(0.0..=1.0))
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
