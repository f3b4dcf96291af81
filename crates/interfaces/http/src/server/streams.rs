//! The streams of HTTP/2 connections. A stream whose response is not read is reset, and the others continue. The
//! connection itself does not detect such a stall.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use hyper::rt::Executor;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

tokio::task_local! {
    static UNREAD: Unread;
}

/// Runs the streams of one connection.
#[derive(Clone)]
pub(crate) struct Streams {
    tasks: Arc<Mutex<JoinSet<()>>>,
    /// Timeout for a client that does not read a part of a response.
    stall_timeout: Duration,
}

/// The time since which a part of the response is waiting for the client.
#[derive(Clone, Default)]
pub(crate) struct Unread(Arc<Mutex<Option<Instant>>>);

impl Streams {
    pub(crate) fn new(stall_timeout: Duration) -> Self {
        Self {
            tasks: Arc::default(),
            stall_timeout,
        }
    }

    /// Ends the remaining streams.
    pub(crate) fn abort(&self) {
        self.tasks.lock().abort_all();
    }
}

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Streams {
    fn execute(&self, stream: F) {
        let unread = Unread::default();
        let stream = until_stalled(stream, unread.clone(), self.stall_timeout);
        let mut tasks = self.tasks.lock();
        while tasks.try_join_next().is_some() {}
        tasks.spawn(UNREAD.scope(unread, stream));
    }
}

/// Dropping a stream resets it.
async fn until_stalled(stream: impl Future<Output = ()>, unread: Unread, timeout: Duration) {
    let mut stream = pin!(stream);
    let mut timer = pin!(sleep(timeout));
    poll_fn(|context| {
        if stream.as_mut().poll(context).is_ready() {
            return Poll::Ready(());
        }
        let Some(since) = *unread.0.lock() else {
            return Poll::Pending;
        };
        if timer.deadline() != since + timeout {
            timer.as_mut().reset(since + timeout);
        }
        timer.as_mut().poll(context)
    })
    .await;
}

impl Unread {
    /// The value of the stream in whose task this is called. `None` outside of streams.
    pub(crate) fn of_this_stream() -> Option<Self> {
        UNREAD.try_with(Self::clone).ok()
    }

    /// A part of the response was forwarded. The next part is requested when the client has received it.
    pub(crate) fn begin(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    pub(crate) fn end(&self) {
        *self.0.lock() = None;
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    #[tokio::test(start_paused = true)]
    async fn stream_times_out_only_with_unread_response() {
        let begun = Instant::now();
        let unread = Unread::default();
        let mut waiting = pin!(until_stalled(pending(), unread.clone(), TIMEOUT));
        let long = tokio::time::timeout(TIMEOUT * 3, waiting.as_mut()).await;
        assert!(long.is_err(), "it waits for a record, not for the client");
        unread.begin();
        waiting.await;
        assert_eq!(begun.elapsed().as_secs(), (TIMEOUT * 4).as_secs());
    }
}
