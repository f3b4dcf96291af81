//! Why a schema or a payload is refused.

use flotilla_schema::limits::SUBJECT_SCHEMA_BYTES_MAX;

/// The text is not a schema of its type.
#[derive(Debug, thiserror::Error)]
pub enum ParseError {
    #[error(transparent)]
    Avro(#[from] flotilla_avro::ParseError),
    #[error(transparent)]
    Protobuf(#[from] flotilla_protobuf::ParseError),
    #[error(transparent)]
    Json(#[from] flotilla_schema::SchemaError),
    #[error(
        "the schema would be stored with {bytes} bytes; the maximum is {SUBJECT_SCHEMA_BYTES_MAX}: divide it with references"
    )]
    TooLarge { bytes: usize },
}

impl ParseError {
    /// Whether the schema may be valid, and only nodes cannot work with it.
    pub(crate) fn is_unsupported(&self) -> bool {
        match self {
            Self::Avro(error) => error.is_unsupported(),
            Self::Protobuf(error) => error.is_unsupported(),
            Self::Json(error) => error.is_unsupported(),
            Self::TooLarge { .. } => false,
        }
    }
}

/// The payload does not match its schema, or exceeds a limit.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error(transparent)]
    Avro(#[from] flotilla_avro::DecodeError),
    #[error(transparent)]
    Protobuf(#[from] flotilla_protobuf::DecodeError),
    #[error(transparent)]
    Json(#[from] flotilla_schema::Violations),
    #[error("the payload is not UTF-8: {0}")]
    NotText(std::str::Utf8Error),
    #[error("the payload is not JSON: {0}")]
    NotJson(serde_json::Error),
    #[error("a filter cannot read its JSON: {0}")]
    NotForFilters(serde_json::Error),
    #[error("the payload has more than {json_bytes_max} bytes of JSON, which is the limit")]
    TooLarge { json_bytes_max: usize },
}

/// The JSON does not match the schema.
#[derive(Debug, thiserror::Error)]
pub enum EncodeError {
    #[error(transparent)]
    Avro(#[from] flotilla_avro::EncodeError),
    #[error(transparent)]
    Protobuf(#[from] flotilla_protobuf::EncodeError),
    #[error(transparent)]
    Json(#[from] flotilla_schema::Violations),
    #[error(
        "only a Protobuf schema has messages to choose from: leave out the name of the message"
    )]
    NoMessages,
}
