//! The second half of `produce`: waits for acknowledgements and counts them.

use std::time::Duration;

use flotilla_client::{ClientError, Delivered};
use futures::FutureExt;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::feed::{Fed, continues_after};
use super::produce_arguments::OnError;
use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::{Exit, Io, Output};

/// Maximum number of reported errors. Further errors are only counted. With `--on-error skip`, all are reported.
const ERRORS_REPORTED_MAX: u64 = 10;
/// Maximum number of records that are processed between two checks for interruptions.
const BURST_MAX: usize = 1_024;

/// Nobody types or pastes this many lines in each of two intervals of the progress line, which would erase them.
const UNTYPED_LINES_MIN: u64 = 20;
/// Time without a result after which the command says what it waits for.
const SILENCE_MAX: Duration = Duration::from_secs(10);
const SILENCE: &str = "no record was acknowledged for 10 s, and the command keeps trying: `flotilla doctor` and \
                       `flotilla quota describe` may say why";

/// The results of all lines of the input.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) acknowledged: u64,
    /// The size of keys, values and headers of acknowledged records.
    pub(super) acknowledged_bytes: u64,
    /// Lines that are not valid records.
    pub(super) malformed: u64,
    /// Records that were definitely not written.
    pub(super) failed: u64,
    /// Records that may or may not have been written.
    pub(super) unknown: u64,
    pub(super) interruptions: u32,
    /// Reading the input or printing offsets failed.
    pub(super) broken: u64,
    /// The exit code of the first error, which applies if no record was acknowledged.
    first_error: Option<Exit>,
}

/// Receives the results from a [`Feeder`](super::feed::Feeder) in the order of the input.
pub(super) struct Settler<D> {
    pub(super) input: mpsc::Receiver<Fed<D>>,
    pub(super) on_error: OnError,
    /// Stops the feeder.
    pub(super) stop: CancellationToken,
    pub(super) format: OutputFormat,
    pub(super) print_offsets: bool,
    /// Whether the input may come from the terminal, possibly through a pipe.
    pub(super) may_be_typed: bool,
    pub(super) tally: Tally,
    /// The next record, if its result is not yet known.
    pub(super) waiting: Option<Waiting<D>>,
}

pub(super) struct Waiting<D> {
    line: u64,
    payload_bytes: u64,
    delivery: D,
}

enum Settled {
    Delivered {
        line: u64,
        payload_bytes: u64,
        result: Result<Delivered, ClientError>,
    },
    Malformed(CommandError),
    Broken(CommandError),
}

impl Tally {
    pub(super) fn exit(&self) -> Exit {
        match self.first_error {
            _ if self.interruptions > 0 => Exit::Interrupted,
            None => Exit::Done,
            Some(_) if self.acknowledged > 0 => Exit::Partial,
            Some(exit) => exit,
        }
    }

    fn errors(&self) -> u64 {
        self.malformed + self.failed + self.unknown + self.broken
    }
}

