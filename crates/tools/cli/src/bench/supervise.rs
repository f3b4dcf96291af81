//! Waits for the clients of a benchmark, shows their progress, and stops them after an interruption.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::Io;
use crate::error::CommandError;
use crate::output::Output;

/// The running clients of a benchmark. They end when this value is dropped.
pub(super) struct Clients<T> {
    pub(super) running: JoinSet<T>,
    /// Stops the clients after their records in flight.
    pub(super) stop: CancellationToken,
    /// The number of completed records.
    pub(super) done: Arc<AtomicU64>,
}

/// The results of all clients.
pub(super) struct Ended<T> {
    pub(super) results: Vec<T>,
    pub(super) was_interrupted: bool,
}

impl<T: Send + 'static> Clients<T> {
    pub(super) fn new() -> Self {
        Self {
            running: JoinSet::new(),
            stop: CancellationToken::new(),
            done: Arc::default(),
        }
    }

    /// The first interruption stops the clients. After a second one, it no longer waits for them.
    pub(super) async fn join(mut self, io: &mut Io) -> Result<Ended<T>, CommandError> {
        let Io {
            output, interrupt, ..
        } = io;
        let started = Instant::now();
        let shows_progress = output.can_show_progress(false);
        let mut progress = interval(Output::PROGRESS_INTERVAL);
        progress.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut results = Vec::new();
        loop {
            tokio::select! {
                () = interrupt.raised() => {
                    if self.stop.is_cancelled() {
                        return Err(CommandError::Interrupted);
                    }
                    self.stop.cancel();
                    output.note("interrupted: waiting for records in flight; interrupt again to exit immediately");
                }
                _ = progress.tick(), if shows_progress => output.progress(format_args!(
                    "{} records, {} s",
                    self.done.load(Ordering::Relaxed),
                    started.elapsed().as_secs()
                )),
                ended = self.running.join_next() => match ended {
                    Some(Ok(result)) => results.push(result),
                    Some(Err(error)) => resume_unwind(error.into_panic()),
                    None => break,
                },
            }
        }
        Ok(Ended {
            results,
            was_interrupted: self.stop.is_cancelled(),
        })
    }
}
