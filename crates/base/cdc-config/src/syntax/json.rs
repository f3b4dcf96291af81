//! JSON with comments and trailing commas, and without duplicate keys.

use flotilla_json::{Node, NodeKind, check_readable, unquoted, without_comments};
use serde_json::{Map, Value};

use super::{INITIAL_OFFSETS, SyntaxError, is_note};

/// The file and its `config`. Properties have no deeper values.
const DEPTH: usize = 2;

pub(super) fn parse(text: &str) -> Result<Value, SyntaxError> {
    let plain = without_comments(text);
    let corrected = without_last_commas(&plain);
    if let Err(error) = check_readable(&corrected) {
        if error.is_eof() && plain != text && !text.contains('\n') {
            return Err(SyntaxError::NoLineEnds { what: "a comment" });
        }
        // Only the text with its commas has the positions of the file.
        let error = check_readable(&plain).err().unwrap_or(error);
        return Err(invalid_json(&plain, &error));
    }
    Node::scan(&corrected, DEPTH).map_or(Ok(Value::Null), |node| to_value(&node))
}

fn to_value(node: &Node<'_>) -> Result<Value, SyntaxError> {
    Ok(match &node.kind {
        NodeKind::Null => Value::Null,
        NodeKind::Boolean => Value::Bool(node.text == "true"),
        NodeKind::Int32 | NodeKind::Int64 | NodeKind::Double => node.text.into(),
        NodeKind::Text => node.unquoted().into(),
        NodeKind::Object(fields) => {
            let mut object = Map::new();
            for (name, value) in fields {
                let property = unquoted(name);
                if object.contains_key(&property) && !is_note(&property) {
                    return Err(SyntaxError::Duplicate { property });
                }
                let value = match value.kind {
                    NodeKind::Array(_) | NodeKind::Object(_) if property == INITIAL_OFFSETS => {
                        value.text.into()
                    }
                    _ => to_value(value)?,
                };
                object.insert(property, value);
            }
            Value::Object(object)
        }
        // The content of these is never used.
        NodeKind::Nested if node.text.starts_with('{') => Value::Object(Map::new()),
        NodeKind::Nested | NodeKind::Array(_) => Value::Array(Vec::new()),
    })
}

/// Removes commas after the last item of objects and arrays.
fn without_last_commas(text: &str) -> String {
    let mut kept = String::with_capacity(text.len());
    let (mut is_string, mut is_escaped) = (false, false);
    for character in text.chars() {
        if is_string {
            is_string = is_escaped || character != '"';
            is_escaped = !is_escaped && character == '\\';
        } else if matches!(character, '}' | ']') {
            let end = kept.trim_end().len();
            if kept[..end].ends_with(',') {
                kept.truncate(end - 1);
            }
        } else {
            is_string = character == '"';
        }
        kept.push(character);
    }
    kept
}

/// `curl -d @FILE` removes line ends, so the position alone says little. Names of properties are no secrets, in contrast
/// to their values.
fn invalid_json(text: &str, error: &serde_json::Error) -> SyntaxError {
    let lines = text.split_inclusive('\n');
    let before: usize = lines
        .take(error.line().saturating_sub(1))
        .map(str::len)
        .sum();
    let position = text.floor_char_boundary(before + error.column());
    let names = text[..position].rsplit("\":").nth(1);
    let name = names.and_then(|text| text.rsplit('"').next());
    // After an escaped quotation mark, it is a part of a value.
    let name = name.filter(|name| !name.ends_with('\\'));
    SyntaxError::InvalidJson {
        reason: error.to_string(),
        place: name.map_or_else(String::new, |name| format!(", at or after {name:?}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_trailing_commas_are_removed() {
        let text = r#"{"a": ",}", "b": "\",]", "c": [1, ], }"#;
        let expected = r#"{"a": ",}", "b": "\",]", "c": [1]}"#;
        assert_eq!(without_last_commas(text), expected);
    }
}
