//! Incremental decoding of UTF-16 with a byte-order mark.

/// Converts UTF-16 to UTF-8. The input can be split at any byte.
#[derive(Clone, Debug)]
pub struct Utf16Decoder {
    read_unit: fn([u8; 2]) -> u16,
    /// The first byte of an incomplete code unit.
    half_unit: Option<u8>,
    /// The first half of an incomplete surrogate pair.
    high_surrogate: Option<u16>,
}

impl Utf16Decoder {
    /// Creates a decoder for text that starts with a byte-order mark, which is 2 bytes long. `None` if there is
    /// no mark.
    pub fn of(text: &[u8]) -> Option<Self> {
        let read_unit = match text {
            [0xff, 0xfe, ..] => u16::from_le_bytes,
            [0xfe, 0xff, ..] => u16::from_be_bytes,
            _ => return None,
        };
        Some(Self {
            read_unit,
            half_unit: None,
            high_surrogate: None,
        })
    }

    /// Decodes `bytes` and appends the result to `text`. Returns whether the input is valid.
    #[must_use]
    pub fn decode(&mut self, bytes: &[u8], text: &mut Vec<u8>) -> bool {
        for byte in bytes {
            let Some(first) = self.half_unit.take() else {
                self.half_unit = Some(*byte);
                continue;
            };
            let unit = (self.read_unit)([first, *byte]);
            let units = match self.high_surrogate.take() {
                Some(high) => [Some(high), Some(unit)],
                None if (0xd800..0xdc00).contains(&unit) => {
                    self.high_surrogate = Some(unit);
                    continue;
                }
                None => [None, Some(unit)],
            };
            for character in char::decode_utf16(units.into_iter().flatten()) {
                let Ok(character) = character else {
                    return false;
                };
                text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            }
        }
        true
    }

    /// Whether no code unit or surrogate pair is incomplete.
    pub const fn is_at_end(&self) -> bool {
        self.half_unit.is_none() && self.high_surrogate.is_none()
    }
}
