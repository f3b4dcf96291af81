//! Why a schema, a payload or a JSON document is refused.

use std::fmt;

use crate::limits::{
    PROTOBUF_GROUP_DEPTH_MAX, PROTOBUF_JSON_STEPS_MAX, PROTOBUF_PAYLOAD_DEPTH_MAX,
};

/// A schema is not valid, or exceeds a limit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ParseError {
    #[error("{}{reason}", At(*.position))]
    Invalid {
        position: Option<Position>,
        reason: String,
    },
    #[error("the schema is neither the text of a .proto file nor a FileDescriptorProto in base64")]
    NotADescriptor,
    #[error("Protobuf editions are not supported; use syntax = \"proto3\" or syntax = \"proto2\"")]
    Editions,
    #[error(
        "the import {name:?} is not among the references; register that file, and add a reference with this name"
    )]
    UnknownImport { name: String },
    #[error("{name:?} imports itself, directly or through other files; remove one of the imports")]
    CircularImport { name: String },
    #[error("the declaration of {name:?} is not valid: {rule}")]
    Declaration { name: String, rule: &'static str },
    #[error("the schema has more than {max} {unit}; make it smaller")]
    Limit { max: usize, unit: &'static str },
    #[error("in the reference {name:?}: {error}")]
    Reference {
        name: String,
        error: Box<ParseError>,
    },
}

impl ParseError {
    /// Whether the schema may be valid, and only this crate cannot work with it.
    pub fn is_unsupported(&self) -> bool {
        match self {
            Self::Reference { error, .. } => error.is_unsupported(),
            other => matches!(other, Self::Limit { .. }),
        }
    }
}

/// A place in the text of a schema. Both numbers start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    pub line: usize,
    pub column: usize,
}

struct At(Option<Position>);

impl fmt::Display for At {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(Position { line, column }) => write!(formatter, "line {line}, column {column}: "),
            None => Ok(()),
        }
    }
}

/// A payload does not match its schema, or exceeds a limit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    #[error(
        "the schema id is not followed by valid message indexes; write the record with a Protobuf serializer for a schema registry"
    )]
    MalformedIndexes,
    #[error("the schema has no message with the indexes {indexes:?}")]
    UnknownMessage { indexes: Vec<usize> },
    #[error(
        "the record can be a {first} or a {second}, because serializers disagree on the index of a message that is nested after a map or group; declare the message before them, or at the top level"
    )]
    AmbiguousMessage { first: String, second: String },
    #[error("the message {message} is malformed: {error}")]
    Malformed { message: String, error: WireError },
    #[error(
        "the field {field} has a wire type that does not match its type; the record was written with another schema"
    )]
    WireType { field: String },
    #[error("the string field {field} is not UTF-8; use the type bytes for binary data")]
    NotUtf8 { field: String },
    #[error("the required field {field} is missing")]
    MissingField { field: String },
    #[error("messages are nested more than {PROTOBUF_PAYLOAD_DEPTH_MAX} levels deep")]
    TooDeep,
    #[error("the conversion to JSON needs more than {PROTOBUF_JSON_STEPS_MAX} steps")]
    TooManySteps,
    #[error("the JSON is larger than {bytes_max} bytes")]
    JsonTooLarge { bytes_max: usize },
}

/// Bytes are not in the wire format of Protobuf.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WireError {
    #[error("it ends in the middle of a field")]
    Truncated,
    #[error("an integer is longer than 10 bytes")]
    LongVarint,
    #[error("a tag has an invalid field number or wire type")]
    InvalidTag,
    #[error("a group ends that has not started")]
    UnmatchedGroup,
    #[error("groups are nested more than {PROTOBUF_GROUP_DEPTH_MAX} levels deep")]
    DeepGroups,
}

/// A JSON document does not match a schema. A `path` looks like `$.items[2].price`.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EncodeError {
    #[error("the document is not UTF-8")]
    NotUtf8,
    #[error("the document is not JSON: {0}")]
    NotJson(serde_json::Error),
    #[error("the schema declares no message")]
    NoMessage,
    #[error("the schema declares no message with the name {name:?}")]
    UnknownMessage { name: String },
    #[error(
        "readers can take a {name} for a {other}, because they disagree on the index of a message that is nested after a map or group; declare the message before them, or at the top level"
    )]
    AmbiguousMessage { name: String, other: String },
    #[error("{path}: the message {message} has no such field; remove it, or add it to the schema")]
    UnknownField { path: String, message: String },
    #[error("{path} is given twice")]
    Duplicate { path: String },
    #[error("{path}: another field of the oneof {oneof} is set; set only one")]
    OneofConflict { path: String, oneof: String },
    #[error("{path}: the required field {field} is missing")]
    MissingField { path: String, field: String },
    #[error("{path}: expected {expected}")]
    Mismatch {
        path: String,
        expected: &'static str,
    },
    #[error("{path}: the enum {name} has no such value")]
    UnknownEnumValue { path: String, name: String },
    #[error("messages are nested more than {PROTOBUF_PAYLOAD_DEPTH_MAX} levels deep")]
    TooDeep,
}
