//! What a client is told about a part of its request that is refused.

use flotilla_client::{ClientError, TopicName};

use crate::codec::errors::KafkaError;
use crate::codec::writer::Writer;

/// Kafka's error, and what a person should know.
#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) error: KafkaError,
    pub(super) message: String,
}

impl Fault {
    pub(super) fn new(error: KafkaError, message: impl Into<String>) -> Self {
        Self {
            error,
            message: message.into(),
        }
    }

    /// The client chooses the replicas of a partition.
    pub(super) fn chosen_replicas() -> Self {
        let message = "the nodes choose the replicas of each partition themselves";
        Self::new(KafkaError::INVALID_REPLICA_ASSIGNMENT, message)
    }
}

impl From<ClientError> for Fault {
    fn from(error: ClientError) -> Self {
        Self::new(KafkaError::of(&error), error.to_string())
    }
}

/// Writes the error and its message, or that there is none.
pub(super) fn write_fault(answer: &mut Writer, fault: Option<&Fault>) {
    answer.i16(fault.map_or(KafkaError::NONE, |fault| fault.error).0);
    answer.nullable_string(fault.map(|fault| fault.message.as_str()));
}

pub(super) fn parse_name(name: &str) -> Result<TopicName, Fault> {
    let name = TopicName::parse(name);
    name.map_err(|error| Fault::new(KafkaError::INVALID_TOPIC, error.to_string()))
}

/// The error code of an outcome, for responses without a message.
pub(super) fn code_of<T>(outcome: &Result<T, Fault>) -> i16 {
    outcome
        .as_ref()
        .err()
        .map_or(KafkaError::NONE, |fault| fault.error)
        .0
}
