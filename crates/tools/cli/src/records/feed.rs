//! The first half of `produce`: reads lines and sends them as records.

use flotilla_client::{ClientError, ErrorCode, ProducerRecord};
use flotilla_codec::RecordEncoder;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::input::RecordReader;
use super::lines::{Line, Lines};
use super::produce_arguments::OnError;
use super::sink::Sink;
use crate::error::{CommandError, InputError};
use crate::pace::Pace;
use crate::values::Rate;

/// The first result of a line.
pub(super) enum Fed<D> {
    Sent {
        line: u64,
        payload_bytes: u64,
        delivery: D,
    },
    /// The line is not a valid record.
    Malformed { line: u64, error: InputError },
    /// The producer refused the record.
    Rejected { line: u64, error: ClientError },
    /// Reading the input failed.
    Broken(CommandError),
}

pub(super) struct Feeder<S: Sink> {
    pub(super) lines: Lines,
    pub(super) reader: RecordReader,
    pub(super) encoder: Option<RecordEncoder>,
    pub(super) sink: S,
    pub(super) rate: Option<Rate>,
    pub(super) on_error: OnError,
    /// Stops reading.
    pub(super) stop: CancellationToken,
}

impl<S: Sink> Feeder<S> {
    /// Sends the input until its end, until it is stopped, or until an error. Then it flushes the producer.
    pub(super) async fn run(mut self, output: mpsc::Sender<Fed<S::Delivery>>) {
        let stop = self.stop.clone();
        let mut pace = None;
        let mut sent_count = 0;
        loop {
            if let Some(rate) = self.rate {
                let pace = pace.get_or_insert_with(|| Pace::new(Instant::now(), rate));
                tokio::select! {
                    () = sleep_until(pace.due(sent_count)) => {}
                    () = stop.cancelled() => break,
                }
            }
            // Space for the result is reserved first, so that the result of every sent record is reported. A record
            // that is cancelled while it waits for space in the producer is not sent.
            let feeding = async {
                let permit = output.reserve().await.ok()?;
                Some((permit, self.feed_line().await?))
            };
            let fed = tokio::select! {
                biased;
                () = stop.cancelled() => break,
                fed = feeding => fed,
            };
            let Some((permit, fed)) = fed else { break };
            sent_count += u64::from(matches!(fed, Fed::Sent { .. }));
            let continues = self.continues_after(&fed);
            permit.send(fed);
            if !continues {
                break;
            }
        }
        self.sink.flush().await;
    }

    /// `None` at the end of the input.
    async fn feed_line(&mut self) -> Option<Fed<S::Delivery>> {
        loop {
            let Line { number, bytes } = match self.lines.next().await {
                Ok(line) => line?,
                Err(error) => return Some(Fed::Broken(error)),
            };
            match self.read(bytes) {
                Ok(Some(record)) => return Some(self.send(number, record).await),
                Ok(None) => {}
                Err(error) => {
                    return Some(Fed::Malformed {
                        line: number,
                        error,
                    });
                }
            }
        }
    }

    fn read(&self, line: bytes::Bytes) -> Result<Option<ProducerRecord>, InputError> {
        let mut record = self.reader.read(line)?;
        if let (Some(record), Some(encoder)) = (&mut record, &self.encoder) {
            encoder.encode(record)?;
        }
        Ok(record)
    }

    async fn send(&self, line: u64, record: ProducerRecord) -> Fed<S::Delivery> {
        let payload_bytes = payload_bytes(&record);
        match self.sink.send(record).await {
            Ok(delivery) => Fed::Sent {
                line,
                payload_bytes,
                delivery,
            },
            Err(error) => Fed::Rejected { line, error },
        }
    }

    fn continues_after(&self, fed: &Fed<S::Delivery>) -> bool {
        match fed {
            Fed::Sent { .. } => true,
            Fed::Malformed { .. } => self.on_error == OnError::Skip,
            Fed::Rejected { error, .. } => continues_after(error, self.on_error),
            Fed::Broken(_) => false,
        }
    }
}

/// Only errors of a single record can be skipped. An error of the topic or the cluster would affect all following
/// records.
pub(super) fn continues_after(error: &ClientError, on_error: OnError) -> bool {
    let code = error.code();
    let is_about_the_record = code.concerns_a_record() || code == ErrorCode::UnknownPartition;
    on_error == OnError::Skip && is_about_the_record
}

/// The size of key, value and headers.
fn payload_bytes(record: &ProducerRecord) -> u64 {
    let headers = record.headers.iter().map(|header| {
        let value_bytes = header.value.as_ref().map_or(0, |value| value.len());
        header.key.len() + value_bytes
    });
    let fields = [&record.key, &record.value].into_iter().flatten();
    let bytes = fields.map(|bytes| bytes.len()).sum::<usize>() + headers.sum::<usize>();
    bytes as u64
}
