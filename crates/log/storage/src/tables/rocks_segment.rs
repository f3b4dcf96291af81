//! Writes one segment as a separate file, and then moves it into RocksDB.

use std::fs;
use std::path::PathBuf;

use rocksdb::{Options, SstFileWriter};

use crate::tables::keys::EntryKey;
use crate::tables::rocks::{OpenedGuard, failure};
use crate::tables::{EntryFamily, SegmentWriter, TablesError};

pub(crate) struct RocksSegment<'a> {
    opened: OpenedGuard<'a>,
    writer: SstFileWriter<'a>,
    file: TemporaryFile,
    family: EntryFamily,
}

impl<'a> RocksSegment<'a> {
    pub(crate) fn create(
        opened: OpenedGuard<'a>,
        options: &'a Options,
        path: PathBuf,
        family: EntryFamily,
    ) -> Result<Self, TablesError> {
        let file = TemporaryFile(path);
        let writer = SstFileWriter::create(options);
        writer.open(&file.0).map_err(failure)?;
        Ok(Self {
            opened,
            writer,
            file,
            family,
        })
    }
}

impl SegmentWriter for RocksSegment<'_> {
    fn put(&mut self, key: EntryKey, value: &[u8]) -> Result<(), TablesError> {
        self.writer
            .put(self.family.stored_key(key), value)
            .map_err(failure)
    }

    fn ingest(mut self: Box<Self>) -> Result<u64, TablesError> {
        // `finish` and the ingestion both sync the file. The ingestion also syncs its directory entry.
        self.writer.finish().map_err(failure)?;
        self.opened.ingest(self.family, &self.file.0)?;
        Ok(self.writer.file_size())
    }
}

/// A file that is deleted when this value is dropped. After an ingestion it has already been moved.
struct TemporaryFile(PathBuf);

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_file(&self.0)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(path = %self.0.display(), %error, "cannot delete an incomplete segment file");
        }
    }
}
