//! Why a record is not decoded, or there is no encoder.

use std::sync::Arc;

use flotilla_client::ClientError;
use flotilla_formats::{FramingError, ParseError, SchemaKey};
use flotilla_types::{ErrorChain, ErrorCode, SchemaId, SubjectName};

/// The message is complete, because it is shown beside the record. It follows a subject such as "the value cannot be decoded:".
#[derive(Clone, Debug, thiserror::Error)]
pub enum DecodeError {
    #[error(transparent)]
    NotFramed(#[from] FramingError),
    #[error(
        "the registry has no schema {schema}: if it is from another registry, copy that one with `flotilla schema import`"
    )]
    UnknownSchema { schema: SchemaKey },
    #[error("it does not match schema {id}: {error}")]
    InvalidPayload {
        id: SchemaId,
        error: Arc<flotilla_formats::DecodeError>,
    },
    #[error("schema {schema} may not be read: {error}")]
    Denied {
        schema: SchemaKey,
        error: Box<ClientError>,
    },
    /// Another release has accepted the schema.
    #[error("this release cannot parse schema {schema}: {error}")]
    InvalidSchema {
        schema: SchemaKey,
        error: Arc<ParseError>,
    },
    #[error("schema {schema} cannot be read from the registry at present: {}", ErrorChain(&**error))]
    Unavailable {
        schema: SchemaKey,
        error: Box<ClientError>,
    },
}

#[derive(Clone, Debug, thiserror::Error)]
pub enum EncoderError {
    #[error("subject {subject} has no schema to encode with: register one first")]
    NoSchema { subject: SubjectName },
    #[error(transparent)]
    Subject(ClientError),
    #[error(transparent)]
    Schema(DecodeError),
}

impl DecodeError {
    /// Whether the record is the cause. Otherwise the same record may be decoded later, or by another caller.
    pub const fn is_about_record(&self) -> bool {
        match self {
            Self::NotFramed(_) | Self::UnknownSchema { .. } | Self::InvalidPayload { .. } => true,
            Self::Denied { .. } | Self::InvalidSchema { .. } | Self::Unavailable { .. } => false,
        }
    }

    /// The nearest code of the API.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::NotFramed(_) | Self::InvalidPayload { .. } => ErrorCode::InvalidArgument,
            Self::UnknownSchema { .. } => ErrorCode::UnknownSchema,
            Self::InvalidSchema { .. } => ErrorCode::SchemaInvalid,
            Self::Denied { error, .. } | Self::Unavailable { error, .. } => error.code(),
        }
    }

    pub(crate) fn of_call(schema: SchemaKey, error: ClientError) -> Self {
        let error = Box::new(error);
        match error.code() {
            ErrorCode::UnknownSchema => Self::UnknownSchema { schema },
            ErrorCode::PermissionDenied => Self::Denied { schema, error },
            _ => Self::Unavailable { schema, error },
        }
    }
}

impl EncoderError {
    /// The nearest code of the API.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::NoSchema { .. } => ErrorCode::UnknownSchema,
            Self::Subject(error) => error.code(),
            Self::Schema(error) => error.code(),
        }
    }
}
