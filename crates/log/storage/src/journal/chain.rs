//! The journal files as one sequence of numbered writes.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::block::{AHEAD_BYTES, BlockBuilder};
use super::file::JournalFileHandle;
use super::format::{
    BLOCK_HEADER_BYTES, FileSequence, FrameRecord, Generation, PAGE_BYTES, WriteNumber,
    closing_bytes, page_up,
};
use super::shared::Shared;
use super::spares::Spare;
use crate::error::FileError;
use flotilla_types::Defect;

/// Zeros are written ahead of blocks up to this size.
const SMALL_BLOCK_BYTES_MAX: u64 = AHEAD_BYTES / 4;

/// The end of the sequence, where data is written. Only the writer uses it.
#[derive(Debug)]
pub(crate) struct Chain {
    shared: Arc<Shared>,
    end: ChainEnd,
}

/// The position of the next write.
#[derive(Debug)]
pub(crate) struct ChainEnd {
    /// `None` before the very first write of a node.
    pub(crate) current: Option<CurrentFile>,
    pub(crate) next_write: WriteNumber,
}

/// The current file.
#[derive(Debug)]
pub(crate) struct CurrentFile {
    pub(crate) handle: Arc<JournalFileHandle>,
    /// Where the next block begins.
    pub(crate) position: u64,
    /// The file was written up to this position before, for its current or an earlier contents.
    pub(crate) touched: u64,
    /// Every frame in the file, for its index.
    pub(crate) frames: Vec<FrameRecord>,
}

/// The name of the file with a sequence number.
pub(crate) fn file_name(sequence: FileSequence) -> String {
    format!("{:010}.log", sequence.get())
}

/// The sequence number of a journal file, or `None` for other names.
pub(crate) fn parse_file_name(name: &str) -> Option<FileSequence> {
    let number = name.strip_suffix(".log")?.parse().ok()?;
    FileSequence::new(number).filter(|sequence| file_name(*sequence) == name)
}

impl Chain {
    pub(crate) const fn new(shared: Arc<Shared>, end: ChainEnd) -> Self {
        Self { shared, end }
    }

    /// Makes the block durable with one write and one sync. Returns the file and the positions of the frames in it.
    pub(crate) fn write(
        &mut self,
        block: &mut BlockBuilder,
    ) -> Result<(FileSequence, &[FrameRecord]), FileError> {
        let began = self.shared.clock.now();
        let block_bytes = block.block_bytes();
        self.make_room(block)?;
        let current = self
            .end
            .current
            .as_mut()
            .expect("invariant: there is room, so there is a file");
        let write = self.end.next_write;
        let first_frame = current.frames.len();
        let ahead_bytes = current.ahead_bytes(block_bytes);
        let handle = &current.handle;
        block
            .write(
                &*handle.file,
                current.position,
                ahead_bytes,
                handle.generation,
                write,
                &mut current.frames,
            )
            .map_err(|error| FileError::new("write", &handle.path, error))?;
        if !Defect::SkipSync.is_planted() {
            handle.sync()?;
        }
        let ended = self.shared.clock.now();
        self.shared.slowness.observe(began, ended);
        current.position += block_bytes;
        current.touched = current.touched.max(current.position + ahead_bytes);
        self.end.next_write = write.next();
        self.shared.count_written(block_bytes + ahead_bytes);
        let frames = &current.frames[first_frame..];
        let mut files = self.shared.files.lock();
        files.record(handle.sequence, current.position, frames);
        Ok((handle.sequence, frames))
    }

    /// Starts a new file if the block does not fit into the current one. If the disk has no space for a new file,
    /// nothing is changed.
    pub(crate) fn make_room(&mut self, block: &BlockBuilder) -> Result<(), FileError> {
        let (block_bytes, frame_count) = (block.block_bytes(), block.frame_count());
        let current = self.end.current.as_ref();
        if current.is_some_and(|current| current.has_room(block_bytes, frame_count)) {
            return Ok(());
        }
        let spares = &self.shared.spares;
        let needed = PAGE_BYTES + block_bytes + closing_bytes(frame_count);
        let spare = if needed <= self.shared.config.file_bytes {
            spares.take(needed)?
        } else {
            spares.allocate(needed)?
        };
        self.switch_to(&spare)
    }

