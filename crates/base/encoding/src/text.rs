//! Decoding of text files.

use std::borrow::Cow;

use crate::Utf16Decoder;

/// The UTF-8 byte-order mark, which Windows programs write at the start of files.
pub const UTF_8_MARK: &[u8] = b"\xef\xbb\xbf";

/// Why bytes cannot be decoded as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    #[error("line {line} is not UTF-8: save the file as UTF-8")]
    Utf8 { line: usize },
    #[error("it looks like UTF-16 without a byte-order mark: save the file as UTF-8")]
    Unmarked,
    #[error(
        "it starts with a UTF-16 byte-order mark but is not valid UTF-16: save the file as UTF-8"
    )]
    Utf16,
}

/// Decodes the text of a file: UTF-8 with or without a byte-order mark, or UTF-16 with one. The mark is not
/// part of the result.
pub fn read_text(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    if let Some(mut decoder) = Utf16Decoder::of(bytes) {
        let mut text = Vec::with_capacity(bytes.len());
        let is_whole = decoder.decode(&bytes[2..], &mut text) && decoder.is_at_end();
        let text = String::from_utf8(text).map_err(|_| NotText::Utf16)?;
        return is_whole.then_some(Cow::Owned(text)).ok_or(NotText::Utf16);
    }
    let bytes = bytes.strip_prefix(UTF_8_MARK).unwrap_or(bytes);
    if matches!(bytes, [0, 1..=255, ..] | [1..=255, 0, ..]) {
        return Err(NotText::Unmarked);
    }
    std::str::from_utf8(bytes)
        .map(Cow::Borrowed)
        .map_err(|error| {
            let before = &bytes[..error.valid_up_to()];
            let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
            NotText::Utf8 { line }
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_marks_select_the_encoding_and_are_removed() {
        let utf_16 = |units: &[u16], bytes: fn(u16) -> [u8; 2]| {
            let units = units.iter().flat_map(|unit| bytes(*unit));
            units.collect::<Vec<u8>>()
        };
        let units: Vec<u16> = "\u{feff}a: ü😀\r\n".encode_utf16().collect();
        for bytes in [
            "a: ü😀\r\n".as_bytes().to_vec(),
            "\u{feff}a: ü😀\r\n".as_bytes().to_vec(),
            utf_16(&units, u16::to_le_bytes),
            utf_16(&units, u16::to_be_bytes),
        ] {
            assert_eq!(read_text(&bytes).as_deref(), Ok("a: ü😀\r\n"), "{bytes:?}");
        }
        assert_eq!(read_text(b"").as_deref(), Ok(""));
        assert_eq!(read_text(b"\xff\xfe").as_deref(), Ok(""));
    }

    #[test]
    fn undecodable_bytes_are_refused_with_the_reason() {
        assert_eq!(read_text(b"a\nb\n\xe4"), Err(NotText::Utf8 { line: 3 }));
        assert_eq!(read_text(b"a\0b\0"), Err(NotText::Unmarked));
        assert_eq!(read_text(b"\0a\0b"), Err(NotText::Unmarked));
        assert_eq!(read_text(b"\xff\xfea"), Err(NotText::Utf16));
        assert_eq!(read_text(b"\xff\xfe\x00\xd8"), Err(NotText::Utf16));
    }
}
