//! Detects whether the application still calls `poll`.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

/// Shared by the consumer, which reports its calls, and the session, which monitors them.
#[derive(Debug)]
pub(super) struct PollMonitor {
    state: Mutex<State>,
    polled: Notify,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Polling,
    IdleSince(Instant),
}

/// Exists while a call of `poll` is in progress.
pub(super) struct Polling<'a>(&'a PollMonitor);

impl PollMonitor {
    pub(super) fn new() -> Self {
        Self {
            state: Mutex::new(State::IdleSince(Instant::now())),
            polled: Notify::new(),
        }
    }

    pub(super) fn poll(&self) -> Polling<'_> {
        *self.state.lock() = State::Polling;
        self.polled.notify_one();
        Polling(self)
    }

    /// Waits until there has been no call of `poll` for this long. A call that waits for records counts.
    pub(super) async fn idle_for(&self, interval: Duration) {
        loop {
            let until = match *self.state.lock() {
                State::Polling => Instant::now() + interval,
                State::IdleSince(since) if since.elapsed() >= interval => return,
                State::IdleSince(since) => since + interval,
            };
            sleep_until(until).await;
        }
    }

    /// Waits until `poll` is called, or returns immediately if it was called after `since`.
    pub(super) async fn polled_after(&self, since: Instant) {
        loop {
            let polled = self.polled.notified();
            match *self.state.lock() {
                State::Polling => return,
                State::IdleSince(idle_since) if idle_since > since => return,
                State::IdleSince(_) => {}
            }
            polled.await;
        }
    }
}

impl Drop for Polling<'_> {
    fn drop(&mut self) {
        *self.0.state.lock() = State::IdleSince(Instant::now());
    }
}
