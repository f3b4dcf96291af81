//! Errors in the text of a schema.

use crate::bounded_text::bounded;
use crate::draft::Draft;
use crate::limits::{
    SCHEMA_BYTES_MAX, SCHEMA_DEPTH_MAX, SCHEMA_NODES_MAX, SCHEMA_PATTERN_BYTES_MAX,
    SCHEMA_PATTERNS_MAX, SCHEMA_UNEVALUATED_DEPTH_MAX,
};
use crate::pointer::DisplayPointer;
use crate::references::Unresolved;

/// Why a schema is refused: the problem, its position in the schema, and a solution.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SchemaError {
    #[error("the schema has {bytes} bytes; the maximum is {SCHEMA_BYTES_MAX}")]
    TooLarge { bytes: usize },
    #[error("the schema is not JSON: {message} at line {line} column {column}")]
    NotJson {
        message: String,
        line: usize,
        column: usize,
    },
    #[error(
        "the schema has more than {SCHEMA_DEPTH_MAX} levels of nesting at {}: use fewer",
        DisplayPointer(pointer)
    )]
    TooDeep { pointer: String },
    #[error("the schema contains more than {SCHEMA_NODES_MAX} JSON values: use fewer")]
    TooManyNodes,
    #[error(
        "duplicate key at {}, again in line {line}: remove one of them",
        DisplayPointer(pointer)
    )]
    DuplicateKey { pointer: String, line: usize },
    #[error(
        "unsupported draft {found} at {}: use one of {}",
        DisplayPointer(pointer),
        Draft::ALL.map(Draft::uri).join(", ")
    )]
    UnknownDraft { pointer: String, found: String },
    #[error(
        "{reference} at {} is outside of this schema, and nothing is fetched: copy what it refers to \
         into $defs, and refer to it there",
        DisplayPointer(pointer)
    )]
    RemoteReference { pointer: String, reference: String },
    #[error(
        "{reference} at {} is outside of this schema, and nothing is fetched: register what it refers to, \
         and declare a reference with this name",
        DisplayPointer(pointer)
    )]
    UndeclaredReference { pointer: String, reference: String },
    #[error("the referenced schema {name} is invalid: {error}")]
    InReference { name: String, error: Box<Self> },
    #[error(
        "{reference} at {} refers to nothing in this schema: add a definition, or correct the reference",
        DisplayPointer(pointer)
    )]
    UnknownReference { pointer: String, reference: String },
    #[error(
        "the target of {reference} at {} depends on the schemas around it, because several have this \
         anchor: use $ref",
        DisplayPointer(pointer)
    )]
    DynamicReference { pointer: String, reference: String },
    #[error(
        "the references at {} form a loop without a property or an item in between, so that validation \
         would never end: remove one of them",
        DisplayPointer(pointer)
    )]
    ReferenceLoop { pointer: String },
    #[error(
        "the references at {} make the schema too large: use fewer nested references",
        DisplayPointer(pointer)
    )]
    TooManyReferences { pointer: String },
    #[error(
        "the regular expression at {} is longer than {SCHEMA_PATTERN_BYTES_MAX} bytes: shorten it",
        DisplayPointer(pointer)
    )]
    PatternTooLong { pointer: String },
    #[error("invalid regular expression at {}: {message}", DisplayPointer(pointer))]
    PatternRefused { pointer: String, message: String },
    #[error(
        "the schema has more than {SCHEMA_PATTERNS_MAX} regular expressions at {}: use fewer",
        DisplayPointer(pointer)
    )]
    TooManyPatterns { pointer: String },
    #[error(
        "the regular expressions of the schema exceed the size limit at {}: \
         use smaller counts in {{}} and fewer classes",
        DisplayPointer(pointer)
    )]
    PatternsTooLarge { pointer: String },
    #[error(
        "more than {SCHEMA_UNEVALUATED_DEPTH_MAX} schemas with unevaluatedProperties or \
         unevaluatedItems are nested at {}: use additionalProperties or items in the inner ones",
        DisplayPointer(pointer)
    )]
    TooManyUnevaluated { pointer: String },
    #[error("not a JSON Schema at {}: {message}", DisplayPointer(pointer))]
    NotASchema { pointer: String, message: String },
}

impl SchemaError {
    /// Whether the schema may be valid, and only this crate cannot work with it.
    pub fn is_unsupported(&self) -> bool {
        match self {
            Self::InReference { error, .. } => error.is_unsupported(),
            // Other validators download it.
            Self::UndeclaredReference { reference, .. } => reference.contains("://"),
            Self::TooLarge { .. }
            | Self::TooDeep { .. }
            | Self::TooManyNodes
            | Self::UnknownDraft { .. }
            | Self::DynamicReference { .. }
            | Self::ReferenceLoop { .. }
            | Self::TooManyReferences { .. }
            | Self::PatternTooLong { .. }
            | Self::TooManyPatterns { .. }
            | Self::PatternsTooLarge { .. }
            | Self::TooManyUnevaluated { .. } => true,
            Self::NotJson { .. }
            | Self::DuplicateKey { .. }
            | Self::RemoteReference { .. }
            | Self::UnknownReference { .. }
            | Self::PatternRefused { .. }
            | Self::NotASchema { .. } => false,
        }
    }

    pub(crate) fn unknown_draft(found: String) -> Self {
        Self::UnknownDraft {
            pointer: "/$schema".to_owned(),
            found: bounded(found),
        }
    }

    pub(crate) fn reference(pointer: String, reference: &str, why: Unresolved) -> Self {
        let reference = bounded(reference);
        match why {
            Unresolved::Remote => Self::RemoteReference { pointer, reference },
            Unresolved::Undeclared => Self::UndeclaredReference { pointer, reference },
            Unresolved::Missing => Self::UnknownReference { pointer, reference },
            Unresolved::Dynamic => Self::DynamicReference { pointer, reference },
        }
    }
}
