//! One open journal file in one of its generations. Files are reused, and each use is a generation.

use std::io::IoSlice;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use flotilla_types::{LogId, RaftGroupId};

use super::format::{
    Defect, FRAME_HEADER_BYTES, FileHeader, FileSequence, FrameHeader, FrameKind, FrameRecord,
    Generation, PAGE_BYTES, Trailer, WriteNumber, decode_index, encode_index, page_up,
};
use crate::buffers::Buffer;
use crate::disk::DiskFile;
use crate::entry::EntryKind;
use crate::error::{Corruption, FileError};

#[derive(Debug)]
pub(crate) struct JournalFileHandle {
    pub(crate) sequence: FileSequence,
    pub(crate) generation: Generation,
    /// The allocated size.
    pub(crate) bytes: u64,
    pub(crate) path: PathBuf,
    pub(crate) file: Arc<dyn DiskFile>,
    /// A socket may still refer to pages of the file, or its contents must be erased.
    pub(crate) forbids_reuse: AtomicBool,
}

/// The frame that a reader expects at a position.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ExpectedFrame {
    Entry {
        group: RaftGroupId,
        id: LogId,
        kind: EntryKind,
        payload_bytes: u32,
    },
    Vote {
        group: RaftGroupId,
        payload_bytes: u32,
    },
}

impl ExpectedFrame {
    pub(crate) const fn frame_bytes(&self) -> usize {
        let (Self::Entry { payload_bytes, .. } | Self::Vote { payload_bytes, .. }) = self;
        FRAME_HEADER_BYTES + *payload_bytes as usize
    }

    pub(crate) fn is(&self, found: &FrameHeader) -> bool {
        match *self {
            Self::Entry {
                group,
                id,
                kind,
                payload_bytes,
            } => {
                matches!(found.kind, FrameKind::Append | FrameKind::Moved)
                    && (found.group, found.id) == (group, id)
                    && (found.entry_kind, found.payload_bytes) == (kind, payload_bytes)
            }
            Self::Vote {
                group,
                payload_bytes,
            } => {
                found.kind == FrameKind::Vote
                    && (found.group, found.payload_bytes) == (group, payload_bytes)
            }
        }
    }
}

impl JournalFileHandle {
    /// Starts a new generation of the file: writes and syncs the header, before any other write.
    pub(crate) fn begin(&self, first_write: WriteNumber) -> Result<(), FileError> {
        let header = FileHeader {
            sequence: self.sequence,
            pages: (self.bytes / PAGE_BYTES) as u32,
            generation: self.generation,
            first_write,
        };
        self.write_page(0, &header.encode())?;
        self.sync()
    }

    /// Writes the index and the trailer after the last block. They need no sync: without them, the file is scanned
    /// at startup.
    pub(crate) fn close(
        &self,
        frames: &[FrameRecord],
        index_position: u64,
        last_write: u64,
    ) -> Result<u64, FileError> {
        let index = encode_index(frames);
        let trailer = Trailer {
            generation: self.generation,
            last_write,
            index_position,
            index_bytes: index.len() as u64,
            index_crc: crc32c::crc32c_append(self.generation.checksum_seed(), &index),
        };
        self.write_page(index_position, &index)?;
        self.write_page(self.bytes - PAGE_BYTES, &trailer.encode())?;
        Ok(page_up(index.len() as u64) + PAGE_BYTES)
    }

    /// The index from `close`, with its trailer. `None` if it does not exist or is damaged.
    pub(crate) fn read_index(&self) -> Result<Option<(Trailer, Vec<FrameRecord>)>, FileError> {
        let mut page = vec![0; PAGE_BYTES as usize];
        self.read(self.bytes - PAGE_BYTES, &mut page)?;
        let Some(trailer) = Trailer::decode(&page, self.generation) else {
            return Ok(None);
        };
        let end = trailer.index_position.checked_add(trailer.index_bytes);
        if end.is_none_or(|end| end > self.bytes) {
            return Ok(None);
        }
        let mut index = vec![0; trailer.index_bytes as usize];
        self.read(trailer.index_position, &mut index)?;
        let crc = crc32c::crc32c_append(self.generation.checksum_seed(), &index);
        if crc != trailer.index_crc {
            return Ok(None);
        }
        Ok(decode_index(&index).map(|frames| (trailer, frames)))
    }

    /// Reads a range of bytes that contains frames.
    pub(crate) fn read_frames(&self, position: u32, bytes: usize) -> Result<Bytes, FileError> {
        let mut buffer = Buffer::take(bytes);
        self.read(u64::from(position), buffer.bytes_mut())?;
        Ok(buffer.freeze())
    }

    /// Like `read_frames`, but only from the page cache.
    pub(crate) fn read_cached_frames(&self, position: u32, bytes: usize) -> Option<Bytes> {
        let mut buffer = Buffer::take(bytes);
        let is_read = self
            .file
            .read_cached_at(u64::from(position), buffer.bytes_mut());
        is_read.then(|| buffer.freeze())
    }

    /// Checks that the first frame in `bytes` is the expected one, and returns its payload.
    pub(crate) fn check_frame(
        &self,
        bytes: &Bytes,
        expected: &ExpectedFrame,
    ) -> Result<Bytes, Defect> {
        let seed = self.generation.checksum_seed();
        let (found, payload) = FrameHeader::decode(seed, bytes)?;
        if !expected.is(&found) {
            return Err("a different frame is stored at this position");
        }
        Ok(bytes.slice_ref(payload))
    }

    pub(crate) fn read(&self, position: u64, buffer: &mut [u8]) -> Result<(), FileError> {
        let read = self.file.read_exact_at(position, buffer);
        read.map_err(|error| FileError::new("read", &self.path, error))
    }

    pub(crate) fn sync(&self) -> Result<(), FileError> {
        let synced = self.file.sync_data();
        synced.map_err(|error| FileError::new("sync", &self.path, error))
    }

    pub(crate) fn write_page(&self, position: u64, bytes: &[u8]) -> Result<(), FileError> {
        let written = self.file.write_all_at(position, &mut [IoSlice::new(bytes)]);
        written.map_err(|error| FileError::new("write", &self.path, error))
    }

    pub(crate) fn corruption(&self, position: u64, reason: Defect) -> Corruption {
        Corruption {
            file: self.path.clone(),
            position,
            reason,
        }
    }
}
