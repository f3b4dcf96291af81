//! Allocated empty files: released files, and one that is created in advance.
//!
//! Writing to a fully allocated file cannot fail because of a full disk. As long as there is a spare file, votes
//! and small writes continue while the disk is full.
//!
//! Released files are kept. In a file that was written before, a sync changes no metadata and costs half as much.
//! The journal thus grows once to the size that it needs. Files that were not needed for a while are deleted. If
//! the disk is almost full, all but one are deleted.
//!
//! A new file is not filled with zeros, because then each byte would be written twice. Instead, zeros are written a
//! little ahead of small blocks.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use super::JournalConfig;
use super::dwindling::DwindlingFiles;
use crate::disk::Disk;
use crate::error::FileError;

const SPARE_PREFIX: &str = "spare-";
const UNFINISHED_PREFIX: &str = "new-";
/// If the disk has no space for a whole file, a file of this size is created for the data that must be written.
const SHORT_FILE_BYTES: u64 = 1 << 20;

#[derive(Debug)]
pub(crate) struct Spares {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    file_bytes: u64,
    kept_max: usize,
    state: Mutex<State>,
    dwindling: Mutex<DwindlingFiles>,
}

#[derive(Debug, Default)]
struct State {
    ready: Vec<Spare>,
    /// Minimum number of available files since the last call of [`Spares::take_unneeded_count`].
    fewest_ready: usize,
    next_number: u64,
}

#[derive(Debug)]
pub(crate) struct Spare {
    pub(crate) path: PathBuf,
    /// The file may have been written before up to this position.
    pub(crate) touched: u64,
}

pub(super) fn is_spare(name: &str) -> bool {
    name.starts_with(SPARE_PREFIX) || name.starts_with(UNFINISHED_PREFIX)
}

impl Spares {
    /// Uses the spare files in the directory. Deletes incomplete ones and those with a wrong size.
    pub(crate) fn open(
        config: &JournalConfig,
        disk: Arc<dyn Disk>,
        names: &[String],
    ) -> Result<Self, FileError> {
        let spares = Self {
            disk,
            directory: config.directory.clone(),
            file_bytes: config.file_bytes,
            kept_max: config.spare_files_max,
            state: Mutex::default(),
            dwindling: Mutex::default(),
        };
        for name in names {
            let path = spares.directory.join(name);
            if name.starts_with(UNFINISHED_PREFIX) {
                spares.remove(&path)?;
            } else if let Some(number) = name.strip_prefix(SPARE_PREFIX) {
                let mut state = spares.state.lock();
                let number = number.parse::<u64>().unwrap_or(0);
                state.next_number = state.next_number.max(number + 1);
                drop(state);
                spares.adopt(path)?;
            }
        }
        Ok(spares)
    }

    pub(crate) fn count(&self) -> usize {
        self.state.lock().ready.len()
    }

    /// Returns a file for at least `needed` bytes, which must not exceed the usual size: an available one if
    /// possible, otherwise a new one.
    pub(crate) fn take(&self, needed: u64) -> Result<Spare, FileError> {
        let mut state = self.state.lock();
        let ready = state.ready.pop();
        state.fewest_ready = state.fewest_ready.min(state.ready.len());
        drop(state);
        if let Some(ready) = ready {
            return Ok(ready);
        }
        let short = SHORT_FILE_BYTES.max(needed);
        match self.allocate(self.file_bytes) {
            Err(failure) if failure.is_for_space() && short < self.file_bytes => {
                self.allocate(short)
            }
            allocated => allocated,
        }
    }

    /// The number of files that were available during the whole time since the last call.
    pub(crate) fn take_unneeded_count(&self) -> usize {
        let mut state = self.state.lock();
        let ready = state.ready.len();
        std::mem::replace(&mut state.fewest_ready, ready).min(ready)
    }

