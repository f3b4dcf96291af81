//! Presets for the retries of a subscription.

use std::time::Duration;

/// Values of the configuration keys for retries. Each of these keys can also be set by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RetryPolicy {
    /// 10 attempts in about 4 minutes. The limit of the random pauses doubles from 1 second up to 5 minutes.
    #[default]
    Kbroker,
    /// 10 attempts in about 3 days, as the specification of Standard Webhooks recommends.
    StandardWebhooks,
}

/// The pauses between the attempts of [`RetryPolicy::StandardWebhooks`], in seconds.
const STANDARD_WEBHOOKS_S: [u64; 9] = [
    5,
    5 * 60,
    30 * 60,
    2 * 3_600,
    5 * 3_600,
    10 * 3_600,
    14 * 3_600,
    20 * 3_600,
    24 * 3_600,
];

impl RetryPolicy {
    const ALL: [Self; 2] = [Self::Kbroker, Self::StandardWebhooks];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Kbroker => "kbroker",
            Self::StandardWebhooks => "standard-webhooks",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|policy| policy.as_str() == text)
    }

    /// The fixed pauses. Without any, the pauses are random.
    pub(crate) fn retry_delays(self) -> Vec<Duration> {
        match self {
            Self::Kbroker => Vec::new(),
            Self::StandardWebhooks => STANDARD_WEBHOOKS_S.map(Duration::from_secs).into(),
        }
    }
}
