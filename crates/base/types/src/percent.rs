//! Percent-encoding for the names in access rules.

use std::borrow::Cow;

/// Encodes white space, control characters, `%` and `*`, so that the text can be part of a word of a rule.
pub fn percent_encode(text: &str) -> String {
    let mut encoded = String::new();
    for character in text.chars() {
        if character.is_whitespace() || character.is_control() || "%*".contains(character) {
            let bytes = character.to_string().into_bytes();
            encoded.extend(bytes.iter().map(|byte| format!("%{byte:02X}")));
        } else {
            encoded.push(character);
        }
    }
    encoded
}

/// A `%` without two hexadecimal digits stands for itself.
pub fn percent_decode(text: &str) -> Cow<'_, str> {
    let Some((start, escapes)) = text.split_once('%') else {
        return Cow::Borrowed(text);
    };
    let mut bytes = start.as_bytes().to_vec();
    for part in escapes.split('%') {
        let (byte, rest) = leading_byte(part).unwrap_or((b'%', part));
        bytes.push(byte);
        bytes.extend_from_slice(rest.as_bytes());
    }
    String::from_utf8(bytes).map_or(Cow::Borrowed(text), Cow::Owned)
}

fn leading_byte(text: &str) -> Option<(u8, &str)> {
    let (digits, rest) = text.split_at_checked(2)?;
    if digits.starts_with('+') {
        return None;
    }
    Some((u8::from_str_radix(digits, 16).ok()?, rest))
}
