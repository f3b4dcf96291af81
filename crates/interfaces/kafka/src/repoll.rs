//! Lets the parts of a connection wake each other without the scheduler.
//!
//! Reading, appending and writing are futures of one task, connected by channels. Tokio treats a task that wakes itself as one
//! that yields: it queues the task, and wakes another thread to take it. That costs system calls for every request.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures::task::AtomicWaker;

/// After this many polls in a row, other tasks get their turn.
const POLLS_MAX: usize = 8;

const IDLE: u8 = 0;
const POLLING: u8 = 1;
const WOKEN: u8 = 2;

struct Signal {
    state: AtomicU8,
    task: AtomicWaker,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.state.swap(WOKEN, Ordering::AcqRel) == IDLE {
            self.task.wake();
        }
    }
}

/// Runs a future, and polls it again at once if it is woken during a poll.
pub(crate) async fn repoll<F: Future>(mut future: Pin<&mut F>) -> F::Output {
    let signal = Arc::new(Signal {
        state: AtomicU8::new(IDLE),
        task: AtomicWaker::new(),
    });
    let waker = Waker::from(Arc::clone(&signal));
    poll_fn(|context| {
        signal.task.register(context.waker());
        for _ in 0..POLLS_MAX {
            // A swap, so that this poll sees what the last waker has written.
            signal.state.swap(POLLING, Ordering::AcqRel);
            let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
            if polled.is_ready() || signal.state.swap(IDLE, Ordering::AcqRel) != WOKEN {
                return polled;
            }
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    /// Wakes itself this many times before it is ready.
    fn waking(mut count: usize) -> impl Future<Output = ()> {
        poll_fn(move |context| {
            if count == 0 {
                return Poll::Ready(());
            }
            count -= 1;
            context.waker().wake_by_ref();
            Poll::Pending
        })
    }

    #[test]
    fn future_that_wakes_itself_is_polled_again_up_to_the_limit() {
        for (count, is_ready) in [(POLLS_MAX - 1, true), (POLLS_MAX, false)] {
            let future = pin!(waking(count));
            assert_eq!(repoll(future).now_or_never().is_some(), is_ready);
        }
    }

    #[tokio::test]
    async fn no_wake_is_lost() {
        let (sender, receiver) = oneshot::channel();
        let future = pin!(async move {
            waking(3 * POLLS_MAX).await;
            tokio::spawn(async move { sender.send(7) });
            receiver.await
        });
        assert_eq!(repoll(future).await, Ok(7));
    }
}
