//! The span of a delivery attempt.

use flotilla_client::{ConsumerRecord, TraceParent, WorkName};
use flotilla_otlp::{Operation, Span, Tracer};

use crate::endpoint::{Ended, Verdict};

pub(crate) struct TracedAttempt {
    /// Its `traceparent` makes the spans of the endpoint children of the attempt.
    pub(crate) record: ConsumerRecord,
    span: Span,
    tracer: Tracer,
}

impl TracedAttempt {
    /// `None` if the record is not traced.
    pub(crate) fn begin(
        tracer: &Tracer,
        record: &ConsumerRecord,
        subscription: &WorkName,
        attempt: u32,
    ) -> Option<Box<Self>> {
        let place = (&record.topic, record.partition, record.offset);
        let span = Span::of_record(&record.headers, place, || Operation::Deliver {
            subscription: subscription.to_string(),
            attempt,
        })?;
        let mut record = record.clone();
        for header in &mut record.headers {
            if header.key == TraceParent::HEADER {
                header.value = Some(span.context().to_string().into());
            }
        }
        let tracer = tracer.clone();
        Some(Box::new(Self {
            record,
            span,
            tracer,
        }))
    }

    pub(crate) fn finish(mut self, ended: &Ended) {
        self.span.error = (ended.verdict != Verdict::Done).then(|| ended.reason());
        self.tracer.finish(self.span);
    }
}
