//! The disk of one node: a directory, or an image with its own file system. An image can simulate a power failure,
//! a full disk and a slow disk.
//!
//! The effect of a power failure on an image:
//!
//! ```text
//!   written ──► memory of the kernel ──► synced ──► journal of the file system ──► image
//!               └──────── gone ────────┘            └── replayed by the next mount ──┘
//! ```
//!
//! A power failure does not interrupt single writes. Data that has reached the device remains, even if it was never
//! synced. To simulate incomplete writes, the current state of the image is copied while writes are in progress.

mod image;
mod mounts;
mod throttle;

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::geteuid;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::program::{CP, MKFS, MOUNT, ProgramError, SYNC, UMOUNT, XFS_IO};
use image::Image;

pub(crate) use mounts::{mount_points_in, unmount_now};
pub use throttle::{Speed, ThrottleError};

/// File that is written to measure the speed of a disk.
const PROBE: &str = "probe";
/// Number of the capability that allows a process to mount file systems.
const CAP_SYS_ADMIN: u32 = 21;

#[derive(Debug)]
pub struct Disk {
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    Directory(PathBuf),
    Image(Image),
}

/// Errors of operations on a disk.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    #[error(transparent)]
    CannotMount(#[from] CannotMount),
    #[error(transparent)]
    Program(#[from] ProgramError),
    #[error("{}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("{} is a plain directory, which cannot {what}", path.display())]
    NotAnImage { path: PathBuf, what: &'static str },
    #[error("this machine cannot slow a disk down: {0}")]
    Unsupported(ThrottleError),
    #[error("the image behind {} never stood still", path.display())]
    NeverStill { path: PathBuf },
}

/// Reasons why images cannot be mounted here.
#[derive(Debug, thiserror::Error)]
pub enum CannotMount {
    #[error("only root can mount a disk")]
    NotRoot,
    #[error("this process may not mount: it lacks CAP_SYS_ADMIN")]
    NotAllowed,
    #[error("there are no loop devices: /dev/loop-control is missing")]
    NoLoopDevices,
    #[error(transparent)]
    Program(#[from] ProgramError),
}

impl Disk {
    /// A plain directory, which is created if it does not exist.
    pub fn directory(path: &Path) -> Result<Self, DiskError> {
        fs::create_dir_all(path).map_err(in_file(path))?;
        let path = path.canonicalize().map_err(in_file(path))?;
        Ok(Self {
            kind: Kind::Directory(path),
        })
    }

    /// Creates a file system of this size in a sparse file in `directory`, and mounts it there. It is unmounted when
    /// the disk is dropped.
    pub async fn image(directory: &Path, bytes: u64) -> Result<Self, DiskError> {
        Self::can_mount()?;
        Ok(Self {
            kind: Kind::Image(Image::make(directory, bytes).await?),
        })
    }

    /// Checks whether images can be used here. If not, the error contains the reason.
    pub fn can_mount() -> Result<(), CannotMount> {
        if !geteuid().is_root() {
            return Err(CannotMount::NotRoot);
        }
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        if !may_mount(&status) {
            return Err(CannotMount::NotAllowed);
        }
        if !Path::new("/dev/loop-control").exists() {
            return Err(CannotMount::NoLoopDevices);
        }
        for program in [MKFS, MOUNT, UMOUNT, XFS_IO] {
            program.find()?;
        }
        Ok(())
    }

    /// The directory for files on this disk.
    pub fn path(&self) -> &Path {
        match &self.kind {
            Kind::Directory(path) => path,
            Kind::Image(image) => image.mount_point(),
        }
    }

    pub fn is_image(&self) -> bool {
        matches!(self.kind, Kind::Image(_))
    }

    /// Checks whether this disk can simulate a power failure.
    pub(crate) fn check_power(&self) -> Result<(), DiskError> {
        self.as_image("lose its power").map(|_| ())
    }

    /// Simulates a power failure. Data that was not synced is lost, and every access fails until
    /// [`revive`](Self::revive).
    pub async fn shut_down(&self) -> Result<(), DiskError> {
        self.as_image("lose its power")?.shut_down().await
    }

    /// Makes the disk usable again after a power failure. It must not be in use, because its old file system has to be
    /// unmounted.
    pub async fn revive(&mut self) -> Result<(), DiskError> {
        let image = self.as_image_mut("lose its power")?;
        image.unmount().await?;
        image.mount().await
    }

    /// Replaces the disk with an empty one. The disk must not be in use.
    pub async fn replace(&mut self) -> Result<(), DiskError> {
        match &mut self.kind {
            Kind::Directory(path) => {
                fs::remove_dir_all(&*path).map_err(in_file(path))?;
                fs::create_dir(&*path).map_err(in_file(path))
            }
            Kind::Image(image) => {
                image.unmount().await?;
                image.format().await?;
                image.mount().await
            }
        }
    }

    /// Saves the current state of the disk for [`return_to_instant`](Self::return_to_instant), without data that still
    /// waits to be written.
    pub async fn keep_instant(&self) -> Result<(), DiskError> {
        self.as_image("lose its power")?.keep_instant().await
    }

    /// Restores the saved state, and removes the speed limit. The disk must not be in use.
    pub async fn return_to_instant(&mut self) -> Result<(), DiskError> {
        let image = self.as_image_mut("lose its power")?;
        image.return_to_instant().await
    }

    /// Copies all files of the disk to `copy`, a directory that does not exist yet. No process may change them meanwhile.
    pub async fn copy_to(&self, copy: &Path) -> Result<(), DiskError> {
        fs::create_dir_all(copy).map_err(in_file(copy))?;
        copy_files(self.path(), copy).await
    }

    /// Replaces the disk with one that has the files of `copy`, and deletes `copy`. The disk must not be in use.
    pub async fn restore(&mut self, copy: &Path) -> Result<(), DiskError> {
        self.replace().await?;
        copy_files(copy, self.path()).await?;
        if self.is_image() {
            // The node takes these files as durable, so a later power failure must not damage them.
            SYNC.run(&["--file-system".as_ref(), self.path().as_os_str()])
                .await?;
        }
        fs::remove_dir_all(copy).map_err(in_file(copy))
    }

    /// Deletes the disk with all of its data. The disk must not be in use.
    pub async fn discard(&mut self) -> Result<(), DiskError> {
        match &mut self.kind {
            Kind::Directory(path) => fs::remove_dir_all(&*path).map_err(in_file(path)),
            Kind::Image(image) => image.discard().await,
        }
    }

    /// Fills the disk, except for `bytes_free` bytes, until [`empty`](Self::empty). Returns how many bytes were taken.
    pub fn fill(&self, bytes_free: u64) -> Result<u64, DiskError> {
        self.as_image("fill up: it would fill the disk of this machine")?
            .fill(bytes_free)
    }

    /// Frees the space that [`fill`](Self::fill) has taken.
    pub fn empty(&self) -> Result<(), DiskError> {
        self.as_image("fill up")?.empty()
    }

    /// Whether disks can be slowed down here.
    pub fn can_be_slow() -> bool {
        throttle::can_be_slow()
    }

    /// Measures how long it takes to write this many bytes to a separate file and to sync them. Concurrent writes of
    /// the node increase this time.
    pub async fn time_to_write(&self, bytes: usize) -> Result<Duration, DiskError> {
        let path = self.path().join(PROBE);
        let in_probe = in_file(&path);
        let write = move || {
            let start = Instant::now();
            fs::write(&path, vec![1; bytes])?;
            File::open(&path)?.sync_all()?;
            let took = start.elapsed();
            fs::remove_file(&path)?;
            Ok(took)
        };
        let written = spawn_blocking(write).await;
        written
            .unwrap_or_else(|error| Err(io::Error::other(error)))
            .map_err(in_probe)
    }

    /// Limits the speed of the disk, even after a power failure. `None` removes the limit.
    pub fn set_speed(&mut self, speed: Option<Speed>) -> Result<(), DiskError> {
        self.as_image_mut("be slowed down")?.set_speed(speed)
    }

    fn as_image(&self, what: &'static str) -> Result<&Image, DiskError> {
        match &self.kind {
            Kind::Image(image) => Ok(image),
            Kind::Directory(path) => Err(DiskError::NotAnImage {
                path: path.clone(),
                what,
            }),
        }
    }

    fn as_image_mut(&mut self, what: &'static str) -> Result<&mut Image, DiskError> {
        match &mut self.kind {
            Kind::Image(image) => Ok(image),
            Kind::Directory(path) => Err(DiskError::NotAnImage {
                path: path.clone(),
                what,
            }),
        }
    }
}

async fn copy_files(from: &Path, to: &Path) -> Result<(), DiskError> {
    let options = ["--archive", "--no-target-directory"].map(OsStr::new);
    let paths = [from, to].map(Path::as_os_str);
    Ok(CP.run(&[options, paths].concat()).await?)
}

fn in_file(path: &Path) -> impl FnOnce(io::Error) -> DiskError + use<> {
    let path = path.to_owned();
    |source| DiskError::File { path, source }
}

/// `status` is the content of `/proc/self/status`.
fn may_mount(status: &str) -> bool {
    let mut lines = status.lines();
    let bits = lines
        .find_map(|line| line.strip_prefix("CapEff:"))
        .and_then(|bits| u64::from_str_radix(bits.trim(), 16).ok());
    bits.is_some_and(|bits| bits >> CAP_SYS_ADMIN & 1 == 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mount_permission_is_read_from_the_capabilities() {
        assert!(may_mount("Name:\tx\nCapEff:\t000001ffffffffff\n"));
        assert!(!may_mount("CapEff:\t00000000a80425fb\n"));
        assert!(!may_mount(""));
    }
}
