//! Converts text for databases whose encoding allows bytes that are no characters.
//!
//! PostgreSQL fails when it has to convert such a byte to UTF-8, and a replication slot never gets past that change. So the
//! server sends the bytes of these databases as they are. Each invalid one becomes a character of a private use area.
//! The conversion can be reversed, so different keys stay different, and a key can be used in a query.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use encoding_rs::Encoding;

/// An invalid byte becomes the character with this number plus the byte.
pub const INVALID_BYTE_BASE: u32 = 0x10_FE00;

/// The default converts nothing: the server sends and expects UTF-8.
#[derive(Clone, Default)]
pub(crate) struct Transcoder(Option<Arc<Conversion>>);

struct Conversion {
    /// The characters for the bytes from 0x80 on. `None` for `SQL_ASCII`, whose text is taken for UTF-8.
    upper_half: Option<Vec<char>>,
    has_invalid_bytes: Arc<AtomicBool>,
}

impl Transcoder {
    /// `None` if the conversion is left to the server. The flag is set when an invalid byte is found.
    pub(crate) fn of(encoding: &str, has_invalid_bytes: Arc<AtomicBool>) -> Option<Self> {
        let upper_half = match encoding {
            "SQL_ASCII" => None,
            _ => Some(upper_half(encoding)?),
        };
        Some(Self(Some(Arc::new(Conversion {
            upper_half,
            has_invalid_bytes,
        }))))
    }

    pub(crate) fn decode(&self, text: Bytes) -> Bytes {
        match &self.0 {
            Some(conversion) if !text.is_ascii() => conversion.decode(&text).into(),
            _ => text,
        }
    }

    pub(crate) fn decode_string(&self, text: Bytes) -> String {
        String::from_utf8_lossy(&self.decode(text)).into_owned()
    }

    /// Fails with a character that the encoding lacks.
    pub(crate) fn encode<'a>(&self, text: &'a str) -> Result<Cow<'a, [u8]>, char> {
        match &self.0 {
            Some(conversion) if !text.is_ascii() => conversion.encode(text).map(Cow::Owned),
            _ => Ok(Cow::Borrowed(text.as_bytes())),
        }
    }
}

impl Conversion {
    fn decode(&self, bytes: &[u8]) -> String {
        let mut text = String::with_capacity(bytes.len());
        match &self.upper_half {
            Some(upper_half) => {
                text.extend(bytes.iter().map(|byte| match byte.checked_sub(0x80) {
                    Some(index) => upper_half[usize::from(index)],
                    None => char::from(*byte),
                }))
            }
            None => {
                for chunk in bytes.utf8_chunks() {
                    for character in chunk.valid().chars() {
                        // It would be taken for an invalid byte on its way back.
                        if escaped_byte(character).is_some() {
                            text.extend(character.encode_utf8(&mut [0; 4]).bytes().map(escape));
                        } else {
                            text.push(character);
                        }
                    }
                    text.extend(chunk.invalid().iter().copied().map(escape));
                }
            }
        }
        if text
            .chars()
            .any(|character| escaped_byte(character).is_some())
        {
            self.has_invalid_bytes.store(true, Ordering::Relaxed);
        }
        text
    }

    fn encode(&self, text: &str) -> Result<Vec<u8>, char> {
        let mut bytes = Vec::with_capacity(text.len());
        for character in text.chars() {
            match (escaped_byte(character), &self.upper_half) {
                (Some(byte), _) => bytes.push(byte),
                (None, Some(upper_half)) if !character.is_ascii() => {
                    let mut known = (0x80..=0xff).zip(upper_half);
                    let (byte, _) = known
                        .find(|(_, known)| **known == character)
                        .ok_or(character)?;
                    bytes.push(byte);
                }
                (None, _) => bytes.extend(character.encode_utf8(&mut [0; 4]).bytes()),
            }
        }
        Ok(bytes)
    }
}

/// `None` unless the encoding has one byte for each character, and bytes without a character.
fn upper_half(name: &str) -> Option<Vec<char>> {
    let label = match name {
        "LATIN3" | "ISO_8859_6" | "ISO_8859_7" | "ISO_8859_8" => name.replace('_', "-"),
        "WIN874" | "WIN1250" | "WIN1251" | "WIN1252" | "WIN1253" | "WIN1254" | "WIN1255"
        | "WIN1257" | "WIN1258" => name.replace("WIN", "windows-"),
        _ => return None,
    };
    let encoding = Encoding::for_label(label.as_bytes())?;
    let characters = (0x80..=0xff).map(|byte| {
        let bytes = [byte];
        let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes);
        let character = text.and_then(|text| text.chars().next());
        // The library fills the gaps of Windows' code pages with control characters, as browsers do.
        let character = character.filter(|found| !(name.starts_with("WIN") && found.is_control()));
        character.unwrap_or_else(|| escape(byte))
    });
    Some(characters.collect())
}

fn escape(byte: u8) -> char {
    char::from_u32(INVALID_BYTE_BASE + u32::from(byte))
        .expect("invariant: the private use area has a character for each byte")
}

fn escaped_byte(character: char) -> Option<u8> {
    let byte = u32::from(character).checked_sub(INVALID_BYTE_BASE)?;
    u8::try_from(byte).ok().filter(|byte| !byte.is_ascii())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ENCODINGS: [&str; 14] = [
        "SQL_ASCII",
        "LATIN3",
        "ISO_8859_6",
        "ISO_8859_7",
        "ISO_8859_8",
        "WIN874",
        "WIN1250",
        "WIN1251",
        "WIN1252",
        "WIN1253",
        "WIN1254",
        "WIN1255",
        "WIN1257",
        "WIN1258",
    ];

    #[test]
    fn only_invalid_bytes_are_escaped_and_reported() {
        for (encoding, bytes, expected, is_invalid) in [
            ("SQL_ASCII", &b"caf\xc3\xa9"[..], "café", false),
            ("SQL_ASCII", b"caf\xe9", "caf\u{10fee9}", true),
            ("WIN1252", b"\x80 caf\xe9", "€ café", false),
            ("WIN1252", b"\x81", "\u{10fe81}", true),
        ] {
            let flag = Arc::new(AtomicBool::new(false));
            let transcoder = Transcoder::of(encoding, Arc::clone(&flag)).unwrap();
            assert_eq!(
                transcoder.decode_string(Bytes::from_static(bytes)),
                expected
            );
            assert_eq!(flag.load(Ordering::Relaxed), is_invalid, "{expected}");
        }
    }

    proptest! {
        #[test]
        fn any_bytes_round_trip(
            encoding in prop::sample::select(&ENCODINGS[..]),
            parts in prop::collection::vec(prop_oneof![
                prop::collection::vec(any::<u8>(), 0..4),
                "[é€\u{10fe7f}-\u{10ff00}]".prop_map(String::into_bytes),
            ], 0..6),
        ) {
            let (transcoder, bytes) = (Transcoder::of(encoding, Arc::default()).unwrap(), parts.concat());
            let text = transcoder.decode(bytes.clone().into());
            let text = std::str::from_utf8(&text).unwrap();
            prop_assert_eq!(transcoder.encode(text).unwrap(), bytes);
        }
    }
}
