//! Writes the log on a thread of its own. If the reader of stderr is stuck, lines are dropped and counted, and the node goes on.

use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::ThreadId;
use std::time::Duration;

use flotilla_types::Defect;
use parking_lot::{Condvar, Mutex};

/// Maximum size of the lines that wait.
const QUEUED_BYTES_MAX: usize = 1 << 20;
/// How long the process waits for the last lines when it ends.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

static DROPPED_LINES: AtomicU64 = AtomicU64::new(0);

/// Each write must be one whole line.
#[derive(Default)]
pub(crate) struct LogQueue {
    state: Mutex<State>,
    changed: Condvar,
    only_writer: OnceLock<ThreadId>,
}

#[derive(Default)]
struct State {
    queued: Vec<u8>,
    is_writing: bool,
    /// The lines that were dropped after those in `queued`.
    dropped: u64,
}

pub(super) fn dropped_lines() -> u64 {
    DROPPED_LINES.load(Ordering::Relaxed)
}

impl LogQueue {
    /// The thread runs until the process ends.
    pub(super) fn start(output: impl Write + Send + 'static) -> io::Result<Arc<Self>> {
        let queue = Arc::<Self>::default();
        let writer = Arc::clone(&queue);
        let thread = std::thread::Builder::new().name("log".to_owned());
        thread.spawn(move || writer.write_lines(output))?;
        Ok(queue)
    }

    /// Ignores the lines of other threads from now on, so that the next line of this one is the last in the log.
    pub(crate) fn reserve_for_this_thread(&self) {
        self.only_writer.get_or_init(|| std::thread::current().id());
    }

    /// Waits a moment until all lines are written.
    pub(crate) fn finish(&self) {
        let is_busy = |state: &mut State| state.is_writing || !state.queued.is_empty();
        self.changed
            .wait_while_for(&mut self.state.lock(), is_busy, FLUSH_TIMEOUT);
    }

    fn write_lines(&self, mut output: impl Write) {
        loop {
            let State {
                queued, dropped, ..
            } = {
                let mut state = self.state.lock();
                state.is_writing = false;
                self.changed.notify_all();
                self.changed
                    .wait_while(&mut state, |state| state.queued.is_empty());
                let taken = std::mem::take(&mut *state);
                state.is_writing = true;
                taken
            };
            // Nodes that share a pipe must not mix their lines.
            for line in queued.split_inclusive(|byte| *byte == b'\n') {
                // The reader may end. This must not stop the node.
                let _ = output.write_all(line);
            }
            if dropped > 0 {
                tracing::warn!(
                    lines = dropped,
                    "dropped lines of the log, because its reader was too slow"
                );
            }
        }
    }
}

impl Write for &LogQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if Defect::BlockOnLog.is_planted() {
            return io::stderr().write(line);
        }
        let mut state = self.state.lock();
        if self
            .only_writer
            .get()
            .is_some_and(|only| *only != std::thread::current().id())
        {
            return Ok(line.len());
        }
        if state.queued.len() < QUEUED_BYTES_MAX {
            state.queued.extend_from_slice(line);
            self.changed.notify_all();
        } else {
            state.dropped += 1;
            DROPPED_LINES.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};

    use super::*;

    #[test]
    fn reserved_log_ignores_other_threads() {
        let (reader, writer) = io::pipe().unwrap();
        let queue = LogQueue::start(writer).unwrap();
        queue.reserve_for_this_thread();
        std::thread::scope(|scope| {
            scope.spawn(|| (&*queue).write_all(b"late\n").unwrap());
        });
        (&*queue).write_all(b"reason\n").unwrap();
        let first = BufReader::new(reader).lines().next().unwrap();
        assert_eq!(first.unwrap(), "reason");
    }

    #[test]
    fn stuck_reader_loses_only_counted_lines() {
        const LINES: u64 = 5_000;
        let (reader, writer) = io::pipe().unwrap();
        let queue = LogQueue::start(writer).unwrap();
        for number in 0..LINES {
            (&*queue)
                .write_all(format!("{number:1000}\n").as_bytes())
                .unwrap();
        }
        let dropped = dropped_lines();
        assert!(dropped > 0);
        let lines = BufReader::new(reader)
            .lines()
            .take((LINES - dropped) as usize);
        let numbers: Vec<u64> = lines
            .map(|line| line.unwrap().trim().parse().unwrap())
            .collect();
        assert!(numbers.is_sorted());
        assert_eq!(numbers[0], 0);
    }
}
