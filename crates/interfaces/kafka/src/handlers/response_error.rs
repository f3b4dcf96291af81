//! The error in a response for one part of a request.

use flotilla_client::{ClientError, ErrorCode, TopicName};

use crate::codec::errors::KafkaError;
use crate::codec::writer::Writer;

/// Kafka's error code, and a message for people.
#[derive(Clone, Debug)]
pub(super) struct ResponseError {
    pub(super) code: KafkaError,
    pub(super) message: String,
}

impl ResponseError {
    /// For a request that needs a right to the cluster, or to its access rules.
    pub(super) fn of_cluster(error: ClientError) -> Self {
        match error.code() {
            ErrorCode::PermissionDenied => {
                Self::new(KafkaError::CLUSTER_AUTHORIZATION_FAILED, error.to_string())
            }
            _ => error.into(),
        }
    }

    pub(super) fn new(code: KafkaError, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
        }
    }

    /// For a request in which the client has chosen the replicas.
    pub(super) fn of_assignment(error: ClientError) -> Self {
        let is_about_nodes = error.exceeded_quota().is_none()
            && matches!(
                error.code(),
                ErrorCode::InvalidArgument | ErrorCode::NotEnoughNodes | ErrorCode::UnknownNode
            );
        if is_about_nodes {
            return Self::new(KafkaError::INVALID_REPLICA_ASSIGNMENT, error.to_string());
        }
        error.into()
    }
}

impl From<ClientError> for ResponseError {
    fn from(error: ClientError) -> Self {
        Self::new(KafkaError::of(&error), error.to_string())
    }
}

/// Writes the error and its message, or that there is none.
pub(super) fn write_error(response: &mut Writer, error: Option<&ResponseError>) {
    response.i16(error.map_or(KafkaError::NONE, |error| error.code).0);
    response.error_message(error.map(|error| error.message.as_str()));
}

pub(super) fn parse_name(name: &str) -> Result<TopicName, ResponseError> {
    let name = TopicName::parse(name);
    name.map_err(|error| ResponseError::new(KafkaError::INVALID_TOPIC, error.to_string()))
}

/// The error code of an outcome, for responses without a message.
pub(super) fn code_of<T>(outcome: &Result<T, ResponseError>) -> i16 {
    outcome
        .as_ref()
        .err()
        .map_or(KafkaError::NONE, |error| error.code)
        .0
}
