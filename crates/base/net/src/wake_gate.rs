//! Polls one part of a task only when that part was woken.
//!
//! `select!` polls all its branches whenever one of them wakes the task. A connection has several that wait for a timer, a
//! signal or a socket, and each of these needless polls costs hundreds of instructions.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures::task::AtomicWaker;

/// Stands in front of one future or stream. That must not share a waker slot, such as one direction of a socket, with another part.
pub struct WakeGate {
    signal: Arc<Signal>,
    waker: Waker,
}

struct Signal {
    is_woken: AtomicBool,
    task: AtomicWaker,
}

impl Default for WakeGate {
    fn default() -> Self {
        let signal = Arc::new(Signal {
            is_woken: AtomicBool::new(true),
            task: AtomicWaker::new(),
        });
        let waker = Waker::from(Arc::clone(&signal));
        Self { signal, waker }
    }
}

impl WakeGate {
    /// Calls `part`, unless it was pending the last time and has not been woken since.
    pub fn poll<T>(
        &self,
        context: &Context<'_>,
        part: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        self.signal.task.register(context.waker());
        if !self.signal.is_woken.swap(false, Ordering::AcqRel) {
            return Poll::Pending;
        }
        let polled = part(&mut Context::from_waker(&self.waker));
        if polled.is_ready() {
            self.signal.is_woken.store(true, Ordering::Release);
        }
        polled
    }
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake();
    }
}

/// Runs a future behind a [`WakeGate`].
pub fn when_woken<F: Future>(mut future: Pin<&mut F>) -> impl Future<Output = F::Output> {
    let gate = WakeGate::default();
    poll_fn(move |context| gate.poll(context, |context| future.as_mut().poll(context)))
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn part_is_polled_only_at_first_and_when_it_is_woken() {
        let (sender, mut receiver) = oneshot::channel();
        let mut poll_count = 0;
        let counted = pin!(poll_fn(|context| {
            poll_count += 1;
            receiver.poll_unpin(context)
        }));
        let other_part = async {
            for _ in 0..10 {
                tokio::task::yield_now().await;
            }
            sender.send(7).unwrap();
        };
        let (received, ()) = tokio::join!(when_woken(counted), other_part);
        assert_eq!((received, poll_count), (Ok(7), 2));
    }
}
