//! Why a schema or a payload is refused.

/// The text is not a schema of its type.
#[derive(Debug, thiserror::Error)]
pub enum ParseError {
    #[error(transparent)]
    Avro(#[from] flotilla_avro::ParseError),
    #[error(transparent)]
    Protobuf(#[from] flotilla_protobuf::ParseError),
    #[error(transparent)]
    Json(#[from] flotilla_schema::SchemaError),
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
