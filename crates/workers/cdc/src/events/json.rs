//! Writes JSON into a buffer. Values of rows are mostly copied as they are, so they do not become objects first.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

/// A buffer that is used again keeps at most this much memory.
pub(super) const KEPT_BYTES_MAX: usize = 1 << 20;

/// A string in quotes.
pub(super) fn write_text(text: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    write_escaped(text, out);
    out.push(b'"');
}

pub(super) fn write_escaped(text: &str, out: &mut Vec<u8>) {
    let mut rest = text.as_bytes();
    while let Some(place) = find_special(rest) {
        out.extend_from_slice(&rest[..place]);
        match rest[place] {
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            b'\t' => out.extend_from_slice(b"\\t"),
            byte @ (b'"' | b'\\') => out.extend_from_slice(&[b'\\', byte]),
            byte => {
                let digit = |half: u8| b"0123456789abcdef"[usize::from(half)];
                out.extend_from_slice(b"\\u00");
                out.extend_from_slice(&[digit(byte >> 4), digit(byte & 15)]);
            }
        }
        rest = &rest[place + 1..];
    }
    out.extend_from_slice(rest);
}

/// The first byte that JSON does not allow in a string. Tests eight bytes at once, which is several times as fast.
fn find_special(text: &[u8]) -> Option<usize> {
    let (words, _) = text.as_chunks::<8>();
    let plain = words
        .iter()
        .take_while(|word| !has_special(u64::from_ne_bytes(**word)));
    let start = plain.count() * 8;
    let is_special = |byte: &u8| *byte < b' ' || *byte == b'"' || *byte == b'\\';
    let place = text[start..].iter().position(is_special);
    place.map(|place| start + place)
}

fn has_special(word: u64) -> bool {
    let repeated = |byte: u8| u64::from_ne_bytes([byte; 8]);
    // A byte below the limit borrows in the subtraction, which sets its highest bit.
    let below = |word: u64, limit: u8| word.wrapping_sub(repeated(limit)) & !word;
    let found =
        below(word, b' ') | below(word ^ repeated(b'"'), 1) | below(word ^ repeated(b'\\'), 1);
    found & repeated(0x80) != 0
}

pub(super) fn write_boolean(value: bool, out: &mut Vec<u8>) {
    let text = if value { "true" } else { "false" };
    out.extend_from_slice(text.as_bytes());
}

pub(super) fn write_integer(number: i64, out: &mut Vec<u8>) {
    out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
}

pub(super) fn write_unsigned(number: u64, out: &mut Vec<u8>) {
    out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
}

/// With zeros in front, up to the width.
pub(super) fn write_padded(number: u64, width: usize, out: &mut Vec<u8>) {
    let digits = number
        .checked_ilog10()
        .map_or(1, |digits| digits as usize + 1);
    out.extend(std::iter::repeat_n(b'0', width.saturating_sub(digits)));
    write_unsigned(number, out);
}

/// JSON has no infinite numbers and no NaN, so they become strings.
pub(super) fn write_float(number: f64, out: &mut Vec<u8>) {
    if number.is_finite() {
        out.extend_from_slice(format!("{number:?}").as_bytes());
    } else if number.is_nan() {
        write_text("NaN", out);
    } else {
        write_text(
            if number > 0.0 {
                "Infinity"
            } else {
                "-Infinity"
            },
            out,
        );
    }
}

/// Base64 in quotes.
pub(super) fn write_base64(bytes: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    let start = out.len();
    out.resize(start + bytes.len().div_ceil(3) * 4, 0);
    let written = STANDARD.encode_slice(bytes, &mut out[start..]);
    out.truncate(
        start + written.expect("invariant: there are four characters for each three bytes"),
    );
    out.push(b'"');
}

/// The content of a buffer whose memory is used again, unless it has become large.
pub(super) fn take(buffer: &mut Vec<u8>) -> Bytes {
    if buffer.capacity() > KEPT_BYTES_MAX {
        return std::mem::take(buffer).into();
    }
    let bytes = Bytes::copy_from_slice(buffer);
    buffer.clear();
    bytes
}

/// Writes the items of an object or a list with commas between them.
#[derive(Default)]
pub(super) struct Separator {
    has_items: bool,
}

impl Separator {
    /// For a list that already has items.
    pub(super) fn after_item() -> Self {
        Self { has_items: true }
    }

    pub(super) fn write(&mut self, out: &mut Vec<u8>) {
        if self.has_items {
            out.push(b',');
        }
        self.has_items = true;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn written(write: impl FnOnce(&mut Vec<u8>)) -> serde_json::Value {
        let mut out = Vec::new();
        write(&mut out);
        serde_json::from_slice(&out).unwrap()
    }

    proptest! {
        #[test]
        fn strings_are_written_as_valid_json(text in "[\\x00-\\x22a-z\\\\ü🙂]{0,100}") {
            prop_assert_eq!(written(|out| write_text(&text, out)), text);
        }

        #[test]
        fn numbers_are_written_exactly(integer: i64, unsigned: u64, float: f64) {
            prop_assert_eq!(written(|out| write_integer(integer, out)), integer);
            prop_assert_eq!(written(|out| write_unsigned(unsigned, out)), unsigned);
            let mut out = Vec::new();
            write_padded(unsigned, 12, &mut out);
            prop_assert_eq!(out, format!("{unsigned:012}").into_bytes());
            let mut out = Vec::new();
            write_float(float, &mut out);
            if float.is_finite() {
                let text = String::from_utf8(out).unwrap();
                prop_assert_eq!(text.parse::<f64>().unwrap().to_bits(), float.to_bits());
            }
        }

        #[test]
        fn bytes_are_base64(bytes: Vec<u8>) {
            prop_assert_eq!(written(|out| write_base64(&bytes, out)), STANDARD.encode(&bytes));
        }
    }
}
