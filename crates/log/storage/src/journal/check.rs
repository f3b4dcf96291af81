//! Reads full journal files again, to find damage while other replicas can still repair it.
//!
//! A file is read write by write. If a write is invalid, the entries and votes in the file that are still needed
//! are checked individually. Damage to them is damage to acknowledged data. Other damage has no effect: at startup
//! the index of the file is used instead, and the damage disappears with the file.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use flotilla_types::RaftGroupId;

use super::file::{ExpectedFrame, JournalFileHandle};
use super::format::{
    Defect, FileHeader, FileSequence, FrameKind, FrameRecord, PAGE_BYTES, WriteNumber,
};
use super::group::Place;
use super::handle::Journal;
use super::scan::Scan;
use super::table::FileState;
use crate::error::{FileError, StorageError};

/// Progress of the check of the files that were full when it began.
#[derive(Debug)]
pub(crate) struct FileCheck {
    /// The current file.
    open: Option<OpenCheck>,
    /// The sequence numbers of the files that are not checked completely.
    unchecked: Range<u32>,
    buffer: Vec<u8>,
}

#[derive(Debug)]
struct OpenCheck {
    file: FileState,
    scan: Scan,
}

/// Why the next write of a file is invalid.
enum InvalidWrite {
    Defect(Defect),
    Io(FileError),
}

impl FileCheck {
    pub(crate) const fn next_file(&self) -> u32 {
        self.unchecked.start
    }

    fn finish(&mut self, file: FileSequence) {
        self.unchecked.start = file.get() + 1;
    }
}

impl Journal {
    /// Begins to check the files that are full now, from the sequence number `first_file` on.
    pub(crate) fn begin_check(&self, first_file: u32) -> FileCheck {
        let files = self.shared.files.lock();
        let full = files.iter().filter(|file| file.is_full);
        let end = full.map(|file| file.handle.sequence.get() + 1).max();
        FileCheck {
            open: None,
            unchecked: first_file..end.unwrap_or(first_file),
            buffer: Vec::new(),
        }
    }

    /// Checks the next write of the full files, oldest first. Returns its bytes, or `None` when all files are
    /// checked. Damage is reported as a failure. Waits for the disk.
    pub(crate) fn check_next(&self, check: &mut FileCheck) -> Result<Option<u64>, StorageError> {
        if let Some(error) = self.shared.failure.error() {
            return Err(error);
        }
        if check.open.is_none() {
            let Some(file) = self.next_full(&check.unchecked) else {
                return Ok(None);
            };
            match read_first_write(&file.handle) {
                Ok(first_write) => {
                    let scan = Scan::new(first_write);
                    check.open = Some(OpenCheck { file, scan });
                    return Ok(Some(PAGE_BYTES));
                }
                Err(suspicion) => return self.inspect(check, &file, 0, suspicion).map(Some),
            }
        }
        let Some(mut open) = check.open.take() else {
            return Ok(None);
        };
        let handle = Arc::clone(&open.file.handle);
        let position = open.scan.position;
        let suspicion = match open.scan.advance(&handle, &mut check.buffer) {
            Ok(true) => {
                open.scan.frames.clear();
                let bytes = open.scan.position - position;
                if open.scan.position >= open.file.used_bytes {
                    check.finish(handle.sequence);
                } else {
                    check.open = Some(open);
                }
                return Ok(Some(bytes));
            }
            Ok(false) if position >= open.file.used_bytes => {
                check.finish(handle.sequence);
                return Ok(Some(0));
            }
            Ok(false) => InvalidWrite::Defect(open.scan.end),
            Err(failure) => InvalidWrite::Io(failure),
        };
        self.inspect(check, &open.file, position, suspicion)
            .map(Some)
    }

    fn next_full(&self, sequences: &Range<u32>) -> Option<FileState> {
        let files = self.shared.files.lock();
        let mut full = files.iter().filter(|file| file.is_full);
        full.find(|file| sequences.contains(&file.handle.sequence.get()))
            .cloned()
    }

