//! The functions of the journal for the sealer: the contents of each file, and the release of files.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::JournalFile;
use super::handle::Journal;
use super::mutation::{Change, Released};
use super::release::entries_in;
use super::shared::{CompletedCallback, FullCallback, GrowthCallback};
use super::table::FileState;
use crate::entry::Completion;
use crate::error::StorageError;

/// Number of spare files that are kept while the journal is idle.
const SPARES_KEPT: usize = 2;
/// How much space of unneeded files is freed at a time, unless the disk is short of it.
const FREED_BYTES_PER_CALL: u64 = 8 << 20;

impl Journal {
    /// The journal files, oldest first.
    pub(crate) fn files(&self) -> Vec<JournalFile> {
        let files: Vec<FileState> = self.shared.files.lock().iter().cloned().collect();
        files
            .into_iter()
            .map(|file| self.describe_file(&file))
            .collect()
    }

    /// Whether there is a file that is complete, so that nothing more is written to it.
    pub(crate) fn has_full_file(&self) -> bool {
        self.shared
            .files
            .lock()
            .oldest()
            .is_some_and(|oldest| oldest.is_full)
    }

    /// Releases full files, oldest first, if the entries that are still needed in a file have at most
    /// `copy_bytes_max` bytes. The writer copies these entries, and votes and purge points, to the end of the
    /// journal and syncs them. A file is added to the result when nothing in it is needed. `done` runs when the
    /// request is complete, which may take until changes in flight are durable. Then [`Journal::recycle`] recycles
    /// the files.
    pub(crate) fn copy_forward(&self, copy_bytes_max: u64, done: Completion) -> Released {
        let released = Released::default();
        let change = Change::CopyForward {
            copy_bytes_max,
            released: Arc::clone(&released),
        };
        self.submit(change, done);
        released
    }

    /// Recycles released files, oldest first, and returns their number. Waits for the disk.
    pub(crate) fn recycle(&self, released: &Released) -> Result<usize, StorageError> {
        if let Some(error) = self.shared.failure.error() {
            return Err(error);
        }
        let files = std::mem::take(&mut *released.lock());
        for file in &files {
            let spares = &self.shared.spares;
            let recycled = if file.forbids_reuse.load(Ordering::Relaxed) {
                spares.discard(&file.path)
            } else {
                // The file is full, except for a rest into which no block fitted.
                spares.recycle(&file.path, file.bytes, file.bytes)
            };
            recycled.map_err(|failure| {
                // A later file must not be removed before this one: a gap in the sequence means damage.
                let error = StorageError::from(failure);
                self.shared.failure.report(&error);
                error
            })?;
        }
        Ok(files.len())
    }

    /// Continues in a file that was never used. All earlier files are deleted when they are released, so nothing remains of their
    /// entries. No released file may be waiting to be recycled. Waits for the disk.
    pub(crate) fn rotate(&self, done: Completion) {
        match self.shared.spares.renew() {
            Ok(()) => self.submit(Change::Rotate, done),
            Err(error) => done(Err(error.into())),
        }
    }

    /// The sequence numbers of the oldest and of the current file.
    pub(crate) fn sequences(&self) -> Option<(u32, u32)> {
        let files = self.shared.files.lock();
        Some((files.oldest()?.handle.sequence.get(), files.newest()?.get()))
    }

    /// Allocates a spare file if there is none. Waits for the disk.
    pub(crate) fn prepare_spare(&self) -> Result<(), StorageError> {
        Ok(self.shared.spares.prepare()?)
    }

    /// Deletes spare files that were not used since the last call, except for a few.
    pub(crate) fn shrink_spares(&self) -> Result<usize, StorageError> {
        let spares = &self.shared.spares;
        let unneeded = spares.take_unneeded_count();
        Ok(spares.give_back(unneeded, SPARES_KEPT)?)
    }

    /// Frees a part of the space of the files that [`Self::shrink_spares`] has deleted.
    pub(crate) fn free_deleted_spares(&self) -> Result<(), StorageError> {
        Ok(self.shared.spares.free_gradually(FREED_BYTES_PER_CALL)?)
    }

    /// Deletes as many spare files as necessary to free this many bytes, except the last one, which votes may need.
    pub(crate) fn free_spares(&self, bytes: u64) -> Result<usize, StorageError> {
        let count = bytes.div_ceil(self.shared.config.file_bytes);
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        if count == 0 {
            return Ok(0);
        }
        let deleted = self.shared.spares.give_back(count, 1)?;
        Ok(deleted.max(self.shared.spares.free_now()))
    }

    pub(crate) fn spare_files(&self) -> usize {
        self.shared.spares.count()
    }

    /// Size of the spare files on disk.
    pub(crate) fn spare_bytes(&self) -> u64 {
        self.spare_files() as u64 * self.shared.config.file_bytes
    }

    /// Size of the journal files on disk, without spare files.
    pub(crate) fn bytes(&self) -> u64 {
        self.shared.files.lock().bytes()
    }

    /// Whether less than half of the files is needed.
    pub(crate) fn is_mostly_dead(&self) -> bool {
        self.entry_bytes() < self.bytes() / 2
    }

    /// Bytes of the entries that are not in a segment.
    pub(crate) fn entry_bytes(&self) -> u64 {
        let groups = self.shared.groups.read();
        let bytes = groups
            .values()
            .map(|group| group.index.lock().payload_bytes());
        bytes.sum()
    }

    /// Sets the callback that receives the size of the journal whenever a new file is started. It runs on the
    /// thread of the writer and must not block. It can be set once.
    pub(crate) fn on_growth(&self, callback: Box<dyn Fn(u64) + Send + Sync>) {
        // A second call would be a bug. It has no effect.
        let _ = self.shared.on_growth.set(GrowthCallback(callback));
    }

    /// Sets the callback for a full disk. It runs on the thread of the writer and returns whether it has freed
    /// space. It can be set once.
    pub(crate) fn on_full(&self, callback: Box<dyn Fn() -> bool + Send + Sync>) {
        let _ = self.shared.on_full.set(FullCallback(callback));
    }

    /// Sets or replaces the callback that runs after the completions of each write, on the thread of the writer.
    pub(crate) fn on_completed(&self, callback: Box<dyn Fn() + Send>) {
        *self.shared.on_completed.lock() = Some(CompletedCallback(callback));
    }

    /// Bytes written since the start.
    pub(crate) fn bytes_written(&self) -> u64 {
        self.shared.bytes_written.load(Ordering::Relaxed)
    }

    fn describe_file(&self, file: &FileState) -> JournalFile {
        let spans = file.groups.iter().filter_map(|(id, span)| {
            let group = self.shared.group(*id)?;
            let index = group.index.lock();
            let (first, last) = (*span)?;
            let mut entries = entries_in(&index, file.handle.sequence, first, last);
            let (first, ..) = entries.next()?;
            let last = entries.next_back().map_or(first, |(last, ..)| last);
            Some((*id, first.index, last.index))
        });
        JournalFile {
            sequence: file.handle.sequence.get(),
            bytes: file.used_bytes,
            full: file.is_full,
            groups: spans.collect(),
        }
    }
}
