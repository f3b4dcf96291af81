//! Why a text is not a schema.

use crate::limits::{
    AVRO_NAME_BYTES_MAX, AVRO_REFERENCES_BYTES_MAX, AVRO_SCHEMA_BYTES_MAX, AVRO_SCHEMA_DEPTH_MAX,
    AVRO_SCHEMA_PARTS_MAX,
};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ParseError {
    #[error("the schema is larger than {AVRO_SCHEMA_BYTES_MAX} bytes; split it with references")]
    TooLarge,
    #[error(
        "the references of the schema are larger than {AVRO_REFERENCES_BYTES_MAX} bytes in total"
    )]
    ReferencesTooLarge,
    #[error(
        "the schema and its references have more than {AVRO_SCHEMA_PARTS_MAX} types, fields, symbols and aliases"
    )]
    TooManyParts,
    #[error(
        "the schema has more than {AVRO_SCHEMA_DEPTH_MAX} levels; define its types before their first use"
    )]
    TooDeep,
    /// The description of the JSON parser, with line and column.
    #[error("the schema is not valid JSON: {0}")]
    NotJson(String),
    #[error("{0} is not a type; write a name, an object with \"type\", or an array for a union")]
    NotAType(String),
    #[error("the type {0:?} is not defined; define it, or add a reference to its schema")]
    Undefined(String),
    #[error(
        "the type {0:?} has two different definitions; rename one, or refer to the first by its name"
    )]
    Redefined(String),
    #[error(
        "a type without a namespace is used inside a namespace, where its name would mean another type; give it a namespace"
    )]
    AmbiguousName,
    #[error("{owner} needs {attribute:?} to be {expected}")]
    Attribute {
        owner: String,
        attribute: &'static str,
        expected: &'static str,
    },
    #[error(
        "{0:?} is not a valid name; use letters, digits and underscores, and do not start with a digit"
    )]
    InvalidName(String),
    #[error("the name {0:?} is longer than {AVRO_NAME_BYTES_MAX} bytes")]
    NameTooLong(String),
    #[error("{0:?} is a primitive type and cannot be the name of another type")]
    ReservedName(String),
    #[error("the record {record} has two fields named {field:?}")]
    DuplicateField { record: String, field: String },
    #[error("the enum {name} has the symbol {symbol:?} twice")]
    DuplicateSymbol { name: String, symbol: String },
    #[error("a union has the type {0} twice")]
    DuplicateBranch(String),
    #[error("a union has another union as a branch; merge them")]
    NestedUnion,
    #[error("the default {default} of the field {field} does not fit its type")]
    InvalidDefault { field: String, default: String },
    #[error("in the field {field}: {error}")]
    InField { field: String, error: Box<Self> },
    #[error("in the reference {name:?}: {error}")]
    InReference { name: String, error: Box<Self> },
}

impl ParseError {
    /// Whether the schema may be valid, and only this crate cannot work with it.
    pub fn is_unsupported(&self) -> bool {
        match self {
            Self::InField { error, .. } | Self::InReference { error, .. } => error.is_unsupported(),
            Self::TooLarge
            | Self::ReferencesTooLarge
            | Self::TooManyParts
            | Self::TooDeep
            | Self::NameTooLong(_)
            | Self::AmbiguousName => true,
            _ => false,
        }
    }
}
