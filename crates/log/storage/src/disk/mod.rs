//! The file operations that the journal needs. Tests and simulations replace them.
//!
//! [`RealDisk`] uses the file system of the machine. [`SimDisk`] is a file system in memory that crashes and fails
//! on demand. Callers may rely only on these guarantees: data is durable after [`DiskFile::sync_data`], and file
//! names are durable after [`Disk::sync_dir`].

mod read_only;
mod real;
mod sim;

use std::fmt::Debug;
use std::fs::File;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

pub(crate) use read_only::ReadOnlyDisk;
pub use real::RealDisk;
pub(crate) use real::prefetch;
pub use sim::{CrashStyle, Fault, SimDisk};

/// A file system.
pub trait Disk: Debug + Send + Sync {
    fn create_dir_all(&self, directory: &Path) -> io::Result<()>;
    /// Creates an empty file for reading and writing. Fails if the file exists.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens a file for reading and writing.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;
    /// Renames a file within its directory. Open handles remain valid.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// The names of the files in a directory, in no particular order.
    fn list(&self, directory: &Path) -> io::Result<Vec<String>>;
    /// Makes every creation, renaming and removal in the directory durable.
    fn sync_dir(&self, directory: &Path) -> io::Result<()>;
    /// Bytes that can still be allocated on the file system of the directory.
    fn free_bytes(&self, directory: &Path) -> io::Result<u64>;
    /// Whether changes are discarded.
    fn is_read_only(&self) -> bool {
        false
    }
}

/// An open file. Reads and writes state their position, so there is no shared cursor.
pub trait DiskFile: Debug + Send + Sync {
    /// Writes the parts one after the other, starting at `position`. The slices are consumed.
    fn write_all_at(&self, position: u64, parts: &mut [IoSlice<'_>]) -> io::Result<()>;
    fn read_exact_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<()>;
    /// Like `read_exact_at`, but only from the page cache. Returns false if the read would wait for the disk, or has failed.
    fn read_cached_at(&self, _position: u64, _buffer: &mut [u8]) -> bool {
        false
    }
    /// Starts to read a range into the page cache, and does not wait for it.
    fn prefetch(&self, _bytes: Range<u64>) {}
    /// The file of the operating system, if there is one.
    fn share(&self) -> Option<Arc<File>> {
        None
    }
    /// Makes the data durable, and the metadata that is needed to read it.
    fn sync_data(&self) -> io::Result<()>;
    /// Extends the file to `bytes` with zeros, durably, and allocates the disk space. Later writes to this range
    /// cannot fail because of a full disk.
    fn allocate(&self, bytes: u64) -> io::Result<()>;
    fn bytes(&self) -> io::Result<u64>;
}
