//! Reads the journal files at startup.
//!
//! Closed files are read with their index. The last file, and any file with a damaged index, is read write by
//! write. The sequence numbers of files and writes have no gaps, so a missing file or write is detected.
//!
//! The last write may be only in the page cache. If a process ended, perhaps because a sync failed, this write is
//! readable but not durable. It is therefore written and synced again before it is used.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::JournalConfig;
use super::chain::{ChainEnd, CurrentFile, file_name, parse_file_name};
use super::file::JournalFileHandle;
use super::format::{
    Defect, FORMAT_VERSION, FileHeader, FileSequence, Generation, PAGE_BYTES, WriteNumber,
};
use super::replay::Replay;
use super::scan::{damaged, has_later_write, scan};
use super::spares::Spares;
use super::table::FileTable;
use crate::disk::Disk;
use crate::error::{Corruption, FileError, OpenError};

/// The contents of the files.
#[derive(Debug)]
pub(super) struct RecoveredChain {
    pub(super) files: FileTable,
    pub(super) replay: Replay,
    pub(super) end: ChainEnd,
}

/// A file and its header.
type Found = (JournalFileHandle, Result<FileHeader, Defect>);

/// Reads all journal files and makes the last write durable.
pub(super) fn recover(
    config: &JournalConfig,
    disk: &dyn Disk,
    names: &[String],
    spares: &Spares,
) -> Result<RecoveredChain, OpenError> {
    let mut found = find_files(config, disk, names)?;
    let unborn = found.pop_if(|(_, header)| header.is_err());
    let mut chain = RecoveredChain {
        files: FileTable::default(),
        replay: Replay::default(),
        end: ChainEnd {
            current: None,
            next_write: WriteNumber::FIRST,
        },
    };
    let mut found = found.into_iter().peekable();
    while let Some((handle, header)) = found.next() {
        let header = header.map_err(|defect| handle.corruption(0, defect))?;
        let next = found.peek().and_then(|(_, header)| header.as_ref().ok());
        chain.add(handle, &header, next)?;
    }
    if let Some((handle, header)) = unborn {
        let defect = header.err().unwrap_or_default();
        chain.discard_headerless(&handle, defect, spares)?;
    }
    spares.sync()?;
    Ok(chain)
}

impl RecoveredChain {
    /// Adds the next file of the sequence. `next` is the header of the file after it.
    fn add(
        &mut self,
        handle: JournalFileHandle,
        header: &FileHeader,
        next: Option<&FileHeader>,
    ) -> Result<(), OpenError> {
        let is_first = self.files.oldest().is_none();
        if !is_first && header.first_write != self.end.next_write {
            return Err(handle
                .corruption(0, "writes before this file are missing")
                .into());
        }
        match next {
            Some(next) => self.add_full(handle, header.first_write, next.first_write),
            None => self.add_last(handle, header),
        }
    }

    fn add_full(
        &mut self,
        handle: JournalFileHandle,
        first_write: WriteNumber,
        end_write: WriteNumber,
    ) -> Result<(), OpenError> {
        let index = handle
            .read_index()?
            .filter(|(trailer, _)| trailer.last_write == end_write.previous());
        let (frames, used_bytes) = match index {
            Some((trailer, frames)) => (frames, trailer.index_position),
            None => {
                tracing::warn!(file = %handle.path.display(), "a journal file has no index; reading the whole file");
                let scan = scan(&handle, first_write)?;
                if scan.next_write != end_write {
                    return Err(damaged(&handle, &scan));
                }
                (scan.frames, scan.position)
            }
        };
        self.replay.apply(&handle, &frames);
        let sequence = handle.sequence;
        self.files.insert(Arc::new(handle), used_bytes);
        self.files.record(sequence, used_bytes, &frames);
        self.files.set_full(sequence);
        self.end.next_write = end_write;
        Ok(())
    }

    fn add_last(
        &mut self,
        handle: JournalFileHandle,
        header: &FileHeader,
    ) -> Result<(), OpenError> {
        // No other field shows whether there were writes after the end of the file.
        if handle.bytes < u64::from(header.pages) * PAGE_BYTES {
            return Err(cut_short(&handle));
        }
        let scan = scan(&handle, header.first_write)?;
        let is_later = has_later_write(&handle, scan.position, |header| {
            header.generation == handle.generation && header.write > scan.next_write
        });
        if is_later? {
            return Err(damaged(&handle, &scan));
        }
        // If the file has no write yet, its header page is used instead.
        let (start, end) = scan.last_block.unwrap_or((0, PAGE_BYTES));
        write_again(&handle, start, end)?;
        tracing::info!(
            file = %handle.path.display(),
            position = scan.position,
            end = scan.end,
            "recovered the journal"
        );
        self.replay.apply(&handle, &scan.frames);
        let handle = Arc::new(handle);
        self.files.insert(Arc::clone(&handle), scan.position);
        self.files
            .record(handle.sequence, scan.position, &scan.frames);
        self.end = ChainEnd {
            current: Some(CurrentFile {
                handle,
                position: scan.position,
                touched: scan.position,
                frames: scan.frames,
            }),
            next_write: scan.next_write,
        };
        Ok(())
    }

