//! Why JSON is not a value of a schema.

use crate::limits::{AVRO_ENCODED_BYTES_MAX, AVRO_JSON_VALUES_MAX, AVRO_VALUE_DEPTH_MAX};
use crate::path::{Path, Segment};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot encode the JSON as Avro at {path}: {kind}")]
pub struct EncodeError {
    pub path: Path,
    pub kind: EncodeErrorKind,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EncodeErrorKind {
    /// The description of the JSON parser, with line and column.
    #[error("it is not valid JSON: {0}")]
    NotJson(String),
    #[error("expected {expected}, found {found}")]
    Mismatch { expected: String, found: String },
    #[error("the field is missing and has no default")]
    MissingField,
    #[error("the field is missing, and its default in the schema does not fit its type")]
    InvalidDefault,
    #[error("the record {0} has no such field; remove it, or register a schema that has it")]
    UnknownField(String),
    #[error("the field occurs twice")]
    DuplicateField,
    #[error(
        "the value could be {branches}; name its branch of the union, as in {{\"{first}\": value}}"
    )]
    AmbiguousBranch { branches: String, first: String },
    #[error("it has more than {AVRO_VALUE_DEPTH_MAX} levels")]
    TooDeep,
    #[error("the encoded value is larger than {AVRO_ENCODED_BYTES_MAX} bytes")]
    TooLarge,
    #[error("it has more than {AVRO_JSON_VALUES_MAX} values")]
    TooManyValues,
    #[error(
        "it takes too many steps, for branches of unions, defaults or items without content; simplify the value or the schema"
    )]
    TooManySteps,
}

impl EncodeError {
    pub(super) fn inside(mut self, segment: Segment) -> Self {
        self.path.prepend(segment);
        self
    }

    /// Another branch of a union cannot help.
    pub(super) fn is_final(&self) -> bool {
        matches!(
            self.kind,
            EncodeErrorKind::TooDeep
                | EncodeErrorKind::TooLarge
                | EncodeErrorKind::TooManySteps
                | EncodeErrorKind::AmbiguousBranch { .. }
        )
    }
}

impl From<EncodeErrorKind> for EncodeError {
    fn from(kind: EncodeErrorKind) -> Self {
        let path = Path::default();
        Self { path, kind }
    }
}
