//! Replaces the escape sequences of JSON strings, in text that need not be JSON as a whole.

/// The text with the characters that its escape sequences stand for. Invalid sequences stay. `None` if it has no backslash.
pub fn unescaped(text: &[u8]) -> Option<Vec<u8>> {
    if !text.contains(&b'\\') {
        return None;
    }
    let mut plain = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.iter().position(|byte| *byte == b'\\') {
        plain.extend_from_slice(&rest[..start]);
        let (character, length) = read_escape(&rest[start..]).unwrap_or(('\\', 1));
        plain.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        rest = &rest[start + length..];
    }
    plain.extend_from_slice(rest);
    Some(plain)
}

/// The character at the start of the text, and the length of its escape sequence.
fn read_escape(text: &[u8]) -> Option<(char, usize)> {
    let character = match text.get(1)? {
        byte @ (b'"' | b'/' | b'\\') => char::from(*byte),
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        _ => {
            let units = text.chunks_exact(6).map_while(read_code_unit);
            let character = char::decode_utf16(units).next()?.ok()?;
            return Some((character, 6 * character.len_utf16()));
        }
    };
    Some((character, 2))
}

/// Reads `\u00eb`.
fn read_code_unit(escape: &[u8]) -> Option<u16> {
    let mut digits = escape.strip_prefix(b"\\u")?.iter();
    digits.try_fold(0, |unit, digit| {
        Some(unit << 4 | char::from(*digit).to_digit(16)? as u16)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_mean_what_a_parser_reads() {
        for json in [
            r#""Zo\u00eb \u00EB""#,
            r#""\ud83d\ude00 \u003c\u0026""#,
            r#""a\/b \"c\" \\u00eb \b\f\n\r\t""#,
        ] {
            let parsed: String = serde_json::from_str(json).unwrap();
            let inner = &json.as_bytes()[1..json.len() - 1];
            assert_eq!(unescaped(inner).unwrap(), parsed.as_bytes(), "{json}");
        }
    }

    #[test]
    fn invalid_escapes_stay() {
        for text in [r"\", r"\x", r"\u00e", r"\u+0eb", r"\ud83d alone", r"\ude00"] {
            assert_eq!(unescaped(text.as_bytes()).unwrap(), text.as_bytes());
        }
        assert_eq!(unescaped(b"plain"), None);
    }
}