impl<D> Settler<D>
where
    D: Future<Output = Result<Delivered, ClientError>> + Unpin,
{
    /// Runs until the results of all records are known. The first interruption stops the feeder. After the second one,
    /// it no longer waits for acknowledgements.
    pub(super) async fn run(mut self, io: &mut Io) -> Tally {
        let Io {
            output, interrupt, ..
        } = io;
        let started = Instant::now();
        let mut progress = interval(Output::PROGRESS_INTERVAL);
        progress.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let shows_progress = output.can_show_progress(self.print_offsets);
        let mut has_noted_silence = false;
        // At the last two ticks, the earlier one first.
        let mut acknowledged_before = [0; 2];
        let mut last_result = started;
        loop {
            tokio::select! {
                biased;
                () = interrupt.raised() => {
                    self.tally.interruptions += 1;
                    self.stop.cancel();
                    if self.tally.interruptions > 1 {
                        self.give_up();
                        break;
                    }
                    output.note("interrupted: waiting for acknowledgements; interrupt again to exit immediately");
                }
                _ = progress.tick() => {
                    if self.waiting.is_none() {
                        last_result = Instant::now();
                    } else if !has_noted_silence && last_result.elapsed() > SILENCE_MAX {
                        has_noted_silence = true;
                        output.note(SILENCE);
                    }
                    let [earlier, later] = acknowledged_before;
                    acknowledged_before = [later, self.tally.acknowledged];
                    let is_fast = (later - earlier).min(self.tally.acknowledged - later) >= UNTYPED_LINES_MIN;
                    if shows_progress && (is_fast || !self.may_be_typed) {
                        let seconds = started.elapsed().as_secs();
                        output.progress(format_args!(
                            "{} records acknowledged, {seconds} s", self.tally.acknowledged
                        ));
                    }
                }
                settled = self.next_settled() => match settled {
                    Some(settled) => {
                        last_result = Instant::now();
                        self.on_settled(settled, output);
                        self.settle_burst(output);
                    }
                    None => break,
                },
            }
        }
        self.tally
    }

    /// Processes results that are already available, because all records of a batch are acknowledged together.
    fn settle_burst(&mut self, output: &mut Output) {
        for _ in 0..BURST_MAX {
            match self.next_settled().now_or_never() {
                Some(Some(settled)) => self.on_settled(settled, output),
                Some(None) | None => return,
            }
        }
    }

    /// `None` when all results are known. Cancel safe.
    async fn next_settled(&mut self) -> Option<Settled> {
        loop {
            if let Some(waiting) = &mut self.waiting {
                let result = (&mut waiting.delivery).await;
                let (line, payload_bytes) = (waiting.line, waiting.payload_bytes);
                self.waiting = None;
                return Some(Settled::Delivered {
                    line,
                    payload_bytes,
                    result,
                });
            }
            match self.input.recv().await? {
                Fed::Sent {
                    line,
                    payload_bytes,
                    delivery,
                } => {
                    self.waiting = Some(Waiting {
                        line,
                        payload_bytes,
                        delivery,
                    });
                }
                Fed::Malformed {
                    line,
                    error: source,
                } => return Some(Settled::Malformed(CommandError::Input { line, source })),
                Fed::Rejected { line, error } => {
                    return Some(Settled::Delivered {
                        line,
                        payload_bytes: 0,
                        result: Err(error),
                    });
                }
                Fed::Broken(error) => return Some(Settled::Broken(error)),
            }
        }
    }

    fn on_settled(&mut self, settled: Settled, output: &mut Output) {
        match settled {
            Settled::Delivered {
                line,
                payload_bytes,
                result: Ok(delivered),
            } => {
                self.tally.acknowledged += 1;
                self.tally.acknowledged_bytes += payload_bytes;
                if let Err(error) = self.print(line, delivered, output) {
                    // Printing ends, but the results of all sent records are still awaited.
                    self.print_offsets = false;
                    self.stop.cancel();
                    self.tally.broken += 1;
                    self.report(&error, output);
                }
            }
            Settled::Delivered {
                line,
                result: Err(error),
                ..
            } => {
                if !continues_after(&error, self.on_error) {
                    self.stop.cancel();
                }
                if error.is_definite() {
                    self.tally.failed += 1
                } else {
                    self.tally.unknown += 1
                }
                let error = CommandError::cluster(format!("write line {line}"))(error);
                self.report(&error, output);
            }
            Settled::Malformed(error) => {
                self.tally.malformed += 1;
                self.report(&error, output);
            }
            Settled::Broken(error) => {
                self.tally.broken += 1;
                self.report(&error, output);
            }
        }
    }

    /// Prints the partition and offset of a record. Flushes the output if no further result is available.
    fn print(&self, line: u64, record: Delivered, output: &mut Output) -> Result<(), CommandError> {
        if !self.print_offsets {
            return Ok(());
        }
        let (partition, offset) = (record.partition.get(), record.offset.get());
        match self.format {
            OutputFormat::Table => output.line(format_args!("{partition}\t{offset}"))?,
            OutputFormat::Json => output.json(&serde_json::json!({
                "line": line,
                "partition": partition,
                "offset": offset,
            }))?,
        }
        if self.input.is_empty() {
            output.flush()
        } else {
            Ok(())
        }
    }

    fn report(&mut self, error: &CommandError, output: &mut Output) {
        let is_first = self.tally.first_error.is_none();
        self.tally.first_error.get_or_insert_with(|| error.exit());
        match self.tally.errors() {
            _ if self.on_error == OnError::Skip && !is_first => {
                output.report_without_hint(error, self.format);
            }
            ..=ERRORS_REPORTED_MAX => output.report(error, self.format),
            count if count == ERRORS_REPORTED_MAX + 1 => {
                output.note("further failures are counted but not reported");
            }
            _ => {}
        }
    }

    /// Counts the remaining results without waiting for them.
    fn give_up(&mut self) {
        let waiting = self.waiting.take();
        if let Some(waiting) = waiting {
            self.abandon(waiting.payload_bytes, waiting.delivery);
        }
        while let Ok(fed) = self.input.try_recv() {
            match fed {
                Fed::Sent {
                    payload_bytes,
                    delivery,
                    ..
                } => self.abandon(payload_bytes, delivery),
                Fed::Malformed { .. } => self.tally.malformed += 1,
                Fed::Rejected { .. } => self.tally.failed += 1,
                Fed::Broken(_) => self.tally.broken += 1,
            }
        }
    }

    fn abandon(&mut self, payload_bytes: u64, delivery: D) {
        match delivery.now_or_never() {
            Some(Ok(_)) => {
                self.tally.acknowledged += 1;
                self.tally.acknowledged_bytes += payload_bytes;
            }
            Some(Err(error)) if error.is_definite() => self.tally.failed += 1,
            Some(Err(_)) | None => self.tally.unknown += 1,
        }
    }
}
