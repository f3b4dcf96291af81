//! The keyword `format`. It is an annotation, unless the schema requests that formats are checked.
//!
//! According to the standard, implementations check formats only on request. The request is a custom keyword at the
//! root, `x-format-assertion`. It is named after the vocabulary with this meaning, which only a meta-schema can
//! declare.

use serde_json::Value;

use crate::SchemaError;
use crate::bounded_text::bounded;
use crate::draft::Draft;
use crate::pointer::join;

/// The keyword that enables format checks.
pub(crate) const REQUEST: &str = "x-format-assertion";

/// The formats that can be checked, each with the first draft that defines it.
const FORMATS: [(&str, Draft); 16] = [
    ("date", Draft::Draft4),
    ("date-time", Draft::Draft4),
    ("duration", Draft::Draft201909),
    ("email", Draft::Draft4),
    ("hostname", Draft::Draft4),
    ("ipv4", Draft::Draft4),
    ("ipv6", Draft::Draft4),
    ("iri", Draft::Draft7),
    ("iri-reference", Draft::Draft7),
    ("json-pointer", Draft::Draft6),
    ("regex", Draft::Draft4),
    ("relative-json-pointer", Draft::Draft7),
    ("time", Draft::Draft4),
    ("uri", Draft::Draft4),
    ("uri-reference", Draft::Draft6),
    ("uuid", Draft::Draft201909),
];

/// Whether formats are checked in this schema.
pub(crate) fn are_checked(schema: &Value) -> Result<bool, SchemaError> {
    match schema.get(REQUEST) {
        None => Ok(false),
        Some(Value::Bool(are_checked)) => Ok(*are_checked),
        Some(other) => Err(SchemaError::NotASchema {
            pointer: join("", REQUEST),
            message: format!("{} is not true or false", bounded(other)),
        }),
    }
}

/// Returns an error if the format cannot be checked.
pub(crate) fn check(format: &Value, draft: Draft, at: &str) -> Result<(), SchemaError> {
    let Value::String(format) = format else {
        // The meta-schema refuses this value.
        return Ok(());
    };
    let mut known = FORMATS
        .iter()
        .filter(|(_, first)| draft >= *first)
        .map(|(name, _)| *name);
    if known.clone().any(|name| name == format) {
        return Ok(());
    }
    let known: Vec<_> = known.by_ref().collect();
    Err(SchemaError::NotASchema {
        pointer: at.to_owned(),
        message: format!(
            "the format {:?} cannot be checked: use one of {}, or leave out {REQUEST}",
            bounded(format),
            known.join(", ")
        ),
    })
}
