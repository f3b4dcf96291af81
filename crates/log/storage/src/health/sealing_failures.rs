//! Records repeated failures of the sealer: since when, how many, and the cause.

use std::time::Duration;

use parking_lot::Mutex;

use crate::error::StorageError;

/// The current failures of the sealer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealingError {
    /// Time since the first failure after the last success.
    pub failing_for: Duration,
    /// Number of failed attempts since then.
    pub failures: u64,
    /// The last error with all its causes.
    pub cause: String,
}

/// Stores the failures since the last success.
#[derive(Default)]
pub(crate) struct SealingFailures(Mutex<Option<Failing>>);

/// Interval at which a continuing failure is logged.
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);

struct Failing {
    since: Duration,
    failures: u64,
    last: StorageError,
    logged_at: Duration,
}

impl SealingFailures {
    /// Records a failure. Returns true if it should be logged now.
    pub(crate) fn note(&self, error: &StorageError, now: Duration) -> bool {
        let mut failing = self.0.lock();
        let known = failing.as_ref();
        let logged_at = known.map(|failing| failing.logged_at);
        let is_due = logged_at.is_none_or(|at| now.saturating_sub(at) >= REMINDER_INTERVAL);
        *failing = Some(Failing {
            since: known.map_or(now, |failing| failing.since),
            failures: known.map_or(0, |failing| failing.failures) + 1,
            last: error.clone(),
            logged_at: logged_at.filter(|_| !is_due).unwrap_or(now),
        });
        is_due
    }

    pub(crate) fn end(&self) {
        *self.0.lock() = None;
    }

    pub(crate) fn present(&self, now: Duration) -> Option<SealingError> {
        let failing = self.0.lock();
        failing.as_ref().map(|failing| SealingError {
            failing_for: now.saturating_sub(failing.since),
            failures: failing.failures,
            cause: failing.last.chain().to_string(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lasting_sealing_failure_is_logged_once_a_minute() {
        let sealing_failures = SealingFailures::default();
        let logged =
            |second| sealing_failures.note(&StorageError::Closed, Duration::from_secs(second));
        let seconds: Vec<_> = (0..130).filter(|second| logged(*second)).collect();
        assert_eq!(seconds, [0, 60, 120]);
        sealing_failures.end();
        assert!(logged(131));
    }
}
