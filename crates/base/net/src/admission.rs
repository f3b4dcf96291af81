//! Keeps an HTTP/2 connection small until one of its requests has authenticated.
//!
//! The windows and the frame size of HTTP/2 are announced before the first request, and allow megabytes. So the limit is below
//! the protocol: the connection is not read beyond [`UNAUTHENTICATED_BYTES_MAX`]. A client with valid credentials does not
//! notice, because they are in the headers, which come first.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, Sleep, sleep_until};

use crate::limits::{UNAUTHENTICATED_BYTES_MAX, UNAUTHENTICATED_CALLS_MAX};

/// How long a connection that is no longer read stays open: for the check of its credentials, or, if they were refused, for the
/// client to read that.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
const REFUSAL_TIMEOUT: Duration = Duration::from_millis(500);

/// Whether a request of a connection has authenticated. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Admission(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    is_admitted: AtomicBool,
    is_refused: AtomicBool,
    reader: Mutex<Option<Waker>>,
    open_calls: Arc<Semaphore>,
}

/// Limits the reads of one connection.
pub(crate) struct Gate {
    admission: Admission,
    bytes_left: usize,
    exhausted_at: Option<Instant>,
    deadline: Instant,
    timer: Pin<Box<Sleep>>,
}

impl Default for Shared {
    fn default() -> Self {
        Self {
            is_admitted: AtomicBool::new(false),
            is_refused: AtomicBool::new(false),
            reader: Mutex::default(),
            open_calls: Arc::new(Semaphore::new(UNAUTHENTICATED_CALLS_MAX)),
        }
    }
}

impl Admission {
    pub fn is_admitted(&self) -> bool {
        self.0.is_admitted.load(Ordering::Acquire)
    }

    /// Lifts the limits for the rest of the connection.
    pub fn admit(&self) {
        if !self.is_admitted() {
            self.0.is_admitted.store(true, Ordering::Release);
            self.wake_reader();
        }
    }

    /// Notes that the credentials of a request were refused.
    pub fn refuse(&self) {
        self.0.is_refused.store(true, Ordering::Release);
        self.wake_reader();
    }

    /// A permit for a call that needs no credentials. `None` if too many are open.
    pub fn begin_open_call(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.0.open_calls).try_acquire_owned().ok()
    }

    fn wake_reader(&self) {
        if let Some(reader) = self.0.reader.lock().take() {
            reader.wake();
        }
    }
}

impl Gate {
    pub(crate) fn new(admission: Admission, timeout: Duration) -> Self {
        let deadline = Instant::now() + timeout;
        Self {
            admission,
            bytes_left: UNAUTHENTICATED_BYTES_MAX,
            exhausted_at: None,
            deadline,
            timer: Box::pin(sleep_until(deadline)),
        }
    }

    pub(crate) fn poll_read(
        &mut self,
        stream: Pin<&mut impl AsyncRead>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.admission.is_admitted() {
            // Before the flags are read, so that no change of them is missed.
            *self.admission.0.reader.lock() = Some(context.waker().clone());
        }
        if self.admission.is_admitted() {
            return stream.poll_read(context, buffer);
        }
        let end = self.end();
        if self.timer.deadline() != end {
            self.timer.as_mut().reset(end);
        }
        if self.timer.as_mut().poll(context).is_ready() {
            let reason = "the connection has not authenticated within its limits";
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, reason)));
        }
        if self.bytes_left == 0 {
            return Poll::Pending;
        }
        let room = buffer.remaining().min(self.bytes_left);
        let mut part = ReadBuf::new(buffer.initialize_unfilled_to(room));
        ready!(stream.poll_read(context, &mut part))?;
        let length = part.filled().len();
        buffer.advance(length);
        self.bytes_left -= length;
        self.exhausted_at = (self.bytes_left == 0).then(Instant::now);
        Poll::Ready(Ok(()))
    }

    fn end(&self) -> Instant {
        let timeout = match self.admission.0.is_refused.load(Ordering::Acquire) {
            true => REFUSAL_TIMEOUT,
            false => CHECK_TIMEOUT,
        };
        let after_exhaustion = self.exhausted_at.map(|at| at + timeout);
        after_exhaustion.map_or(self.deadline, |end| end.min(self.deadline))
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(60);

    async fn read(gate: &mut Gate, mut stream: impl AsyncRead + Unpin) -> io::Result<usize> {
        let mut bytes = vec![0; 1 << 20];
        let mut buffer = ReadBuf::new(&mut bytes);
        poll_fn(|context| gate.poll_read(Pin::new(&mut stream), context, &mut buffer)).await?;
        Ok(buffer.filled().len())
    }

    #[tokio::test]
    async fn reading_pauses_at_the_limit_until_the_connection_is_admitted() {
        let admission = Admission::default();
        let mut gate = Gate::new(admission.clone(), TIMEOUT);
        let endless = || tokio::io::repeat(0);
        let first = read(&mut gate, endless()).await;
        assert_eq!(first.unwrap(), UNAUTHENTICATED_BYTES_MAX);
        let (rest, ()) =
            tokio::join!(biased; read(&mut gate, endless()), async { admission.admit() });
        assert_eq!(rest.unwrap(), 1 << 20);
    }

    #[tokio::test]
    async fn a_silent_connection_is_closed_unless_it_is_admitted() {
        let (_client, silent) = tokio::io::duplex(1);
        let admission = Admission::default();
        let mut gate = Gate::new(admission.clone(), Duration::ZERO);
        let error = read(&mut gate, silent).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        admission.admit();
        assert_eq!(read(&mut gate, &b"late"[..]).await.unwrap(), 4);
    }
}
