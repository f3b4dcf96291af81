//! Finds duplicate keys in the objects of a JSON text. Parsers keep only the last value of such a key.

use std::collections::HashSet;

use crate::pointer::join;

/// A duplicate key.
pub(crate) struct Duplicate {
    pub(crate) pointer: String,
    /// The line of the second occurrence, from 1.
    pub(crate) line: usize,
}

/// An array or object that is not complete yet.
enum Open {
    Array {
        index: usize,
    },
    Object {
        keys: HashSet<String>,
        /// The last key.
        key: String,
        is_key_next: bool,
    },
}

/// The first duplicate key in a valid JSON text.
pub(crate) fn find(text: &str) -> Option<Duplicate> {
    let mut open: Vec<Open> = Vec::new();
    let mut line = 1;
    let mut at = 0;
    while let Some(byte) = text.as_bytes().get(at) {
        let start = at;
        at += 1;
        match byte {
            b'\n' => line += 1,
            b'[' => open.push(Open::Array { index: 0 }),
            b'{' => open.push(Open::Object {
                keys: HashSet::new(),
                key: String::new(),
                is_key_next: true,
            }),
            b']' | b'}' => {
                open.pop();
            }
            b',' => match open.last_mut() {
                Some(Open::Array { index }) => *index += 1,
                Some(Open::Object { is_key_next, .. }) => *is_key_next = true,
                None => {}
            },
            b'"' => {
                at = end_of_string(text, at);
                if is_duplicate(&mut open, &text[start..at]) {
                    let pointer = pointer(&open);
                    return Some(Duplicate { pointer, line });
                }
            }
            _ => {}
        }
    }
    None
}

/// The end position of the string whose first character is at `at`.
fn end_of_string(text: &str, mut at: usize) -> usize {
    let bytes = text.as_bytes();
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    bytes.len()
}

fn is_duplicate(open: &mut [Open], string: &str) -> bool {
    let Some(Open::Object {
        keys,
        key,
        is_key_next,
    }) = open.last_mut()
    else {
        return false;
    };
    if !std::mem::replace(is_key_next, false) {
        return false;
    }
    *key = serde_json::from_str(string).unwrap_or_default();
    !keys.insert(key.clone())
}

fn pointer(open: &[Open]) -> String {
    let steps = open.iter();
    steps.fold(String::new(), |at, step| match step {
        Open::Array { index } => join(&at, index),
        Open::Object { key, .. } => join(&at, key),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_of_two_equal_keys_is_found_with_its_line() {
        let text =
            "{\"a\": [{\"b\": \"c\", \"c\": {\"b\": 1}},\n {\"x/y\": 1,\n \"x\\u002fy\": {}}]}";
        let found = find(text).unwrap();
        assert_eq!((found.pointer.as_str(), found.line), ("/a/1/x~1y", 3));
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
            assert!(find(text).is_none(), "{text}");
        }
    }
}
