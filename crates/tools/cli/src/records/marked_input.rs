//! Input with an optional byte-order mark.

use std::io::{self, ErrorKind, Read};

use bytes::Bytes;
use flotilla_encoding::{UTF_8_MARK, Utf16Decoder};

/// Reads bytes without changes, except that a byte-order mark of UTF-8 is removed. Input with a byte-order mark of
/// UTF-16 is converted to UTF-8.
pub(super) struct MarkedInput {
    input: Box<dyn Read + Send>,
    encoding: Encoding,
}

enum Encoding {
    /// The first bytes, which are too few to detect the encoding.
    Unknown(Vec<u8>),
    Plain,
    Utf16(Utf16Decoder),
}

impl MarkedInput {
    pub(super) fn new(input: Box<dyn Read + Send>) -> Self {
        Self {
            input,
            encoding: Encoding::Unknown(Vec::new()),
        }
    }

    /// The next bytes. Empty at the end of the input. `chunk` is the read buffer.
    pub(super) fn read(&mut self, chunk: &mut [u8]) -> io::Result<Bytes> {
        loop {
            let count = self.input.read(chunk)?;
            let bytes = self.decode(&chunk[..count])?;
            if count == 0 || !bytes.is_empty() {
                return Ok(bytes.into());
            }
        }
    }

    /// Decodes `bytes`. An empty slice means the end of the input.
    fn decode(&mut self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        match &mut self.encoding {
            Encoding::Plain => Ok(bytes.to_vec()),
            Encoding::Unknown(first) => {
                first.extend_from_slice(bytes);
                if !bytes.is_empty() && first.len() < UTF_8_MARK.len() && may_be_mark(first) {
                    return Ok(Vec::new());
                }
                let first = std::mem::take(first);
                if let Some(decoder) = Utf16Decoder::of(&first) {
                    self.encoding = Encoding::Utf16(decoder);
                    return self.decode(&first[2..]);
                }
                self.encoding = Encoding::Plain;
                Ok(first.strip_prefix(UTF_8_MARK).unwrap_or(&first).to_vec())
            }
            Encoding::Utf16(decoder) => {
                let mut text = Vec::with_capacity(bytes.len());
                let is_valid = decoder.decode(bytes, &mut text);
                if is_valid && (!bytes.is_empty() || decoder.is_at_end()) {
                    Ok(text)
                } else {
                    let message = "the input has a UTF-16 byte-order mark but is not valid UTF-16: \
                                   save it as UTF-8";
                    Err(io::Error::new(ErrorKind::InvalidData, message))
                }
            }
        }
    }
}

fn may_be_mark(first: &[u8]) -> bool {
    UTF_8_MARK.starts_with(first) || matches!(first, [0xff | 0xfe])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_all(input: Vec<u8>, chunk_bytes: usize) -> io::Result<Vec<u8>> {
        let mut input = MarkedInput::new(Box::new(io::Cursor::new(input)));
        let mut all = Vec::new();
        loop {
            match input.read(&mut vec![0; chunk_bytes])? {
                bytes if bytes.is_empty() => return Ok(all),
                bytes => all.extend_from_slice(&bytes),
            }
        }
    }

    #[test]
    fn byte_order_marks_are_removed_for_any_chunk_size() {
        let units = "\u{feff}a😀\r\n".encode_utf16();
        let utf_16: Vec<u8> = units.flat_map(u16::to_le_bytes).collect();
        for chunk_bytes in 1..9 {
            for (input, expected) in [
                (&b""[..], &b""[..]),
                (b"\xef\xbb\xbf", b""),
                (b"\xef\xbb\xbfa", b"a"),
                (b"\xef\xbba", b"\xef\xbba"),
                (b"\xef", b"\xef"),
                (b"a\xef\xbb\xbf\0\xff", b"a\xef\xbb\xbf\0\xff"),
                (&utf_16, "a😀\r\n".as_bytes()),
            ] {
                let read = read_all(input.to_vec(), chunk_bytes).unwrap();
                assert_eq!(read, expected, "{input:?} by {chunk_bytes}");
            }
            assert!(read_all(b"\xff\xfea".to_vec(), chunk_bytes).is_err());
        }
    }
}
