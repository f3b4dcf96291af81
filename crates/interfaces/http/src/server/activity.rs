//! Tracks the activity of a connection, so that idle connections and incomplete requests can be detected.
//!
//! ```text
//!   Idle ── first byte ──► Arriving ── complete headers ──► Responding ── last response received ──► Idle
//! ```
//!
//! HTTP/2 has no phase `Arriving`, because frames also arrive for other reasons.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// Cheap to clone; clones share all state.
#[derive(Clone)]
pub(crate) struct Activity(Arc<Mutex<Phase>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Idle(Instant),
    Arriving(Instant),
    /// The number of requests in progress.
    Responding(usize),
}

/// The timeouts of the phases.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ActivityTimeouts {
    pub(crate) idle: Duration,
    pub(crate) arriving: Duration,
}

/// The phase that exceeded its timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Overdue {
    Idle,
    Arriving,
}

/// A request in progress, until this value is dropped.
pub(crate) struct InProgress(Activity);

impl Activity {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(Phase::Idle(Instant::now()))))
    }

    /// Data was received that belongs to a request.
    pub(crate) fn on_read(&self) {
        let mut phase = self.0.lock();
        if matches!(*phase, Phase::Idle(_)) {
            *phase = Phase::Arriving(Instant::now());
        }
    }

    pub(crate) fn begin(&self) -> InProgress {
        let mut phase = self.0.lock();
        *phase = match *phase {
            Phase::Responding(count) => Phase::Responding(count + 1),
            Phase::Idle(_) | Phase::Arriving(_) => Phase::Responding(1),
        };
        InProgress(self.clone())
    }

    /// Whether a request is incomplete and therefore not yet processed.
    pub(crate) fn is_arriving(&self) -> bool {
        matches!(*self.0.lock(), Phase::Arriving(_))
    }

    /// Ready when a phase exceeds its timeout. The task of the connection must poll it, because a change of the
    /// phase does not wake other tasks.
    pub(crate) async fn overdue(&self, timeouts: ActivityTimeouts) -> Overdue {
        let mut timer = pin!(sleep_until(Instant::now() + timeouts.idle));
        poll_fn(|context| {
            while let Some((end, overdue)) = self.end(timeouts) {
                // The timer is shared by many short phases and only reset after it has elapsed.
                if end < timer.deadline() || timer.is_elapsed() {
                    timer.as_mut().reset(end);
                }
                if timer.as_mut().poll(context).is_pending() {
                    return Poll::Pending;
                }
                if end <= Instant::now() {
                    return Poll::Ready(overdue);
                }
            }
            Poll::Pending
        })
        .await
    }

    fn end(&self, timeouts: ActivityTimeouts) -> Option<(Instant, Overdue)> {
        match *self.0.lock() {
            Phase::Idle(since) => Some((since + timeouts.idle, Overdue::Idle)),
            Phase::Arriving(since) => Some((since + timeouts.arriving, Overdue::Arriving)),
            Phase::Responding(_) => None,
        }
    }
}

impl Drop for InProgress {
    fn drop(&mut self) {
        let mut phase = self.0.0.lock();
        *phase = match *phase {
            Phase::Responding(count) if count > 1 => Phase::Responding(count - 1),
            _ => Phase::Idle(Instant::now()),
        };
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::time::advance;

    use super::*;

    const TIMEOUTS: ActivityTimeouts = ActivityTimeouts {
        idle: Duration::from_secs(75),
        arriving: Duration::from_secs(15),
    };
    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn idle_timeout_is_separate_from_header_timeout() {
        let activity = Activity::new();
        let mut overdue = pin!(activity.overdue(TIMEOUTS));
        for _ in 0..3 {
            advance(TIMEOUTS.idle - SECOND).await;
            assert_eq!(overdue.as_mut().now_or_never(), None);
            activity.on_read();
            let (first, second) = (activity.begin(), activity.begin());
            drop(first);
            advance(TIMEOUTS.idle * 2).await;
            assert_eq!(overdue.as_mut().now_or_never(), None, "one is under way");
            drop(second);
        }
        assert_eq!(overdue.as_mut().now_or_never(), None);
        activity.on_read();
        assert_eq!(overdue.as_mut().now_or_never(), None);
        advance(TIMEOUTS.arriving + SECOND).await;
        assert_eq!(overdue.now_or_never(), Some(Overdue::Arriving));
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connection_times_out() {
        let begun = Instant::now();
        let overdue = Activity::new().overdue(TIMEOUTS).await;
        assert_eq!(overdue, Overdue::Idle);
        assert!(begun.elapsed() >= TIMEOUTS.idle);
    }
}