    pub(crate) fn switch_to(&mut self, spare: &Spare) -> Result<(), FileError> {
        let full = self.end.current.take();
        self.end.current = Some(self.next_file(full, spare)?);
        Ok(())
    }

    /// Closes the current file, if there is one, and starts the next one.
    fn next_file(
        &self,
        full: Option<CurrentFile>,
        spare: &Spare,
    ) -> Result<CurrentFile, FileError> {
        let sequence = match full {
            Some(full) => {
                self.close(&full)?;
                full.handle.sequence.next()
            }
            None => FileSequence::FIRST,
        };
        let handle = Arc::new(self.begin(sequence, &spare.path)?);
        self.shared.count_written(PAGE_BYTES);
        let mut files = self.shared.files.lock();
        files.insert(Arc::clone(&handle), PAGE_BYTES);
        let bytes = files.bytes();
        drop(files);
        if let Some(callback) = self.shared.on_growth.get() {
            (callback.0)(bytes);
        }
        Ok(CurrentFile {
            handle,
            position: PAGE_BYTES,
            touched: spare.touched,
            frames: Vec::new(),
        })
    }

    fn close(&self, full: &CurrentFile) -> Result<(), FileError> {
        let last_write = self.end.next_write.previous();
        let written = full.handle.close(&full.frames, full.position, last_write)?;
        self.shared.count_written(written);
        self.shared.files.lock().set_full(full.handle.sequence);
        Ok(())
    }

    /// Durably converts a spare file into the file with the given number.
    fn begin(&self, sequence: FileSequence, spare: &Path) -> Result<JournalFileHandle, FileError> {
        let config = &self.shared.config;
        let path = config.directory.join(file_name(sequence));
        let disk = &self.shared.disk;
        let opened = disk.rename(spare, &path).and_then(|()| {
            let file = disk.open(&path)?;
            let bytes = file.bytes()?;
            Ok((file, bytes))
        });
        let (file, bytes) = opened.map_err(|error| FileError::new("begin", &path, error))?;
        self.shared.spares.sync()?;
        let handle = JournalFileHandle {
            sequence,
            generation: Generation::of(config.salt, sequence),
            bytes,
            path,
            file,
            forbids_reuse: AtomicBool::new(false),
        };
        handle.begin(self.end.next_write)?;
        Ok(handle)
    }
}

impl CurrentFile {
    /// Whether a block fits and leaves enough space to close the file after it.
    fn has_room(&self, block_bytes: u64, frame_count: usize) -> bool {
        let closing = closing_bytes(self.frames.len() + frame_count);
        self.position + block_bytes + closing <= self.handle.bytes
    }

    /// The number of zeros to write after a block. The first write to a new part of a file changes metadata, and
    /// syncing that costs two additional writes. Therefore small blocks also prepare the space for the following
    /// ones. For large blocks the zeros would cost more than they save.
    fn ahead_bytes(&self, block_bytes: u64) -> u64 {
        let end = self.position + block_bytes;
        if block_bytes > SMALL_BLOCK_BYTES_MAX || end <= self.touched {
            return 0;
        }
        // The files in tests are small. They should also have more than one such range.
        let most = AHEAD_BYTES.min(page_up(self.handle.bytes / 8));
        most.min(self.handle.bytes - end)
    }
}

/// The minimum size of a file that can contain a write.
pub(crate) const FILE_BYTES_MIN: u64 =
    2 * PAGE_BYTES + page_up(BLOCK_HEADER_BYTES as u64) + PAGE_BYTES;
