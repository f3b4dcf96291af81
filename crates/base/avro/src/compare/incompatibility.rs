//! Why a reader cannot read what a writer has written.

use crate::path::Path;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {kind}")]
pub struct Incompatibility {
    /// With the names of the reader's fields.
    pub path: Path,
    pub kind: IncompatibilityKind,
}

/// The words in capitals are those of Java's Avro, which Confluent's registry reports and people search for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IncompatibilityKind {
    #[error(
        "the reader has this field without a default, and the writer does not have it; give the field a default, or an alias if it was renamed (READER_FIELD_MISSING_DEFAULT_VALUE)"
    )]
    MissingDefault,
    #[error(
        "the reader's type {reader} cannot read the writer's type {writer}; keep the type, or add a field with another name and a default (TYPE_MISMATCH)"
    )]
    TypeMismatch { reader: String, writer: String },
    #[error(
        "the reader's type is named {reader} and the writer's {writer}; keep the name, or give the reader's type the alias {writer} (NAME_MISMATCH)"
    )]
    NameMismatch { reader: String, writer: String },
    #[error(
        "the reader's fixed type has {reader} bytes and the writer's {writer}; keep the size (FIXED_SIZE_MISMATCH)"
    )]
    SizeMismatch { reader: usize, writer: usize },
    #[error(
        "the reader's enum {name} lacks the symbols {symbols}; keep them, or give the enum a default (MISSING_ENUM_SYMBOLS)"
    )]
    MissingSymbols { name: String, symbols: String },
    #[error(
        "no branch of the reader's union can read the writer's type {writer}; keep a branch for it (MISSING_UNION_BRANCH)"
    )]
    MissingBranch { writer: String },
    #[error(
        "the name and the aliases of the reader's field {field} match several fields of the writer; remove an alias"
    )]
    AmbiguousAlias { field: String },
    #[error(
        "the schemas are too large or too deep to compare; simplify them, or set the compatibility level NONE"
    )]
    TooComplex,
}
