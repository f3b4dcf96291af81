//! Interruption of commands by the user.

use std::io;

use futures::stream::{self, BoxStream, Stream, StreamExt};
use tokio::signal::unix::{SignalKind, signal};

use crate::error::CommandError;

/// Receives interruptions. After the first one, a command completes its work in progress. After the second one, it ends
/// immediately.
pub struct Interrupt {
    raised: BoxStream<'static, ()>,
}

impl Interrupt {
    /// Receives SIGINT and SIGTERM. From then on, these signals no longer end the process.
    pub fn signals() -> io::Result<Self> {
        let interrupts = signal(SignalKind::interrupt())?;
        let terminations = signal(SignalKind::terminate())?;
        let each = |signal| {
            stream::unfold(
                signal,
                |mut signal: tokio::signal::unix::Signal| async move {
                    signal.recv().await.map(|()| ((), signal))
                },
            )
        };
        Ok(Self::new(stream::select(
            each(interrupts),
            each(terminations),
        )))
    }

    /// Receives interruptions from another source.
    pub fn new(raised: impl Stream<Item = ()> + Send + 'static) -> Self {
        Self {
            raised: raised.boxed(),
        }
    }

    /// Waits for the next interruption. Never completes if there can be no more. Cancel safe.
    pub(crate) async fn raised(&mut self) {
        if self.raised.next().await.is_none() {
            std::future::pending::<()>().await;
        }
    }

    /// Returns the result of `work`, or [`CommandError::Interrupted`] if an interruption comes first.
    pub(crate) async fn unless_raised<T>(
        &mut self,
        work: impl Future<Output = Result<T, CommandError>>,
    ) -> Result<T, CommandError> {
        tokio::select! {
            done = work => done,
            () = self.raised() => Err(CommandError::Interrupted),
        }
    }
}
