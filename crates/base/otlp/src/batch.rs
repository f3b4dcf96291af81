//! Finds the traced records of a batch.

use std::ops::Range;
use std::sync::LazyLock;

use flotilla_batch::{Compression, RecordBatch};
use flotilla_protocol::TraceParent;
use flotilla_types::{Offset, PartitionIndex, TopicName};
use memchr::memmem::Finder;
use tokio::time::Instant;

use crate::span::{Operation, Span};

static HEADER: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(TraceParent::HEADER));

/// How a batch was stored.
#[derive(Clone, Copy, Debug)]
pub struct Produced {
    pub base_offset: Offset,
    /// When the request arrived.
    pub received: Instant,
    /// When replication began.
    pub submitted: Instant,
}

pub(crate) enum BatchEvent {
    Produced(Produced),
    /// A reader gets the records with these offsets.
    Consumed {
        offsets: Range<Offset>,
        began: Instant,
    },
}

/// Something that has happened to a batch.
pub(crate) struct ObservedBatch {
    pub(crate) topic: TopicName,
    pub(crate) partition: PartitionIndex,
    pub(crate) batch: RecordBatch,
    pub(crate) event: BatchEvent,
    pub(crate) ended: Instant,
}

/// False if the batch certainly has no traced record. It does not decode the batch.
pub(crate) fn may_be_traced(batch: &RecordBatch) -> bool {
    batch.compression() != Compression::None || HEADER.find(batch.as_bytes()).is_some()
}

impl ObservedBatch {
    /// Decompresses the batch if necessary.
    pub(crate) fn spans(&self) -> Vec<Span> {
        let mut spans = Vec::new();
        for record in self.batch.records().unwrap_or_default() {
            let span = |offset, operation, began| {
                let place = (&self.topic, self.partition, offset);
                let span = Span::of_record(&record.headers, place, || operation)?;
                let time = began..self.ended;
                Some(Span { time, ..span })
            };
            match &self.event {
                BatchEvent::Produced(produced) => {
                    // The offsets in the batch are still those of the producer.
                    let number = record.offset.distance_from(self.batch.base_offset());
                    let offset = produced.base_offset.advance(number);
                    if let Some(span) = span(offset, Operation::Produce, produced.received) {
                        spans.push(span.child(Operation::Replicate, produced.submitted));
                        spans.push(span);
                    }
                }
                BatchEvent::Consumed { offsets, began } if offsets.contains(&record.offset) => {
                    spans.extend(span(record.offset, Operation::Consume, *began));
                }
                BatchEvent::Consumed { .. } => {}
            }
        }
        spans
    }
}
