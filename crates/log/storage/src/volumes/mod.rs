//! A journal on a volume of its own.
//!
//! Either volume can be swapped, emptied or restored without the other. With an older journal, a node would forget votes and
//! acknowledged entries. So both directories have a [`Stamp`], which is renewed at each start and stop, and regularly in between.
//! That of the journal is written first, so it is equal to the other one, or one ahead.

mod relocation;
mod stamp;

use std::fs::{File, TryLockError};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

pub(crate) use self::relocation::journal_files;
use self::relocation::{copy_journal, remove_journal};
use self::stamp::Stamp;
use crate::config::StorageConfig;
use crate::disk::Disk;
use crate::error::{FileError, Mismatch, OpenError};
use crate::seams::Seams;

/// The directories of a store.
pub(crate) struct Volumes {
    disk: Arc<dyn Disk>,
    data: PathBuf,
    journal: PathBuf,
    /// As it is in both directories. `None` if the journal has always been in the data directory.
    stamp: Mutex<Option<Stamp>>,
}

impl Volumes {
    /// Checks that the directories belong together, and moves the journal if it has just got its own. The caller has locked
    /// the data directory.
    pub(crate) fn open(
        config: &StorageConfig,
        seams: &Seams,
        is_fresh: bool,
    ) -> Result<Self, OpenError> {
        let disk = seams.disk.as_ref();
        let inner = config.inner_journal_directory();
        let mut volumes = Self {
            disk: Arc::clone(&seams.disk),
            data: config.data_dir.clone(),
            journal: config.journal_directory(),
            stamp: Mutex::new(None),
        };
        let of_data = Stamp::read(disk, &volumes.data)?;
        let of_journal = Stamp::read(disk, &volumes.journal)?;
        match (of_data, of_journal) {
            (Some(data), None) if data.count > 0 && volumes.was_moved_back(&inner, data)? => {
                if disk.is_read_only() {
                    volumes.journal = inner;
                    return Ok(volumes);
                }
                volumes.move_journal(&inner, seams.journal_salt)?;
            }
            (Some(data), journal) if data.count > 0 => {
                compare(data, journal).map_err(|mismatch| volumes.refusal(mismatch))?;
                // Only the start that has moved the journal can have left files behind.
                if data.count > 1 && volumes.has_second_journal(&inner)? {
                    return Err(volumes.refusal(Mismatch::SecondJournal));
                }
                *volumes.stamp.get_mut() = Some(data);
            }
            (data, Some(journal)) if data.is_none_or(|data| data.pair != journal.pair) => {
                return Err(volumes.refusal(Mismatch::Foreign));
            }
            (_, Some(journal)) if journal.count > 1 => {
                return Err(volumes.refusal(Mismatch::OlderData));
            }
            _ if volumes.journal == inner || disk.is_read_only() => {
                volumes.journal = inner;
                return Ok(volumes);
            }
            (_, None) if !journal_files(disk, &volumes.journal)?.is_empty() => {
                return Err(volumes.refusal(Mismatch::Foreign));
            }
            _ if !is_fresh && journal_files(disk, &inner)?.is_empty() => {
                return Err(OpenError::Incomplete { missing: inner });
            }
            (data, _) => {
                let pair = data.map_or(seams.journal_salt, |data| data.pair);
                volumes.move_journal(&inner, pair)?;
            }
        }
        if volumes.has_second_journal(&inner)? && !journal_files(disk, &volumes.journal)?.is_empty()
        {
            remove_journal(disk, &inner)?;
        }
        if let Err(error) = volumes.renew() {
            tracing::warn!(%error, "cannot mark the journal as belonging to this start; trying again later");
        }
        Ok(volumes)
    }

    pub(crate) fn journal(&self) -> &Path {
        &self.journal
    }

    /// From now on, an earlier copy of the journal no longer fits the data directory.
    pub(crate) fn renew(&self) -> Result<(), FileError> {
        let mut stamp = self.stamp.lock();
        let Some(Stamp { pair, count }) = *stamp else {
            return Ok(());
        };
        let renewed = Stamp {
            pair,
            count: count + 1,
        };
        renewed.write(self.disk.as_ref(), &self.journal)?;
        renewed.write(self.disk.as_ref(), &self.data)?;
        *stamp = Some(renewed);
        Ok(())
    }

    /// Whether the current journal is in the data directory again, and its own directory has none.
    fn was_moved_back(&self, inner: &Path, data: Stamp) -> Result<bool, FileError> {
        let disk = self.disk.as_ref();
        let fits = compare(data, Stamp::read(disk, inner)?).is_ok();
        Ok(fits && journal_files(disk, &self.journal)?.is_empty())
    }

    fn has_second_journal(&self, inner: &Path) -> Result<bool, FileError> {
        let has_files = !journal_files(self.disk.as_ref(), inner)?.is_empty();
        Ok(has_files && !is_same_directory(inner, &self.journal))
    }

    fn move_journal(&self, from: &Path, pair: u64) -> Result<(), OpenError> {
        let disk = self.disk.as_ref();
        let created = disk.create_dir_all(&self.journal);
        created.map_err(|error| FileError::new("create", &self.journal, error))?;
        if let Some(parent) = self.journal.parent().filter(|parent| parent.is_absolute()) {
            disk.sync_dir(parent)
                .map_err(|error| FileError::new("sync", parent, error))?;
        }
        // Nodes that start together may have been given the same directory.
        let _lock = self.lock_journal()?;
        if Stamp::read(disk, &self.journal)?.is_some_and(|stamp| stamp.pair != pair) {
            return Err(self.refusal(Mismatch::Foreign));
        }
        let begun = Stamp { pair, count: 0 };
        begun.write(disk, &self.data)?;
        Stamp::remove(disk, from)?;
        begun.write(disk, &self.journal)?;
        copy_journal(disk, from, &self.journal)?;
        *self.stamp.lock() = Some(begun);
        Ok(self.renew()?)
    }

    /// `None` for a simulated disk.
    fn lock_journal(&self) -> Result<Option<File>, OpenError> {
        let Ok(directory) = File::open(&self.journal) else {
            return Ok(None);
        };
        match directory.try_lock() {
            Ok(()) => Ok(Some(directory)),
            Err(TryLockError::WouldBlock) => Err(self.refusal(Mismatch::Foreign)),
            Err(TryLockError::Error(error)) => {
                Err(FileError::new("lock", &self.journal, error).into())
            }
        }
    }

    fn refusal(&self, mismatch: Mismatch) -> OpenError {
        OpenError::Unpaired {
            data: self.data.clone(),
            journal: self.journal.clone(),
            mismatch,
        }
    }
}

/// A link or a mount can give one directory two paths.
fn is_same_directory(first: &Path, second: &Path) -> bool {
    match (first.metadata(), second.metadata()) {
        (Ok(first), Ok(second)) => first.dev() == second.dev() && first.ino() == second.ino(),
        _ => first == second,
    }
}

fn compare(data: Stamp, journal: Option<Stamp>) -> Result<(), Mismatch> {
    match journal {
        None => Err(Mismatch::NoJournal),
        Some(journal) if journal.pair != data.pair => Err(Mismatch::Foreign),
        Some(journal) if journal.count < data.count => Err(Mismatch::OlderJournal),
        Some(journal) if journal.count > data.count + 1 => Err(Mismatch::OlderData),
        Some(_) => Ok(()),
    }
}
