//! Finds duplicate keys. Parsers silently drop one of the two values, and not all drop the same one.

use std::collections::HashSet;

use crate::tokens::{TokenKind, Tokens};
use crate::tree::unquoted;

/// The second occurrence of a key in one object.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("duplicate key {key:?} at line {line} column {column}")]
pub struct DuplicateKey {
    pub key: String,
    /// The keys and array indexes that lead to its value.
    pub path: Vec<String>,
    /// From 1.
    pub line: usize,
    /// The number of bytes in the line up to the end of the key.
    pub column: usize,
}

#[derive(Debug, thiserror::Error)]
pub enum StrictError {
    #[error(transparent)]
    Invalid(#[from] serde_json::Error),
    #[error(transparent)]
    Duplicate(#[from] DuplicateKey),
}

/// Parses a document that has no duplicate key at any depth.
pub fn parse_strict(json: &str) -> Result<serde_json::Value, StrictError> {
    let value = serde_json::from_str(json)?;
    find_duplicate(json).map_or(Ok(value), |duplicate| Err(duplicate.into()))
}

/// An array or object that is not complete yet.
enum Open {
    Array {
        index: usize,
    },
    Object {
        keys: HashSet<String>,
        last_key: String,
    },
}

/// The first duplicate key in a valid document.
pub fn find_duplicate(json: &str) -> Option<DuplicateKey> {
    let mut open = Vec::new();
    let mut is_key_next = false;
    for token in Tokens::new(json) {
        match (token.kind, open.last_mut()) {
            (TokenKind::ArrayStart, _) => open.push(Open::Array { index: 0 }),
            (TokenKind::ObjectStart, _) => open.push(Open::Object {
                keys: HashSet::new(),
                last_key: String::new(),
            }),
            (TokenKind::End, _) => drop(open.pop()),
            (TokenKind::Comma, Some(Open::Array { index })) => *index += 1,
            (TokenKind::String, Some(Open::Object { keys, last_key })) if is_key_next => {
                *last_key = unquoted(token.text);
                if !keys.insert(last_key.clone()) {
                    let before = &json[..token.start + token.text.len()];
                    return Some(DuplicateKey {
                        key: last_key.clone(),
                        path: open.into_iter().map(step).collect(),
                        line: before.lines().count(),
                        column: before.lines().next_back().map_or(0, str::len),
                    });
                }
            }
            _ => {}
        }
        is_key_next = matches!(token.kind, TokenKind::ObjectStart | TokenKind::Comma);
    }
    None
}

fn step(open: Open) -> String {
    match open {
        Open::Array { index } => index.to_string(),
        Open::Object { last_key, .. } => last_key,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_of_two_equal_keys_is_found_with_its_line() {
        let text =
            "{\"a\": [{\"b\": \"c\", \"c\": {\"b\": 1}},\n {\"x/y\": 1,\n \"x\\u002fy\": {}}]}";
        let found = find_duplicate(text).unwrap();
        assert_eq!(
            (found.path.join(" "), found.line),
            ("a 1 x/y".to_owned(), 3)
        );
    }

    #[test]
    fn equal_strings_that_are_not_keys_of_one_object_are_no_duplicates() {
        for text in [
            r#"{"a": "a", "b": ["a", "a", {"a": 1}], "c": {"a": "\"a\": {"}}"#,
            r#"["a", "a"]"#,
            r#""a""#,
            "{}",
            "1",
        ] {
            assert!(find_duplicate(text).is_none(), "{text}");
        }
    }

    #[test]
    fn duplicate_keys_are_refused_by_name() {
        let text = r#"{"a": [{"b": 1, "c": -1.5}, {"b": null}], "b": {"a": true, "b": "x"}}"#;
        let plain: serde_json::Value = serde_json::from_str(text).unwrap();
        assert_eq!(parse_strict(text).unwrap(), plain);
        for twice in [
            "{\"id\": 1,\n\"id\": 1}",
            "[{\"a\": [{\"id\": 1,\n\"\\u0069d\": 2}]}]",
        ] {
            let error = parse_strict(twice).unwrap_err().to_string();
            assert!(
                error.starts_with("duplicate key \"id\" at line 2"),
                "{error}"
            );
        }
        assert!(parse_strict("{").is_err());
    }
}
