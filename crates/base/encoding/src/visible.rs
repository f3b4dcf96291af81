//! Escapes the characters that control a terminal, or that hide or reorder text.
//!
//! The escapes are those of JSON, so a JSON document on one line keeps its meaning. Backslashes are not escaped: the result
//! is for people, and escaping it again changes nothing.

use std::fmt::Write as _;

/// The text with escapes. Line feeds and tabs are kept.
pub fn visible_text(text: &str) -> String {
    escape(text, &['\n', '\t'])
}

/// The text with escapes, on one line.
pub fn visible_line(text: &str) -> String {
    escape(text, &[])
}

/// Like [`visible_text`]. Bytes that are not UTF-8 are shown as `\xff`.
pub fn visible_bytes(bytes: &[u8]) -> String {
    let mut visible = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        visible.push_str(&visible_text(chunk.valid()));
        visible.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    visible
}

fn escape(text: &str, kept: &[char]) -> String {
    let mut visible = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            _ if !is_hidden(character) || kept.contains(&character) => visible.push(character),
            '\n' | '\r' | '\t' => visible.extend(character.escape_default()),
            _ => write!(visible, "\\u{:04x}", u32::from(character))
                .expect("invariant: writing to a string cannot fail"),
        }
    }
    visible
}

/// The joiners U+200C and U+200D are not hidden, because scripts and emoji need them.
fn is_hidden(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}'
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_and_overrides_are_escaped() {
        let text = "a\x1b[2J\u{9b}\u{202e}\r\n\tä👩\u{200d}🔧";
        let expected = "a\\u001b[2J\\u009b\\u202e\\r\n\tä👩\u{200d}🔧";
        assert_eq!(visible_text(text), expected);
        assert_eq!(visible_text(expected), expected);
        assert_eq!(visible_line("a\n\tb"), r"a\n\tb");
        assert_eq!(visible_bytes(b"a\x9b\x07\n"), "a\\x9b\\u0007\n");
    }
}
