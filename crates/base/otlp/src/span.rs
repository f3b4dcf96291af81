//! One operation on one record.

use std::ops::Range;

use flotilla_batch::Header;
use flotilla_protocol::TraceParent;
use flotilla_types::{Offset, PartitionIndex, TopicName};
use tokio::time::Instant;

#[derive(Clone, Debug)]
pub struct Span {
    pub(crate) parent: TraceParent,
    /// The parent of what this operation causes.
    pub(crate) context: TraceParent,
    pub operation: Operation,
    pub record: (TopicName, PartitionIndex, Offset),
    pub time: Range<Instant>,
    /// Why the operation has failed.
    pub error: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// From the arrival of the request at the leader until the record is acknowledged.
    Produce,
    /// From the append until a majority of the replicas have the record on disk.
    Replicate,
    /// Reading the record for a response.
    Consume,
    /// One request to the endpoint of a subscription.
    Deliver { subscription: String, attempt: u32 },
}

impl Span {
    /// `None` if the record with these headers is not traced.
    pub fn of_record(
        headers: &[Header],
        record: (&TopicName, PartitionIndex, Offset),
        operation: impl FnOnce() -> Operation,
    ) -> Option<Self> {
        let header = headers.iter().rfind(|one| one.key == TraceParent::HEADER)?;
        let parent = TraceParent::parse(str::from_utf8(header.value.as_deref()?).ok()?)?;
        let (topic, partition, offset) = record;
        parent.is_sampled.then(|| {
            let now = Instant::now();
            Self {
                parent,
                context: below(parent),
                operation: operation(),
                record: (topic.clone(), partition, offset),
                time: now..now,
                error: None,
            }
        })
    }

    /// The value of `traceparent` for the requests that the operation sends.
    pub fn context(&self) -> TraceParent {
        self.context
    }

    pub(crate) fn child(&self, operation: Operation, start: Instant) -> Self {
        Self {
            parent: self.context,
            context: below(self.context),
            operation,
            time: start..self.time.end,
            ..self.clone()
        }
    }
}

fn below(parent: TraceParent) -> TraceParent {
    TraceParent {
        span_id: rand::random(),
        ..parent
    }
}
