//! Errors in the input of `produce`.

/// The reason why a line is not a valid record.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InputError {
    #[error("the line does not contain the key separator {separator:?}")]
    NoSeparator { separator: String },
    #[error("not a JSON object of the expected form")]
    Json(#[from] serde_json::Error),
    #[error("expected one JSON object in each line")]
    NoObject,
    #[error("{field} is missing; for a tombstone, set the value to null")]
    Missing { field: &'static str },
    #[error("{field} and {field}_base64 cannot be combined")]
    Both { field: &'static str },
    #[error("{field}_base64 is not valid base64")]
    Base64 {
        field: &'static str,
        #[source]
        source: base64::DecodeError,
    },
    #[error("partition must be a number from 0, not {found}")]
    Partition { found: String },
    #[error(
        "timestamp must be milliseconds since 1970 or a time such as 2024-05-01T12:00:00Z, not {found}"
    )]
    Timestamp { found: String },
    #[error("timestamp must be milliseconds since 1970, but {found} looks like seconds")]
    Seconds { found: i64 },
    #[error(transparent)]
    Encode(#[from] flotilla_codec::RecordEncodeError),
    #[error("the line exceeds the limit of {bytes_max} bytes")]
    TooLong { bytes_max: usize },
}
