//! JSON Schema in the registry. A payload is the JSON itself.

use flotilla_json::{check_readable, without_spaces};
use serde_json::Value;

use crate::DecodeError;

pub(crate) fn canonical_text(schema: &flotilla_schema::Schema) -> String {
    without_spaces(schema.text())
}

/// The text of a schema without white space, and with sorted keys.
pub(crate) fn sorted(text: &str) -> String {
    let value = serde_json::from_str::<Value>(text);
    let mut value = value.expect("invariant: the text of a parsed schema is JSON");
    value.sort_all_objects();
    value.to_string()
}

/// Like Confluent's deserializers by default, this does not validate the payload.
pub(crate) fn to_json(body: &[u8], json_bytes_max: usize) -> Result<String, DecodeError> {
    if body.len() > json_bytes_max {
        return Err(DecodeError::TooLarge { json_bytes_max });
    }
    let json = std::str::from_utf8(body).map_err(DecodeError::NotText)?;
    check_readable(json).map_err(DecodeError::NotJson)?;
    Ok(without_spaces(json))
}
