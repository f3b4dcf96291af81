//! Decides how a batch is checked if the partition does not know its producer.
//!
//! A partition forgets idle producers, and a topic that is created again knows none. Flotilla's clients then start over
//! with a new producer id. Two kinds of batches continue with their sequence instead: those of Kafka's clients, which
//! expect that, and retries that cannot get a new id because an earlier attempt may still arrive.

use flotilla_protocol::v1::produce_request::Payload;
use flotilla_raft::AppendError;
use flotilla_state::metadata::FormatLevel;
use flotilla_state::partition::{FirstBatchRule, FirstSequence, Rejection};
use flotilla_types::Timestamp;

use super::arrival::Arrival;

/// The format level that has resumed appends.
const LEVEL: FormatLevel = FormatLevel::new(2);

/// The treatment of one request.
#[derive(Clone, Copy, Debug)]
pub(super) struct UnknownProducer {
    may_resume: bool,
    first_sent: Option<Timestamp>,
}

impl UnknownProducer {
    pub(super) fn of(arrival: &Arrival, level: FormatLevel, now: Timestamp) -> Self {
        let is_wanted = arrival.kafka_rules || arrival.first_sent_ms_ago.is_some();
        // The request may have been in transit for as long as its timeout.
        let transit = arrival.deadline.duration_since(arrival.started);
        let first_sent = arrival
            .age_ms()
            .map(|age_ms| now.minus_millis(age_ms.saturating_add(transit.as_millis() as u64)));
        Self {
            may_resume: is_wanted && level >= LEVEL && matches!(arrival.payload, Payload::Batch(_)),
            first_sent,
        }
    }

    /// Only a batch with none in flight before it may start at any sequence. Otherwise it could take the place of one that
    /// is about to fail.
    pub(super) fn rule(self, in_flight_count: usize) -> FirstBatchRule {
        let sequence = if self.may_resume && in_flight_count == 0 {
            FirstSequence::Any
        } else {
            FirstSequence::Zero
        };
        FirstBatchRule {
            sequence,
            first_sent: self.first_sent,
        }
    }

    /// Whether another attempt avoids this error, once no batch is in flight.
    pub(super) fn resumes_after(self, error: &AppendError) -> bool {
        self.may_resume
            && matches!(
                error,
                AppendError::Rejected(Rejection::UnknownProducer { .. })
            )
    }
}
