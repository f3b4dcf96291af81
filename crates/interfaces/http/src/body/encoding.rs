//! Decompression of request bodies (`Content-Encoding`).

use std::io::{self, Read};

use axum::http::{HeaderMap, header};
use flate2::read::MultiGzDecoder;
use flate2::{Decompress, FlushDecompress, Status};

use crate::problem::{ACCEPTED_ENCODINGS, Problem, ProblemCode};

/// Maximum window size of Zstandard, as a power of two: 8 MiB, the limit of browsers (RFC 9659).
const ZSTD_WINDOW_LOG_MAX: u32 = 23;
/// Input is read in steps of this many bytes. Empty blocks give no output, but megabytes of them take seconds.
const INPUT_STEP_BYTES: usize = 16 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ContentCoding {
    Gzip,
    Deflate,
    Zstd,
}

/// Decompresses a body incrementally. A read fails with `WouldBlock` if other tasks should run before it is repeated.
pub(crate) type Decompressor<'a> = Box<dyn Read + Send + 'a>;

impl ContentCoding {
    /// The encoding of the body. `None` if it is not compressed.
    pub(crate) fn of(headers: &HeaderMap) -> Result<Option<Self>, Problem> {
        let written = headers.get_all(header::CONTENT_ENCODING).iter();
        let written: Vec<_> = written
            .map(|value| String::from_utf8_lossy(value.as_bytes()))
            .collect();
        let written = written.join(",").to_ascii_lowercase();
        let codings = written.split(',').map(str::trim);
        let codings: Vec<_> = codings
            .filter(|coding| !coding.is_empty() && *coding != "identity")
            .collect();
        match codings.as_slice() {
            [] => Ok(None),
            ["gzip" | "x-gzip"] => Ok(Some(Self::Gzip)),
            ["deflate"] => Ok(Some(Self::Deflate)),
            ["zstd"] => Ok(Some(Self::Zstd)),
            _ => Err(Problem::new(
                ProblemCode::UnsupportedEncoding,
                format!(
                    "Content-Encoding is {written:?}: send one of {ACCEPTED_ENCODINGS}, or none"
                ),
            )),
        }
    }

    pub(crate) fn decompress(self, compressed: &[u8]) -> io::Result<Decompressor<'_>> {
        Ok(match self {
            Self::Gzip => Box::new(MultiGzDecoder::new(Paced::new(compressed))),
            Self::Deflate => Box::new(Deflated {
                // The standard requires the zlib format. Some clients send raw deflate data.
                state: Decompress::new(is_zlib(compressed)),
                compressed,
                is_complete: false,
            }),
            Self::Zstd => {
                let mut decoder = zstd::Decoder::new(Paced::new(compressed))?;
                decoder.window_log_max(ZSTD_WINDOW_LOG_MAX)?;
                Box::new(decoder)
            }
        })
    }
}

/// Input that fails with `WouldBlock` between two steps.
struct Paced<'a> {
    rest: &'a [u8],
    pauses: bool,
}

impl<'a> Paced<'a> {
    const fn new(rest: &'a [u8]) -> Self {
        Self {
            rest,
            pauses: false,
        }
    }
}

impl Read for Paced<'_> {
    fn read(&mut self, step: &mut [u8]) -> io::Result<usize> {
        if std::mem::take(&mut self.pauses) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let length = (&mut self.rest).take(INPUT_STEP_BYTES as u64).read(step)?;
        self.pauses = !self.rest.is_empty();
        Ok(length)
    }
}

/// Decompresses deflate data. The reader of the library does not report a truncated body as an error.
struct Deflated<'a> {
    state: Decompress,
    compressed: &'a [u8],
    is_complete: bool,
}

impl Read for Deflated<'_> {
    fn read(&mut self, decompressed: &mut [u8]) -> io::Result<usize> {
        if self.is_complete || decompressed.is_empty() {
            return Ok(0);
        }
        let (taken, given) = (self.state.total_in(), self.state.total_out());
        let flush = FlushDecompress::None;
        let step = &self.compressed[..self.compressed.len().min(INPUT_STEP_BYTES)];
        let status = self.state.decompress(step, decompressed, flush)?;
        let taken = (self.state.total_in() - taken) as usize;
        let given = (self.state.total_out() - given) as usize;
        self.compressed = self.compressed.get(taken..).unwrap_or_default();
        self.is_complete = status == Status::StreamEnd;
        if given > 0 || self.is_complete {
            Ok(given)
        } else if taken > 0 && !self.compressed.is_empty() {
            Err(io::ErrorKind::WouldBlock.into())
        } else {
            Err(io::ErrorKind::UnexpectedEof.into())
        }
    }
}