    /// Called if a write is invalid. Checks whether the damage affects needed data, and completes the file. Returns
    /// the number of bytes that were read.
    fn inspect(
        &self,
        check: &mut FileCheck,
        file: &FileState,
        position: u64,
        suspicion: InvalidWrite,
    ) -> Result<u64, StorageError> {
        let handle = &file.handle;
        check.finish(handle.sequence);
        let outcome = self.check_live_frames(handle, position, &suspicion);
        // The file may have been released and reused in the meantime.
        if !self.has(handle) {
            return Ok(0);
        }
        match outcome {
            Ok(()) => {
                let reason: &dyn std::fmt::Display = match &suspicion {
                    InvalidWrite::Defect(defect) => defect,
                    InvalidWrite::Io(failure) => failure,
                };
                tracing::warn!(file = %handle.path.display(), position, %reason, "damage in data of the journal that is no longer needed");
                Ok(file.used_bytes)
            }
            Err(error) => {
                self.shared.failure.report(&error);
                Err(error)
            }
        }
    }

    fn has(&self, handle: &Arc<JournalFileHandle>) -> bool {
        let files = self.shared.files.lock();
        let present = files.handle(handle.sequence);
        present.is_some_and(|present| Arc::ptr_eq(present, handle))
    }

    fn check_live_frames(
        &self,
        handle: &JournalFileHandle,
        position: u64,
        suspicion: &InvalidWrite,
    ) -> Result<(), StorageError> {
        // Without the index, a start would read the whole file and find the damage.
        let Some((_, frames)) = handle.read_index()? else {
            return Err(match suspicion {
                InvalidWrite::Defect(defect) => handle.corruption(position, defect).into(),
                InvalidWrite::Io(failure) => failure.clone().into(),
            });
        };
        let mut last_votes: HashMap<RaftGroupId, &FrameRecord> = HashMap::new();
        for frame in &frames {
            match frame.header.kind {
                FrameKind::Vote => {
                    last_votes.insert(frame.header.group, frame);
                }
                FrameKind::Append | FrameKind::Moved => self.check_frame(handle, frame)?,
                _ => {}
            }
        }
        for frame in last_votes.into_values() {
            self.check_frame(handle, frame)?;
        }
        Ok(())
    }

    /// Checks one frame if it is needed. If it is damaged, checks again that it is still needed.
    fn check_frame(
        &self,
        handle: &JournalFileHandle,
        frame: &FrameRecord,
    ) -> Result<(), StorageError> {
        if !self.counts(handle, frame) {
            return Ok(());
        }
        let header = &frame.header;
        let (group, payload_bytes) = (header.group, header.payload_bytes);
        let expected = match header.kind {
            FrameKind::Vote => ExpectedFrame::Vote {
                group,
                payload_bytes,
            },
            _ => ExpectedFrame::Entry {
                group,
                id: header.id,
                kind: header.entry_kind,
                payload_bytes,
            },
        };
        let read = handle.read_frames(frame.position, expected.frame_bytes());
        let checked = read.map_err(StorageError::from).and_then(|bytes| {
            let payload = handle.check_frame(&bytes, &expected);
            payload.map_err(|defect| {
                let position = u64::from(frame.position);
                handle.corruption(position, defect).into()
            })
        });
        match checked {
            Err(error) if self.counts(handle, frame) => Err(error),
            _ => Ok(()),
        }
    }

    /// Whether the frame contains an entry or a vote that may still be read.
    fn counts(&self, handle: &JournalFileHandle, frame: &FrameRecord) -> bool {
        let Some(group) = self.shared.group(frame.header.group) else {
            return false;
        };
        let index = group.index.lock();
        if frame.header.kind == FrameKind::Vote {
            let vote = index.vote.as_ref();
            return vote.is_some_and(|vote| vote.file == Some(handle.sequence));
        }
        let place = Place {
            file: handle.sequence,
            position: frame.position,
        };
        let slot = index.slot(frame.header.id.index);
        slot.is_some_and(|slot| slot.place == Some(place))
    }
}

/// Reads the number of the first write from the first page of the file.
fn read_first_write(handle: &JournalFileHandle) -> Result<WriteNumber, InvalidWrite> {
    let mut page = vec![0; PAGE_BYTES as usize];
    handle.read(0, &mut page).map_err(InvalidWrite::Io)?;
    match FileHeader::decode(&page) {
        Ok(Ok(header))
            if (header.sequence, header.generation) == (handle.sequence, handle.generation) =>
        {
            Ok(header.first_write)
        }
        Ok(_) => Err(InvalidWrite::Defect(
            "the file header belongs to another file",
        )),
        Err(defect) => Err(InvalidWrite::Defect(defect)),
    }
}
