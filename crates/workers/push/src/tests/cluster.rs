//! The simulated cluster: the logs and the job of one queue, with the faults of its appends.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use flotilla_batch::{BatchBuilder, BatchProducer, Compression, RecordBatch};
use flotilla_client::admin::{DEAD_LETTER_OFFSET_HEADER, DEAD_LETTER_PARTITION_HEADER};
use flotilla_protocol::{ApiError, OffsetSpec, v1};
use flotilla_types::{ErrorCode, FencingToken, LeaderEpoch, Offset, ProducerEpoch};
use parking_lot::{Mutex, MutexGuard};
use rand::RngExt;
use tokio::sync::watch;

use super::history::{Event, Fault, History};
use super::timeline::Timeline;

pub(super) const TOPIC: &str = "uploads";

pub(super) struct Cluster {
    pub(super) timeline: Timeline,
    state: Mutex<State>,
    /// Changes when a record is added to the topic.
    pub(super) published: watch::Sender<()>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) history: History,
    /// The token of the job's latest owner.
    pub(super) token: u64,
    pub(super) progress: Log,
    partitions: Vec<Log>,
    /// The token and the epoch of the only producer that can append progress.
    fence: (u64, u32),
    /// The latest batch of progress with its offset, so that a retry is not stored twice.
    last_append: Option<(BatchProducer, u64)>,
}

/// Each batch has one record.
#[derive(Clone, Default)]
pub(super) struct Log {
    pub(super) start: u64,
    batches: Vec<Bytes>,
}

impl Cluster {
    pub(super) fn new(timeline: Timeline, partition_count: u32) -> Arc<Self> {
        let state = State {
            partitions: vec![Log::default(); partition_count as usize],
            ..State::default()
        };
        Arc::new(Self {
            timeline,
            state: Mutex::new(state),
            published: watch::Sender::new(()),
        })
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Adds an event to the history, and returns its index.
    pub(super) fn note(&self, event: Event) -> usize {
        let events = &mut self.state().history.events;
        events.push((self.timeline.now_ms(), event));
        events.len() - 1
    }

    pub(super) fn partition_count(&self, topic: &str) -> u32 {
        if topic == TOPIC {
            self.state().partitions.len() as u32
        } else {
            1
        }
    }

    pub(super) fn publish(&self, partition: u32, key: Option<u8>) {
        let mut batch = BatchBuilder::new(Compression::None);
        let key_bytes = key.as_ref().map(std::slice::from_ref);
        let pushed = batch.push(self.timeline.timestamp(), key_bytes, Some(b"job"), &[]);
        pushed.unwrap();
        let mut state = self.state();
        let offset = state.partitions[partition as usize].append(&batch.build(None).unwrap());
        state.history.records.insert((partition, offset), key);
        self.published.send_replace(());
    }

    /// Reads all records from `start` on. Dead letters are never read.
    pub(super) fn read(&self, topic: &str, partition: u32, start: OffsetSpec) -> v1::FetchResponse {
        let state = self.state();
        let log = if topic == TOPIC {
            &state.partitions[partition as usize]
        } else {
            &state.progress
        };
        let end = log.batches.len() as u64;
        let start_offset = match start {
            OffsetSpec::Offset(offset) => offset.get(),
            OffsetSpec::Earliest => log.start,
            OffsetSpec::Latest | OffsetSpec::Timestamp(_) => end,
        };
        v1::FetchResponse {
            partition,
            log_start: log.start,
            high_watermark: end,
            next_offset: end,
            start_offset,
            batches: Bytes::from(log.batches[start_offset as usize..].concat()).into(),
            ..v1::FetchResponse::default()
        }
    }

    /// Returns the new epoch of the producer.
    pub(super) fn fence(&self, token: u64) -> Result<u32, ApiError> {
        let fence = &mut self.state().fence;
        if token < fence.0 {
            return Err(fenced());
        }
        *fence = (token, fence.1 + 1);
        Ok(fence.1)
    }

    /// Returns the offset. A slow append can outlast the time for which an owner waits in a hand-over.
    pub(super) async fn append_progress(&self, batch: RecordBatch) -> Result<u64, ApiError> {
        self.timeline.latency("append", 15..400).await;
        let mut random = self.timeline.random("outcome of an append");
        let roll = self
            .timeline
            .has_faults()
            .then(|| random.random_range(0..100));
        let result = match roll {
            Some(0..3) => {
                self.note(Event::Fault(Fault::AppendRefused));
                Err(failed(ErrorCode::Internal))
            }
            // The producer repeats an append after a timeout, and reports other errors to the journal.
            Some(3..8) => self.store_progress(&batch).and_then(|_| {
                self.note(Event::Fault(Fault::AppendUnconfirmed));
                let codes = [ErrorCode::Timeout, ErrorCode::Internal];
                Err(failed(codes[random.random_range(0..2)]))
            }),
            Some(8) => {
                self.timeline
                    .latency("very slow append", 5_000..6_000)
                    .await;
                self.store_progress(&batch)
            }
            _ => self.store_progress(&batch),
        };
        self.timeline
            .latency("response to an append", 15..400)
            .await;
        result
    }

    pub(super) async fn append_dead_letter(&self, letter: &v1::Record) -> Result<(), ApiError> {
        let number = |name: &str| -> u64 {
            let header = letter.headers.iter().find(|header| header.key == name);
            let value = header.unwrap().value.as_ref().unwrap();
            str::from_utf8(value).unwrap().parse().unwrap()
        };
        let partition = number(DEAD_LETTER_PARTITION_HEADER) as u32;
        let message = (partition, number(DEAD_LETTER_OFFSET_HEADER));
        self.timeline.latency(("letter", message), 15..3_000).await;
        let mut random = self.timeline.random(("outcome of a letter", message));
        if self.timeline.has_faults() && random.random_bool(0.15) {
            return Err(failed(ErrorCode::Internal));
        }
        self.note(Event::DeadLetter(message));
        self.timeline.latency(("stored", message), 15..3_000).await;
        Ok(())
    }

    fn store_progress(&self, batch: &RecordBatch) -> Result<u64, ApiError> {
        let producer = batch.producer().unwrap();
        let mut state = self.state();
        let (token, epoch) = state.fence;
        if producer.id.token() != Some(FencingToken::new(token))
            || producer.epoch != ProducerEpoch::new(epoch.try_into().unwrap())
        {
            return Err(fenced());
        }
        if let Some((last, offset)) = state.last_append
            && last == producer
        {
            return Ok(offset);
        }
        let offset = state.progress.append(batch);
        state.last_append = Some((producer, offset));
        Ok(offset)
    }
}

impl Log {
    fn append(&mut self, batch: &RecordBatch) -> u64 {
        assert_eq!(batch.record_count(), 1);
        let offset = self.batches.len() as u64;
        let mut bytes = BytesMut::new();
        batch.stamp_into(Offset::new(offset), LeaderEpoch::new(1), &mut bytes);
        self.batches.push(bytes.freeze());
        offset
    }
}

fn fenced() -> ApiError {
    ApiError::new(ErrorCode::ProducerFenced, "another node has taken over")
}

fn failed(code: ErrorCode) -> ApiError {
    ApiError::new(code, "simulated failure")
}
