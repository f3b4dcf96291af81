//! Tracks the activity of a connection, so that idle connections and incomplete requests can be detected.
//!
//! ```text
//!   Idle ── first byte ──► Arriving ── complete headers ──► Answering ── last response received ──► Idle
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
    Answering(usize),
}

/// The time limits of the phases.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ActivityLimits {
    pub(crate) idle: Duration,
    pub(crate) arriving: Duration,
}

/// The phase that exceeded its time limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Overdue {
    Idle,
    Arriving,
}

/// A request in progress, until this value is dropped.
pub(crate) struct UnderWay(Activity);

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

    pub(crate) fn begin(&self) -> UnderWay {
        let mut phase = self.0.lock();
        *phase = match *phase {
            Phase::Answering(count) => Phase::Answering(count + 1),
            Phase::Idle(_) | Phase::Arriving(_) => Phase::Answering(1),
        };
        UnderWay(self.clone())
    }

    /// Whether a request is incomplete and therefore not yet processed.
    pub(crate) fn is_arriving(&self) -> bool {
        matches!(*self.0.lock(), Phase::Arriving(_))
    }

    /// Ready when a phase exceeds its time limit. The task of the connection must poll it, because a change of the
    /// phase does not wake other tasks.
    pub(crate) async fn overdue(&self, limits: ActivityLimits) -> Overdue {
        let mut timer = pin!(sleep_until(Instant::now() + limits.idle));
        poll_fn(|context| {
            while let Some((end, overdue)) = self.end(limits) {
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

    fn end(&self, limits: ActivityLimits) -> Option<(Instant, Overdue)> {
        match *self.0.lock() {
            Phase::Idle(since) => Some((since + limits.idle, Overdue::Idle)),
            Phase::Arriving(since) => Some((since + limits.arriving, Overdue::Arriving)),
            Phase::Answering(_) => None,
        }
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        let mut phase = self.0.0.lock();
        *phase = match *phase {
            Phase::Answering(count) if count > 1 => Phase::Answering(count - 1),
            _ => Phase::Idle(Instant::now()),
        };
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::time::advance;

    use super::*;

    const LIMITS: ActivityLimits = ActivityLimits {
        idle: Duration::from_secs(75),
        arriving: Duration::from_secs(15),
    };
    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn an_idle_connection_may_last_longer_than_a_head() {
        let activity = Activity::new();
        let mut overdue = pin!(activity.overdue(LIMITS));
        for _ in 0..3 {
            advance(LIMITS.idle - SECOND).await;
            assert_eq!(overdue.as_mut().now_or_never(), None);
            activity.on_read();
            let (first, second) = (activity.begin(), activity.begin());
            drop(first);
            advance(LIMITS.idle * 2).await;
            assert_eq!(overdue.as_mut().now_or_never(), None, "one is under way");
            drop(second);
        }
        assert_eq!(overdue.as_mut().now_or_never(), None);
        activity.on_read();
        assert_eq!(overdue.as_mut().now_or_never(), None);
        advance(LIMITS.arriving + SECOND).await;
        assert_eq!(overdue.now_or_never(), Some(Overdue::Arriving));
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_on_which_nothing_happens_is_overdue_in_the_end() {
        let begun = Instant::now();
        let overdue = Activity::new().overdue(LIMITS).await;
        assert_eq!(overdue, Overdue::Idle);
        assert!(begun.elapsed() >= LIMITS.idle);
    }
}