/// In the zlib format, the first two bytes contain the method, 8, and are a multiple of 31 (RFC 1950, section 2.2).
fn is_zlib(compressed: &[u8]) -> bool {
    match compressed {
        [first, second, ..] => {
            first & 0x0f == 8 && u16::from_be_bytes([*first, *second]).is_multiple_of(31)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use axum::http::HeaderValue;
    use flate2::Compression;
    use flate2::write::{DeflateEncoder, GzEncoder, ZlibEncoder};

    use super::*;

    const TEXT: &[u8] = b"{\"order\":1}";

    fn coding(written: &'static str) -> Result<Option<ContentCoding>, Problem> {
        let value = HeaderValue::from_static(written);
        ContentCoding::of(&HeaderMap::from_iter([(header::CONTENT_ENCODING, value)]))
    }

    fn decompressed(coding: ContentCoding, compressed: &[u8]) -> io::Result<Vec<u8>> {
        let mut decompressed = Vec::new();
        coding
            .decompress(compressed)?
            .read_to_end(&mut decompressed)?;
        Ok(decompressed)
    }

    #[test]
    fn content_encoding_accepts_aliases_and_any_case() {
        assert_eq!(coding("GZip").unwrap(), Some(ContentCoding::Gzip));
        assert_eq!(coding("x-gzip").unwrap(), Some(ContentCoding::Gzip));
        assert_eq!(coding("identity, zstd").unwrap(), Some(ContentCoding::Zstd));
        assert_eq!(coding("identity").unwrap(), None);
        for refused in ["br", "gzip, gzip", "gzip;q=1"] {
            assert!(coding(refused).is_err(), "{refused}");
        }
    }

    #[test]
    fn input_without_output_is_read_in_steps() {
        let gzip = |text: &[u8]| {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
            encoder.write_all(text).unwrap();
            encoder.finish().unwrap()
        };
        let zstd = |text: &[u8]| zstd::encode_all(text, 0).unwrap();
        let mut deflate = DeflateEncoder::new(Vec::new(), Compression::default());
        deflate.write_all(TEXT).unwrap();
        let empty_block = vec![0, 0, 0, 0xff, 0xff];
        for (coding, empty, last) in [
            (ContentCoding::Gzip, gzip(b""), gzip(TEXT)),
            (
                ContentCoding::Deflate,
                empty_block,
                deflate.finish().unwrap(),
            ),
            (ContentCoding::Zstd, zstd(b""), zstd(TEXT)),
        ] {
            let compressed = [empty.repeat(4 * INPUT_STEP_BYTES / empty.len()), last].concat();
            let mut reader = coding.decompress(&compressed).unwrap();
            let (mut text, mut pauses) = (Vec::new(), 0);
            while let Err(error) = reader.read_to_end(&mut text) {
                assert_eq!(error.kind(), io::ErrorKind::WouldBlock, "{coding:?}");
                pauses += 1;
            }
            assert!(text == TEXT && pauses >= 2, "{coding:?}: {pauses}");
        }
    }

    #[test]
    fn content_encodings_round_trip() {
        let level = Compression::default();
        let mut gzip = GzEncoder::new(Vec::new(), level);
        gzip.write_all(TEXT).unwrap();
        let gzip = gzip.finish().unwrap();
        let mut zlib = ZlibEncoder::new(Vec::new(), level);
        zlib.write_all(TEXT).unwrap();
        let mut bare = DeflateEncoder::new(Vec::new(), level);
        bare.write_all(TEXT).unwrap();
        for (coding, compressed) in [
            (ContentCoding::Gzip, gzip.clone()),
            (ContentCoding::Deflate, zlib.finish().unwrap()),
            (ContentCoding::Deflate, bare.finish().unwrap()),
            (ContentCoding::Zstd, zstd::encode_all(TEXT, 0).unwrap()),
        ] {
            assert_eq!(
                decompressed(coding, &compressed).unwrap(),
                TEXT,
                "{coding:?}"
            );
            let cut = &compressed[..compressed.len() - 1];
            assert!(decompressed(coding, cut).is_err(), "{coding:?} cut short");
        }
        // A gzip body can have several members.
        let twice = [&*gzip, &*gzip].concat();
        assert_eq!(
            decompressed(ContentCoding::Gzip, &twice).unwrap(),
            TEXT.repeat(2)
        );
    }
}
