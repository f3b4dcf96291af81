//! Compresses and decompresses records with the library of each codec.

use std::io::{self, Read, Write};
use std::sync::Arc;

use flate2::bufread::GzDecoder;
use flate2::write::GzEncoder;
use lz4_flex::frame::{FrameDecoder, FrameEncoder};

use crate::{BatchError, Compression, snappy};

impl Compression {
    /// Compresses `records` and appends the result to `out`.
    pub(crate) fn compress(self, records: &[u8], out: &mut Vec<u8>) {
        match self {
            Self::None => {
                out.extend_from_slice(records);
                Ok(())
            }
            Self::Gzip => compress_gzip(records, out),
            Self::Snappy => {
                snappy::compress(records, out);
                Ok(())
            }
            Self::Lz4 => compress_lz4(records, out),
            Self::Zstd => compress_zstd(records, out),
        }
        .expect("an encoder with valid settings that writes to memory does not fail");
    }

    #[cfg(test)]
    pub(crate) fn decompress(self, compressed: &[u8]) -> Result<Vec<u8>, BatchError> {
        self.decompress_within(compressed, crate::limits::BATCH_DECOMPRESSED_BYTES_MAX)
    }

    /// Decompresses records. Fails if they exceed `bytes_max`, and never allocates more than that.
    pub(crate) fn decompress_within(
        self,
        compressed: &[u8],
        bytes_max: usize,
    ) -> Result<Vec<u8>, BatchError> {
        let records = match self {
            Self::None => read_bounded(compressed, compressed.len(), bytes_max),
            Self::Gzip => decompress_gzip(compressed, bytes_max),
            Self::Snappy => snappy::decompress(compressed, bytes_max),
            Self::Lz4 => decompress_lz4(compressed, bytes_max),
            Self::Zstd => decompress_zstd(compressed, bytes_max),
        };
        match records {
            Ok(Some(records)) => Ok(records),
            Ok(None) => Err(BatchError::DecompressedTooLarge { bytes_max }),
            Err(source) => Err(BatchError::Decompression {
                compression: self,
                source: Arc::new(source),
            }),
        }
    }
}

fn compress_gzip(records: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
    let mut encoder = GzEncoder::new(out, flate2::Compression::default());
    encoder.write_all(records)?;
    encoder.finish().map(|_| ())
}

/// Java's reader supports only independent blocks, which is this encoder's default.
fn compress_lz4(records: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
    let mut encoder = FrameEncoder::new(out);
    encoder.write_all(records)?;
    encoder.finish().map(|_| ()).map_err(io::Error::from)
}

fn compress_zstd(records: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
    let mut encoder = zstd::Encoder::new(out, zstd::DEFAULT_COMPRESSION_LEVEL)?;
    encoder.set_pledged_src_size(Some(records.len() as u64))?;
    encoder.write_all(records)?;
    encoder.finish().map(|_| ())
}

fn decompress_gzip(compressed: &[u8], bytes_max: usize) -> io::Result<Option<Vec<u8>>> {
    let mut decoder = GzDecoder::new(compressed);
    let records = read_bounded(&mut decoder, compressed.len(), bytes_max)?;
    refuse_trailing(records, decoder.into_inner())
}

/// The library does not distinguish the end of the input from the end of the stream. Therefore, bytes that are
/// not a valid block are appended to the input. They remain unread only if the stream was complete.
fn decompress_lz4(compressed: &[u8], bytes_max: usize) -> io::Result<Option<Vec<u8>>> {
    const SENTINEL: &[u8] = &[0xff; 4];
    let mut decoder = FrameDecoder::new(compressed.chain(SENTINEL));
    let records = read_bounded(&mut decoder, compressed.len(), bytes_max)?;
    let (rest, sentinel) = decoder.into_inner().into_inner();
    if records.is_some() && sentinel != SENTINEL {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    refuse_trailing(records, rest)
}

/// The library allows windows of up to 128 MiB, and uses only as much memory as it has decompressed. A lower
/// limit would refuse batches that ordinary producers compress at the highest levels.
fn decompress_zstd(compressed: &[u8], bytes_max: usize) -> io::Result<Option<Vec<u8>>> {
    let decoder = zstd::Decoder::with_buffer(compressed)?;
    read_bounded(decoder, compressed.len(), bytes_max)
}

/// Reads `reader` to its end. `None` if the result exceeds the limit.
fn read_bounded(
    reader: impl Read,
    compressed_bytes: usize,
    bytes_max: usize,
) -> io::Result<Option<Vec<u8>>> {
    let mut records = Vec::with_capacity(compressed_bytes.saturating_mul(2).min(bytes_max));
    reader
        .take(bytes_max as u64 + 1)
        .read_to_end(&mut records)?;
    Ok(Some(records).filter(|records| records.len() <= bytes_max))
}

/// A batch contains a single compressed stream. Bytes after it are an error.
fn refuse_trailing(records: Option<Vec<u8>>, rest: &[u8]) -> io::Result<Option<Vec<u8>>> {
    if records.is_some() && !rest.is_empty() {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "bytes follow the compressed stream",
        ));
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endless_stream_is_read_only_up_to_the_limit() {
        assert_eq!(read_bounded(io::repeat(0), 0, 1_000).unwrap(), None);
        let largest = io::repeat(0).take(1_000);
        let records = read_bounded(largest, usize::MAX, 1_000).unwrap().unwrap();
        assert_eq!(records.len(), 1_000);
    }
}
