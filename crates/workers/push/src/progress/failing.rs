//! Determines when a subscription is paused because its endpoint fails persistently.

use std::time::Duration;

use flotilla_client::Timestamp;

use crate::endpoint::rfc_3339;

/// A period without attempts ends after this part of `pause_after_ms`. Rare messages that fail one by one do not show
/// that the endpoint fails all the time.
const GAP_PART: u32 = 4;
/// Minimum length of such a gap. The pause between two attempts can be this long while the circuit breaker is open.
const GAP_MIN: Duration = Duration::from_secs(5 * 60);
/// Failures are recorded again after this part of the longest gap. Each record is an append to the progress topic.
const RECORDED_PART: u32 = 8;

/// A period in which attempts were made but none has succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failing {
    /// Time of the first failed attempt, in milliseconds since 1970.
    pub(crate) since_ms: i64,
    /// Time of a recent failed attempt, in milliseconds since 1970.
    pub(crate) last_ms: i64,
    /// Version of the configuration of the subscription. The period ends when the configuration changes.
    pub(crate) version: u64,
    /// How the last attempt failed. Present if the subscription is paused for this reason.
    pub(crate) pause: Option<String>,
}

/// A failed attempt.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FailedAttempt<'a> {
    pub(crate) at: Timestamp,
    pub(crate) version: u64,
    pub(crate) reason: &'a str,
}

impl Failing {
    /// The period after another failure, or `None` if there is nothing new to record.
    pub(crate) fn after(
        known: Option<&Self>,
        failure: FailedAttempt<'_>,
        pause_after: Duration,
    ) -> Option<Self> {
        let gap_max = (pause_after / GAP_PART).max(GAP_MIN);
        let at_ms = failure.at.as_millis();
        let lasts = |since_ms: i64, time: Duration| {
            i128::from(at_ms) - i128::from(since_ms) >= time.as_millis().cast_signed()
        };
        let known = known
            .filter(|known| known.version == failure.version && !lasts(known.last_ms, gap_max));
        let Some(known) = known else {
            return Some(Self {
                since_ms: at_ms,
                last_ms: at_ms,
                version: failure.version,
                pause: None,
            });
        };
        let is_over = lasts(known.since_ms, pause_after);
        let is_news = is_over || lasts(known.last_ms, gap_max / RECORDED_PART);
        is_news.then(|| Self {
            last_ms: at_ms,
            pause: is_over.then(|| failure.reason.to_owned()),
            ..*known
        })
    }

    /// The endpoint wants no further messages, so the pause begins with this failure.
    pub(crate) fn gone(failure: FailedAttempt<'_>) -> Self {
        Self {
            since_ms: failure.at.as_millis(),
            last_ms: failure.at.as_millis(),
            version: failure.version,
            pause: Some(failure.reason.to_owned()),
        }
    }

    /// Why the subscription is paused, for operators.
    pub(crate) fn pause_detail(&self, subscription: &str) -> Option<String> {
        let reason = self.pause.as_ref()?;
        let (since, at) = [self.since_ms, self.last_ms]
            .map(|at| rfc_3339(Timestamp::from_millis(at)))
            .into();
        let cause = if self.since_ms == self.last_ms {
            format!("{reason}, which means that it wants no further messages")
        } else {
            format!("no attempt has succeeded since {since}. Last failure: {reason}")
        };
        Some(format!(
            "paused automatically at {at}, because {cause}. To continue: flotilla subscription resume {subscription}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: i64 = 3_600_000;
    const FIVE_DAYS: Duration = Duration::from_secs(5 * 24 * 60 * 60);

    /// The hour of the pause, if attempts fail at these hours with these versions of the configuration.
    fn paused_at(failures: impl IntoIterator<Item = (i64, u64)>) -> Option<i64> {
        let mut failing = None;
        for (hour, version) in failures {
            let failure = FailedAttempt {
                at: Timestamp::from_millis(hour * HOUR_MS),
                version,
                reason: "timeout",
            };
            failing = Failing::after(failing.as_ref(), failure, FIVE_DAYS).or(failing);
            if failing
                .as_ref()
                .is_some_and(|failing| failing.pause.is_some())
            {
                return Some(hour);
            }
        }
        None
    }

    #[test]
    fn only_continuous_failures_pause_a_subscription() {
        let every = |hours: i64| (0..400).map(move |nth| (nth * hours, 1));
        assert_eq!(paused_at(every(1)), Some(120));
        assert_eq!(paused_at(every(24)), Some(120), "the longest usual retry");
        assert_eq!(paused_at(every(7 * 24)), None, "one message each week");
        let configured_on_day_four = every(1).map(|(hour, _)| (hour, u64::from(hour >= 96)));
        assert_eq!(paused_at(configured_on_day_four), Some(96 + 120));
    }

    #[test]
    fn most_failures_are_not_recorded() {
        let mut failing = None;
        let mut recorded_count = 0;
        for second in 0..24 * 60 * 60 {
            let failure = FailedAttempt {
                at: Timestamp::from_millis(second * 1_000),
                version: 1,
                reason: "timeout",
            };
            if let Some(next) = Failing::after(failing.as_ref(), failure, FIVE_DAYS) {
                failing = Some(next);
                recorded_count += 1;
            }
        }
        assert!(recorded_count < 10, "{recorded_count}");
    }
}
