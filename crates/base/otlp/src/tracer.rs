//! Collects what the exporter sends. No method waits.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_batch::RecordBatch;
use flotilla_types::{Offset, PartitionIndex, TopicName};
use metrics::{Counter, counter, describe_counter};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::batch::{BatchEvent, ObservedBatch, Produced, may_be_traced};
use crate::span::Span;

pub(crate) const DROPPED_SPANS: &str = "flotilla_tracing_dropped_spans_total";
const SKIPPED_BATCHES: &str = "flotilla_tracing_skipped_batches_total";

/// Limits for one export. They also limit the CPU time of tracing, because exports have a fixed interval.
const SPANS_MAX: usize = 4_000;
const BATCHES_MAX: usize = 4_000;
const BATCH_BYTES_MAX: usize = 16 << 20;

/// Records spans. Cheap to clone.
#[derive(Clone)]
pub struct Tracer(Arc<Shared>);

struct Shared {
    pending: Mutex<Pending>,
    skipped_batches: Counter,
    dropped_spans: Counter,
}

/// What was recorded since the last export.
#[derive(Default)]
struct Pending {
    spans: Vec<Span>,
    batches: Vec<ObservedBatch>,
    batch_bytes: usize,
}

impl Tracer {
    pub(crate) fn new() -> Self {
        describe_counter!(
            DROPPED_SPANS,
            "Spans that the collector has not accepted, or that exceeded the limit"
        );
        describe_counter!(
            SKIPPED_BATCHES,
            "Record batches that were not searched for traced records, because too many were waiting"
        );
        Self(Arc::new(Shared {
            pending: Mutex::default(),
            skipped_batches: counter!(SKIPPED_BATCHES),
            dropped_spans: counter!(DROPPED_SPANS, "reason" => "limit"),
        }))
    }

    /// Records a span that ends now.
    pub fn finish(&self, mut span: Span) {
        span.time.end = Instant::now();
        let spans = &mut self.0.pending.lock().spans;
        // The other half is for the spans of batches.
        if spans.len() < SPANS_MAX / 2 {
            spans.push(span);
        } else {
            self.0.dropped_spans.increment(1);
        }
    }

    /// A majority has just stored the batch.
    pub fn on_produced(
        &self,
        source: (&TopicName, PartitionIndex),
        batch: RecordBatch,
        produced: Produced,
    ) {
        self.observe(source.0, source.1, batch, BatchEvent::Produced(produced));
    }

    /// The stored batches were just read for a reader of these offsets.
    pub fn on_consumed(
        &self,
        source: (&TopicName, PartitionIndex),
        batches: &[Bytes],
        offsets: Range<Offset>,
        began: Instant,
    ) {
        for batch in batches.iter().cloned().flat_map(RecordBatch::parse_trusted) {
            let offsets = offsets.clone();
            self.observe(
                source.0,
                source.1,
                batch,
                BatchEvent::Consumed { offsets, began },
            );
        }
    }

    fn observe(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
        batch: RecordBatch,
        event: BatchEvent,
    ) {
        if !may_be_traced(&batch) {
            return;
        }
        let mut pending = self.0.pending.lock();
        if pending.batches.len() >= BATCHES_MAX || pending.batch_bytes >= BATCH_BYTES_MAX {
            return self.0.skipped_batches.increment(1);
        }
        pending.batch_bytes += batch.len();
        pending.batches.push(ObservedBatch {
            topic: topic.clone(),
            partition,
            batch,
            event,
            ended: Instant::now(),
        });
    }

    /// Removes and returns all spans. It decodes batches, so it must not run on the async runtime.
    pub(crate) fn take_spans(&self) -> Vec<Span> {
        let Pending {
            mut spans, batches, ..
        } = std::mem::take(&mut *self.0.pending.lock());
        for batch in batches {
            if spans.len() < SPANS_MAX {
                spans.extend(batch.spans());
            } else {
                self.0.skipped_batches.increment(1);
            }
        }
        let excess = spans.len().saturating_sub(SPANS_MAX);
        self.0.dropped_spans.increment(excess as u64);
        spans.truncate(SPANS_MAX);
        spans
    }
}

impl fmt::Debug for Tracer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tracer").finish_non_exhaustive()
    }
}