    /// Deletes up to `count` files, but keeps at least `kept`. Returns the number of deleted files. Their space returns with
    /// [`Self::free_gradually`] or [`Self::free_now`].
    pub(crate) fn give_back(&self, count: usize, kept: usize) -> Result<usize, FileError> {
        let mut state = self.state.lock();
        let count = count.min(state.ready.len().saturating_sub(kept));
        let given: Vec<_> = state.ready.drain(..count).collect();
        state.fewest_ready = state.fewest_ready.min(state.ready.len());
        drop(state);
        // This needs no sync: if a crash restores the files, the next start uses them.
        for spare in &given {
            // A file that cannot be kept open frees its space at once.
            let opened = self.disk.open(&spare.path);
            self.remove(&spare.path)?;
            if let Some(file) = opened.ok().and_then(|file| file.share()) {
                self.dwindling.lock().add(file);
            }
        }
        Ok(count)
    }

    /// Frees this much of the files that were given back.
    pub(crate) fn free_gradually(&self, bytes: u64) -> Result<(), FileError> {
        let freed = self.dwindling.lock().free(bytes);
        freed.map_err(|error| FileError::new("shorten a deleted file of", &self.directory, error))
    }

    /// Frees all files that were given back, and returns their number.
    pub(crate) fn free_now(&self) -> usize {
        self.dwindling.lock().free_all()
    }

    /// Creates a spare file if there is none.
    pub(crate) fn prepare(&self) -> Result<(), FileError> {
        if self.count() == 0 {
            let spare = self.allocate(self.file_bytes)?;
            self.state.lock().ready.push(spare);
        }
        Ok(())
    }

    /// Replaces the spare files, which may still contain entries, by a new one.
    pub(crate) fn renew(&self) -> Result<(), FileError> {
        let new = self.allocate(self.file_bytes)?;
        let used = std::mem::replace(&mut self.state.lock().ready, vec![new]);
        for spare in used {
            self.remove(&spare.path)?;
        }
        self.free_now();
        self.sync()
    }

    /// Creates a file of any size.
    pub(crate) fn allocate(&self, bytes: u64) -> Result<Spare, FileError> {
        let (unfinished, path) = self.next_names();
        let allocated = self
            .disk
            .create(&unfinished)
            .and_then(|file| file.allocate(bytes));
        let named = allocated.and_then(|()| self.disk.rename(&unfinished, &path));
        named.map_err(|error| {
            // If the incomplete file cannot be deleted now, the next start deletes it.
            let _ = self.disk.remove(&unfinished);
            FileError::new("allocate", &path, error)
        })?;
        Ok(Spare { path, touched: 0 })
    }

    /// Durably ends the use of a file. It becomes a spare file that was written up to `touched`, or is deleted if
    /// there are enough.
    pub(crate) fn recycle(&self, path: &Path, bytes: u64, touched: u64) -> Result<(), FileError> {
        if bytes != self.file_bytes || self.count() >= self.kept_max {
            return self.discard(path);
        }
        let (_, name) = self.next_names();
        let renamed = self.disk.rename(path, &name);
        renamed.map_err(|error| FileError::new("rename", path, error))?;
        self.sync()?;
        let mut state = self.state.lock();
        state.ready.push(Spare {
            path: name,
            touched,
        });
        Ok(())
    }

    /// Durably deletes a file.
    pub(crate) fn discard(&self, path: &Path) -> Result<(), FileError> {
        self.remove(path)?;
        self.sync()
    }

    fn adopt(&self, path: PathBuf) -> Result<(), FileError> {
        let bytes = self
            .disk
            .open(&path)
            .and_then(|file| file.bytes())
            .map_err(|error| FileError::new("open", &path, error))?;
        if bytes == self.file_bytes && self.count() < self.kept_max.max(1) {
            self.state.lock().ready.push(Spare { path, touched: 0 });
            return Ok(());
        }
        self.remove(&path)
    }

    fn remove(&self, path: &Path) -> Result<(), FileError> {
        match self.disk.remove(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(FileError::new("remove", path, error))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn sync(&self) -> Result<(), FileError> {
        let synced = self.disk.sync_dir(&self.directory);
        synced.map_err(|error| FileError::new("sync", &self.directory, error))
    }

    fn next_names(&self) -> (PathBuf, PathBuf) {
        let mut state = self.state.lock();
        let number = state.next_number;
        state.next_number += 1;
        (
            self.directory.join(format!("{UNFINISHED_PREFIX}{number}")),
            self.directory.join(format!("{SPARE_PREFIX}{number}")),
        )
    }
}
