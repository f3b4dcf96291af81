//! The background workers of a store: the journal writer, the row writer, the sealer and the scrub.
//!
//! Each worker has its own thread, or the caller runs all of them in a simulation. They are stopped in the order in
//! which data passes through them, so that no work remains between them.

use std::io;
use std::mem;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle, panicking};

use flotilla_types::ErrorChain;

use crate::engine::Engine;
use crate::error::{FileError, OpenError, StorageError};
use crate::health::failure::FailureLatch;
use crate::journal::Writer;
use crate::rows::RowWriter;
use crate::scrub::Scrub;
use crate::sealer::Sealer;
use crate::seams::{Threads, Worker};

pub(crate) enum Workers {
    Spawned {
        writer: JoinHandle<()>,
        rows: JoinHandle<()>,
        sealer: JoinHandle<()>,
        scrub: JoinHandle<()>,
    },
    Stepped {
        writer: Box<Writer>,
        rows: Box<RowWriter>,
        sealer: Box<Sealer>,
        scrub: Box<Scrub>,
    },
    Stopped,
}

impl Workers {
    pub(crate) fn start(
        engine: &Arc<Engine>,
        writer: Writer,
        threads: Threads,
    ) -> Result<Self, OpenError> {
        let rows = RowWriter {
            queue: Arc::clone(&engine.rows),
            tables: Arc::clone(&engine.tables),
            failure: Arc::clone(&engine.failure),
            clock: Arc::clone(&engine.clock),
            space: Arc::clone(&engine.space),
            waits_for_space: false,
        };
        let sealer = Sealer::new(Arc::clone(engine));
        let scrub = Scrub::new(Arc::clone(engine));
        if threads == Threads::Stepped {
            let (writer, rows, sealer) = (Box::new(writer), Box::new(rows), Box::new(sealer));
            return Ok(Self::Stepped {
                writer,
                rows,
                sealer,
                scrub: Box::new(scrub),
            });
        }
        let spawned = spawn(engine, "journal-writer", move || writer.run()).and_then(|writer| {
            let rows = spawn(engine, "row-writer", move || rows.run())?;
            let sealer = spawn(engine, "sealer", move || sealer.run())?;
            let scrub = spawn(engine, "scrub", move || scrub.run())?;
            Ok(Self::Spawned {
                writer,
                rows,
                sealer,
                scrub,
            })
        });
        spawned.map_err(|error| {
            OpenError::Io(FileError::new(
                "start the threads for",
                &engine.config.data_dir,
                error,
            ))
        })
    }

    /// Runs a stepped worker once. Returns true if it had work.
    pub(crate) fn step(&mut self, worker: Worker) -> bool {
        match self {
            Self::Stepped {
                writer,
                rows,
                sealer,
                scrub,
            } => match worker {
                Worker::Writer => writer.run_once(),
                Worker::Rows => rows.run_once(),
                Worker::Sealer => sealer.seal_once(),
                Worker::Scrub => scrub.run_once(),
            },
            Self::Spawned { .. } | Self::Stopped => false,
        }
    }

    pub(crate) fn stop(&mut self, engine: &Engine) {
        let ignore_order = || Box::new(|_| ());
        match mem::replace(self, Self::Stopped) {
            Self::Stopped => return,
            Self::Spawned {
                writer,
                rows,
                sealer,
                scrub,
            } => {
                engine.sealer_queue.stop();
                join(sealer);
                join(scrub);
                engine.journal.shut_down(ignore_order());
                join(writer);
                engine.rows.close();
                join(rows);
            }
            Self::Stepped {
                mut writer,
                mut rows,
                sealer: _,
                scrub: _,
            } => {
                engine.journal.shut_down(ignore_order());
                while writer.run_once() {}
                engine.rows.close();
                while rows.run_once() {}
            }
        }
        if let Err(error) = engine.volumes.renew() {
            tracing::warn!(%error, "cannot mark the journal as belonging to this stop");
        }
        if let Err(error) = engine.tables.close() {
            tracing::warn!(error = %ErrorChain(&error), "an error occurred while closing the tables");
        }
    }
}

/// Runs a worker on its own thread. If one worker has ended unexpectedly, the store must stop.
fn spawn(
    engine: &Arc<Engine>,
    thread: &'static str,
    body: impl FnOnce() + Send + 'static,
) -> io::Result<JoinHandle<()>> {
    let failure = Arc::clone(&engine.failure);
    Builder::new().name(thread.to_owned()).spawn(move || {
        let report = ReportPanic { failure, thread };
        body();
        drop(report);
    })
}

/// Reports a panic of the current thread when it is dropped.
struct ReportPanic {
    failure: Arc<FailureLatch>,
    thread: &'static str,
}

impl Drop for ReportPanic {
    fn drop(&mut self) {
        if panicking() {
            let thread = self.thread;
            self.failure.report(&StorageError::Panicked { thread });
        }
    }
}

fn join(thread: JoinHandle<()>) {
    if thread.join().is_err() {
        tracing::error!("a storage thread panicked");
    }
}
