//! One operation of a process.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Action, Nanos, ProcessNumber};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operation {
    pub process: ProcessNumber,
    pub client: ClientKind,
    pub invoked_at: Nanos,
    pub action: Action,
}

/// The interface that a process uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientKind {
    /// The public client library, over gRPC.
    Native,
    /// The same, with each transaction in one call.
    OneCall,
    Http,
    /// The text protocol.
    Text,
    /// One of Kafka's clients.
    Kafka,
    /// A client of the harness for those of Kafka's requests that librdkafka does not send.
    KafkaRequests,
    /// A producer without idempotence that does not wait for responses, and sends refused records again in order.
    Pipelined,
    /// The test harness, which injects faults and reads replicas.
    Harness,
}

/// Index of an operation in its history, from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct OperationIndex(usize);

/// Reasons why an operation is impossible.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OperationError {
    #[error("it was completed at {completed_at}, before it was invoked at {invoked_at}")]
    CompletedBeforeInvoked {
        invoked_at: Nanos,
        completed_at: Nanos,
    },
    #[error("{records} records were sent and {places} places answered")]
    PlacesDoNotFit { records: usize, places: usize },
    #[error("a range ends before it starts")]
    RangeReversed,
}

impl Operation {
    /// Checks that this operation is possible. If it is not, the run itself is faulty, regardless of what the broker
    /// did.
    pub fn check(&self) -> Result<(), OperationError> {
        let completed_at = self
            .action
            .outcome()
            .and_then(|outcome| outcome.completed_at());
        if let Some(completed_at) = completed_at
            && completed_at < self.invoked_at
        {
            return Err(OperationError::CompletedBeforeInvoked {
                invoked_at: self.invoked_at,
                completed_at,
            });
        }
        match &self.action {
            Action::Produce(call) => {
                let records = call.request.records.len();
                let places = call.outcome.ok().map(|(_, response)| response.places.len());
                match places {
                    Some(places) if places != records => {
                        Err(OperationError::PlacesDoNotFit { records, places })
                    }
                    _ => Ok(()),
                }
            }
            Action::ProcessedRange(range) if range.end < range.start => {
                Err(OperationError::RangeReversed)
            }
            _ => Ok(()),
        }
    }
}

impl OperationIndex {
    pub const fn new(index: usize) -> Self {
        Self(index)
    }

    pub const fn get(self) -> usize {
        self.0
    }
}

impl fmt::Display for OperationIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.0)
    }
}
