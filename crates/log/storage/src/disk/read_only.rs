//! A view of the file system that discards all changes.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::{Disk, DiskFile, RealDisk};

/// Reads the files of the machine. Changes succeed and are discarded, so that the journal can be opened as usual.
#[derive(Debug, Default)]
pub(crate) struct ReadOnlyDisk {
    /// The files that were created or renamed, under their new names.
    named: Mutex<HashMap<PathBuf, Arc<dyn DiskFile>>>,
}

#[derive(Debug)]
enum ReadOnlyFile {
    Stored(File),
    /// A file of this many zeros.
    Created(AtomicU64),
}

impl Disk for ReadOnlyDisk {
    fn create_dir_all(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let file: Arc<dyn DiskFile> = Arc::new(ReadOnlyFile::Created(AtomicU64::new(0)));
        self.named.lock().insert(path.to_owned(), Arc::clone(&file));
        Ok(file)
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        if let Some(file) = self.named.lock().get(path) {
            return Ok(Arc::clone(file));
        }
        Ok(Arc::new(ReadOnlyFile::Stored(File::open(path)?)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let file = self.open(from)?;
        self.named.lock().insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        RealDisk.list(directory)
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn free_bytes(&self, directory: &Path) -> io::Result<u64> {
        RealDisk.free_bytes(directory)
    }

    fn is_read_only(&self) -> bool {
        true
    }
}

impl DiskFile for ReadOnlyFile {
    fn write_all_at(&self, _: u64, _: &mut [IoSlice<'_>]) -> io::Result<()> {
        Ok(())
    }

    fn read_exact_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<()> {
        match self {
            Self::Stored(file) => return file.read_exact_at(buffer, position),
            Self::Created(_) => buffer.fill(0),
        }
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn allocate(&self, bytes: u64) -> io::Result<()> {
        if let Self::Created(size) = self {
            size.fetch_max(bytes, Ordering::Relaxed);
        }
        Ok(())
    }

    fn bytes(&self) -> io::Result<u64> {
        match self {
            Self::Stored(file) => Ok(file.metadata()?.len()),
            Self::Created(size) => Ok(size.load(Ordering::Relaxed)),
        }
    }
}
