//! The file system of the machine.

use std::fs::{self, File, OpenOptions};
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use rustix::fs::FallocateFlags;
use rustix::io::Errno;

use super::{Disk, DiskFile};

/// Maximum number of slices in one system call. This is the limit of the kernel.
const PARTS_PER_WRITE_MAX: usize = 1_024;
static ZEROS: [u8; 1 << 18] = [0; 1 << 18];

/// The file system of the operating system.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

#[derive(Debug)]
struct RealFile(Arc<File>);

impl Disk for RealDisk {
    fn create_dir_all(&self, directory: &Path) -> io::Result<()> {
        fs::create_dir_all(directory)
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .open(path)?;
        Ok(Arc::new(RealFile(Arc::new(file))))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        Ok(Arc::new(RealFile(Arc::new(file))))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        fs::read_dir(directory)?
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect()
    }

    fn sync_dir(&self, directory: &Path) -> io::Result<()> {
        File::open(directory)?.sync_all()
    }

    fn free_bytes(&self, directory: &Path) -> io::Result<u64> {
        let stat = rustix::fs::statvfs(directory)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }
}

impl DiskFile for RealFile {
    fn write_all_at(&self, position: u64, parts: &mut [IoSlice<'_>]) -> io::Result<()> {
        let mut position = position;
        let mut parts = parts;
        IoSlice::advance_slices(&mut parts, 0);
        while !parts.is_empty() {
            let count = parts.len().min(PARTS_PER_WRITE_MAX);
            let written = match rustix::io::pwritev(&self.0, &parts[..count], position) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => written,
                Err(Errno::INTR) => continue,
                Err(error) => return Err(error.into()),
            };
            position += written as u64;
            IoSlice::advance_slices(&mut parts, written);
        }
        Ok(())
    }

    fn read_exact_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(buffer, position)
    }

    #[cfg(target_os = "linux")]
    fn read_cached_at(&self, position: u64, buffer: &mut [u8]) -> bool {
        let (bytes, flags) = (buffer.len(), rustix::io::ReadWriteFlags::NOWAIT);
        let mut parts = [io::IoSliceMut::new(buffer)];
        rustix::io::preadv2(&self.0, &mut parts, position, flags) == Ok(bytes)
    }

    fn prefetch(&self, bytes: Range<u64>) {
        prefetch(&self.0, bytes);
    }

    fn share(&self) -> Option<Arc<File>> {
        Some(Arc::clone(&self.0))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn allocate(&self, bytes: u64) -> io::Result<()> {
        let mut position = self.bytes()?;
        match rustix::fs::fallocate(&self.0, FallocateFlags::empty(), 0, bytes) {
            Ok(()) => return self.0.sync_all(),
            // On a file system without this call, writing the zeros below allocates the space.
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => {}
            Err(error) => return Err(error.into()),
        }
        while position < bytes {
            let count = ZEROS.len().min((bytes - position) as usize);
            self.0.write_all_at(&ZEROS[..count], position)?;
            position += count as u64;
        }
        self.0.sync_all()
    }

    fn bytes(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }
}

/// Starts to read a range into the page cache, and does not wait for it. It costs more than the kernel's own reading ahead.
#[cfg(target_os = "linux")]
pub(crate) fn prefetch(file: &File, bytes: Range<u64>) {
    use rustix::fs::{Advice, fadvise};

    // Linux shortens a request to a limit of the device, which is often this.
    const STEP_BYTES: usize = 128 << 10;
    for start in bytes.clone().step_by(STEP_BYTES) {
        let length = std::num::NonZeroU64::new((bytes.end - start).min(STEP_BYTES as u64));
        if let Err(error) = fadvise(file, start, length, Advice::WillNeed) {
            return tracing::debug!(%error, "cannot prefetch a file");
        }
    }
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn prefetch(_: &File, _: Range<u64>) {}
