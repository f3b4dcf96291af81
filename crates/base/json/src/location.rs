//! Names the value that an error is about. `serde_json` only gives its line and column.

use crate::tokens::{TokenKind, Tokens};
use crate::tree::unquoted;

/// Raw values can be nested to any depth, and each level needs memory.
const DEPTH_MAX: usize = 128;

/// An array or object that is not complete yet, with its current member.
enum Step {
    Index(usize),
    Key(Option<String>),
}

/// The keys and indexes that lead to the place of the error, such as `records[2].key`. Empty at the top level, and after
/// a value that is nested too deeply.
pub fn path_of(json: &[u8], error: &serde_json::Error) -> String {
    let lines = json.split_inclusive(|byte| *byte == b'\n');
    let line_start: usize = lines
        .take(error.line().saturating_sub(1))
        .map(<[u8]>::len)
        .sum();
    let before = &json[..json.len().min(line_start + error.column())];
    let mut open = Vec::new();
    for token in Tokens::new(&String::from_utf8_lossy(before)) {
        match (token.kind, open.last_mut()) {
            (TokenKind::ArrayStart, _) => open.push(Step::Index(0)),
            (TokenKind::ObjectStart, _) => open.push(Step::Key(None)),
            (TokenKind::End, _) => drop(open.pop()),
            (TokenKind::Comma, Some(Step::Index(index))) => *index += 1,
            (TokenKind::Comma, Some(Step::Key(key))) => *key = None,
            (TokenKind::String, Some(Step::Key(key @ None))) => *key = Some(unquoted(token.text)),
            _ => {}
        }
        if open.len() > DEPTH_MAX {
            return String::new();
        }
    }
    let steps = open.into_iter().map(|step| match step {
        Step::Index(index) => format!("[{index}]"),
        Step::Key(Some(key)) => format!(".{}", &key[..key.floor_char_boundary(100)]),
        Step::Key(None) => String::new(),
    });
    steps.collect::<String>().trim_start_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn path_leads_to_the_wrong_value() {
        for (json, expected) in [
            (r#"{"a": [{"b": 1}, {"c": 2, "d": "x"}]}"#, "a[1].d"),
            ("{\"a\": [],\n \"b\": true}", "b"),
            (r#"{"a": [{"b": {}}]}"#, "a[0].b"),
            ("7", ""),
        ] {
            let parsed = serde_json::from_str::<BTreeMap<String, Vec<BTreeMap<String, u8>>>>(json);
            assert_eq!(
                path_of(json.as_bytes(), &parsed.unwrap_err()),
                expected,
                "{json}"
            );
        }
    }
}
