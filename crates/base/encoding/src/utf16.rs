//! Incremental decoding of UTF-16 with a byte-order mark.

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

/// Converts UTF-16 to UTF-8. The input can be split at any byte.
pub struct Utf16Decoder {
    decoder: Decoder,
    /// Length of the incomplete code unit or surrogate pair at the end of the input. The library does not expose it.
    pending_bytes: usize,
}

impl Utf16Decoder {
    /// Creates a decoder for text that starts with a byte-order mark, which is 2 bytes long. `None` if there is
    /// no mark.
    pub fn of(text: &[u8]) -> Option<Self> {
        let (encoding, _) = Encoding::for_bom(text).filter(|(encoding, _)| *encoding != UTF_8)?;
        Some(Self {
            decoder: encoding.new_decoder_without_bom_handling(),
            pending_bytes: 0,
        })
    }

    /// Decodes `bytes` and appends the result to `text`. Returns whether the input is valid.
    #[must_use]
    pub fn decode(&mut self, bytes: &[u8], text: &mut Vec<u8>) -> bool {
        let decoder = &mut self.decoder;
        let Some(capacity) = decoder.max_utf8_buffer_length_without_replacement(bytes.len()) else {
            return false;
        };
        let mut decoded = String::with_capacity(capacity);
        let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut decoded, false);
        self.pending_bytes += bytes.len();
        self.pending_bytes -= 2 * decoded.encode_utf16().count();
        text.extend_from_slice(decoded.as_bytes());
        result == DecoderResult::InputEmpty
    }

    /// Whether no code unit or surrogate pair is incomplete.
    pub const fn is_at_end(&self) -> bool {
        self.pending_bytes == 0
    }
}
