//! Deadlines.

use std::time::Duration;

use tokio::time::Instant;

/// Practically never.
const FAR: Duration = Duration::from_secs(30 * 365 * 24 * 60 * 60);

/// The time `timeout` after `start`. If the timeout is too long to add, the result is far in the future.
pub(crate) fn after(start: Instant, timeout: Duration) -> Instant {
    start.checked_add(timeout).unwrap_or_else(|| start + FAR)
}

/// Timeout for one of several successive attempts until `deadline`. It leaves time for the remaining
/// attempts.
pub(crate) fn share_of(deadline: Instant, attempts: usize, longest: Duration) -> Duration {
    let left = deadline.saturating_duration_since(Instant::now());
    let attempts = u32::try_from(attempts).unwrap_or(u32::MAX);
    (left / attempts.max(1)).min(longest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn huge_timeout_does_not_overflow() {
        let now = Instant::now();
        assert!(after(now, Duration::MAX) > now + Duration::from_secs(1));
        let second = Duration::from_secs(1);
        assert_eq!(after(now, second), now + second);
    }

    #[test]
    fn remaining_time_is_shared_among_attempts() {
        let deadline = Instant::now() + Duration::from_secs(3);
        let longest = Duration::from_secs(2);
        let share = share_of(deadline, 3, longest);
        assert!(share <= Duration::from_secs(1) && share > Duration::from_millis(500));
        assert_eq!(share_of(deadline, 1, longest), longest);
        assert_eq!(share_of(deadline, 0, longest), longest);
    }
}
