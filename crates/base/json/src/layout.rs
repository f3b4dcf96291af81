//! Formatting of JSON. Numbers and the order of keys do not change.

use std::fmt::Write as _;

use serde::de::IgnoredAny;

use crate::tokens::{TokenKind, Tokens};

/// Removes the white space between the tokens of valid JSON. Strings stay as they are.
pub fn without_spaces(json: &str) -> String {
    let mut compact = String::with_capacity(json.len());
    compact.extend(Tokens::new(json).map(|token| token.text));
    compact
}

/// Formats JSON in one line, for a terminal or a YAML file. Other input is returned unchanged.
pub fn compact(json: &str) -> String {
    if serde_json::from_str::<IgnoredAny>(json).is_err() {
        return json.to_owned();
    }
    let mut compact = String::new();
    Tokens::new(json).for_each(|token| push_printable(&mut compact, token.text));
    compact
}

/// Formats JSON with one member per line, for a terminal or a YAML file. Other input is returned unchanged.
pub fn lay_out(json: &str) -> String {
    if serde_json::from_str::<IgnoredAny>(json).is_err() {
        return json.to_owned();
    }
    let mut lines = String::new();
    let mut depth = 0;
    let mut previous = None;
    for token in Tokens::new(json) {
        let is_first = matches!(
            previous,
            Some(TokenKind::ObjectStart | TokenKind::ArrayStart)
        );
        let is_end = token.kind == TokenKind::End;
        depth -= usize::from(is_end);
        // An empty object or array stays on one line.
        if is_first != is_end || previous == Some(TokenKind::Comma) {
            lines.push('\n');
            lines.extend(std::iter::repeat_n("  ", depth));
        }
        push_printable(&mut lines, token.text);
        match token.kind {
            TokenKind::ObjectStart | TokenKind::ArrayStart => depth += 1,
            TokenKind::Colon => lines.push(' '),
            _ => {}
        }
        previous = Some(token.kind);
    }
    lines
}

/// Appends a token. Control characters of terminals and characters that YAML does not allow are escaped.
fn push_printable(output: &mut String, token: &str) {
    for character in token.chars() {
        if is_printable(character) {
            output.push(character);
            continue;
        }
        for unit in character.encode_utf16(&mut [0; 2]) {
            write!(output, "\\u{unit:04x}").expect("invariant: writing to a string cannot fail");
        }
    }
}

/// False for control characters, line separators, byte-order marks and noncharacters.
fn is_printable(character: char) -> bool {
    let is_odd = matches!(
        character,
        '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}'
    );
    !is_odd && !character.is_control()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_get_lines_and_keep_their_order_and_spelling() {
        let text = r#"{"type":"object","b":[1.50,{"x":{}}],"a": [ ],"s":"a{,:\" b"}"#;
        let laid_out = lay_out(text);
        assert_eq!(
            laid_out,
            "{\n  \"type\": \"object\",\n  \"b\": [\n    1.50,\n    {\n      \"x\": {}\n    }\n  ],\n  \
             \"a\": [],\n  \"s\": \"a{,:\\\" b\"\n}"
        );
        assert_eq!(lay_out(&laid_out), laid_out);
        assert_eq!(
            compact(&laid_out),
            text.replace("[ ]", "[]").replace(": [", ":[")
        );
    }

    #[test]
    fn unprintable_characters_are_escaped() {
        assert_eq!(lay_out("\"\u{7f}\u{2028}ä😀\""), "\"\\u007f\\u2028ä😀\"");
    }

    #[test]
    fn invalid_json_is_returned_unchanged() {
        assert_eq!(lay_out("{a"), "{a");
        assert_eq!(compact("{ a"), "{ a");
    }
}