    /// Converts the last file into a spare file if its header was never written. The header is synced before the
    /// first write. So if a file without a header contains a write, it was damaged.
    fn discard_headerless(
        &self,
        handle: &JournalFileHandle,
        defect: Defect,
        spares: &Spares,
    ) -> Result<(), OpenError> {
        let is_first = self.files.oldest().is_none();
        let next_write = self.end.next_write;
        let was_written = has_later_write(handle, 0, |header| header.write >= next_write)?;
        if was_written || (is_first && handle.sequence != FileSequence::FIRST) {
            return Err(handle.corruption(0, defect).into());
        }
        spares.recycle(&handle.path, handle.bytes, 0)?;
        Ok(())
    }
}

/// Opens the journal files of a directory in order and reads their headers. Only the last file may have no header.
fn find_files(
    config: &JournalConfig,
    disk: &dyn Disk,
    names: &[String],
) -> Result<Vec<Found>, OpenError> {
    let mut sequences: Vec<FileSequence> = names
        .iter()
        .filter_map(|name| parse_file_name(name))
        .collect();
    sequences.sort_unstable();
    for pair in sequences.windows(2) {
        if pair[0].next() != pair[1] {
            return Err(OpenError::Corrupt(Corruption {
                file: config.directory.join(file_name(pair[0].next())),
                position: 0,
                reason: "the file is missing",
            }));
        }
    }
    let found = sequences.into_iter().map(|sequence| {
        let path = config.directory.join(file_name(sequence));
        open_file(disk, &path, sequence, config.salt)
    });
    found.collect()
}

fn open_file(
    disk: &dyn Disk,
    path: &Path,
    sequence: FileSequence,
    salt: u64,
) -> Result<Found, OpenError> {
    let opened = disk.open(path).and_then(|file| {
        let bytes = file.bytes()?;
        Ok((file, bytes))
    });
    let (file, bytes) = opened.map_err(|error| FileError::new("open", path, error))?;
    let mut handle = JournalFileHandle {
        sequence,
        generation: Generation::of(salt, sequence),
        bytes,
        path: path.to_path_buf(),
        // A client on this machine can still be reading a response of the previous process.
        forbids_reuse: AtomicBool::new(file.share().is_some()),
        file,
    };
    let header = read_header(&handle)?;
    if let Ok(header) = &header {
        handle.generation = header.generation;
    }
    Ok((handle, header))
}

fn read_header(handle: &JournalFileHandle) -> Result<Result<FileHeader, Defect>, OpenError> {
    // Every file has its full size, in whole pages, before it gets its name.
    if handle.bytes < super::chain::FILE_BYTES_MIN || !handle.bytes.is_multiple_of(PAGE_BYTES) {
        return Err(cut_short(handle));
    }
    let mut page = vec![0; PAGE_BYTES as usize];
    handle.read(0, &mut page)?;
    match FileHeader::decode(&page) {
        Err(defect) => Ok(Err(defect)),
        Ok(Err(found)) => Err(OpenError::Format {
            file: handle.path.clone(),
            found,
            supported: FORMAT_VERSION,
        }),
        Ok(Ok(header)) if header.sequence != handle.sequence => {
            Ok(Err("the file header belongs to an earlier use of the file"))
        }
        Ok(Ok(header)) => Ok(Ok(header)),
    }
}

/// A crash never changes the size of a file.
fn cut_short(handle: &JournalFileHandle) -> OpenError {
    handle
        .corruption(handle.bytes, "the end of the file is missing")
        .into()
}

/// Writes a range of a file again with the same contents, and syncs it.
fn write_again(handle: &JournalFileHandle, start: u64, end: u64) -> Result<(), FileError> {
    let mut bytes = vec![0; (end - start) as usize];
    handle.read(start, &mut bytes)?;
    handle.write_page(start, &bytes)?;
    handle.sync()
}
