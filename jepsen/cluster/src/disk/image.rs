//! A mounted file that contains a file system. It can simulate a power failure.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate, fstatvfs, major, minor, stat};
use rustix::io::Errno;

use super::mounts::{is_mounted, unmount_now};
use super::throttle::{Speed, Throttle};
use super::{DiskError, in_file};
use crate::program::{CP, MKFS, MOUNT, UMOUNT, XFS_IO};

/// File that takes the space of a full disk.
const FILLER: &str = "filler";
/// Maximum number of attempts to copy an image. An attempt fails if the image changes in the meantime.
const COPIES_MAX: usize = 20;

#[derive(Debug)]
pub(super) struct Image {
    file: PathBuf,
    mount_point: PathBuf,
    bytes: u64,
    speed: Option<Speed>,
    throttle: Option<Throttle>,
}

impl Image {
    pub(super) async fn make(directory: &Path, bytes: u64) -> Result<Self, DiskError> {
        let mount_point = directory.join("mount");
        fs::create_dir_all(&mount_point).map_err(in_file(&mount_point))?;
        // The list of mounts contains absolute paths without symbolic links.
        let directory = directory.canonicalize().map_err(in_file(directory))?;
        let mut image = Self {
            file: directory.join("image"),
            mount_point: directory.join("mount"),
            bytes,
            speed: None,
            throttle: None,
        };
        image.format().await?;
        image.mount().await?;
        Ok(image)
    }

    pub(super) fn mount_point(&self) -> &Path {
        &self.mount_point
    }

    /// Creates an empty file system. Existing data is lost.
    pub(super) async fn format(&self) -> Result<(), DiskError> {
        // Another mount namespace may keep the old file system alive, and a mount of the same file would return to it.
        if self.file.exists() {
            fs::remove_file(&self.file).map_err(in_file(&self.file))?;
        }
        let file = File::create(&self.file).map_err(in_file(&self.file))?;
        file.set_len(self.bytes).map_err(in_file(&self.file))?;
        let options = "-q -F -m 0 -E lazy_itable_init=1,lazy_journal_init=1";
        let mut arguments: Vec<_> = options.split(' ').map(AsRef::as_ref).collect();
        arguments.push(self.file.as_os_str());
        Ok(MKFS.run(&arguments).await?)
    }

    /// Mounts the file system, which replays its journal, and restores the speed limit.
    pub(super) async fn mount(&mut self) -> Result<(), DiskError> {
        let options = ["-t", "ext4", "-o", "loop,noatime"].map(AsRef::as_ref);
        let [t, ext4, o, with] = options;
        let (file, point) = (self.file.as_os_str(), self.mount_point.as_os_str());
        MOUNT.run(&[t, ext4, o, with, file, point]).await?;
        self.throttle()
    }

    pub(super) async fn unmount(&mut self) -> Result<(), DiskError> {
        self.throttle = None;
        if is_mounted(&self.mount_point) {
            UMOUNT.run(&[self.mount_point.as_os_str()]).await?;
        }
        Ok(())
    }

    /// Stops the file system immediately. Data that was not synced never reaches the disk, not even changes that the
    /// journal of the file system has completed in memory.
    pub(super) async fn shut_down(&self) -> Result<(), DiskError> {
        let shutdown = ["-x", "-c", "shutdown"].map(AsRef::as_ref);
        let [expert, command, shutdown] = shutdown;
        let point = self.mount_point.as_os_str();
        Ok(XFS_IO.run(&[expert, command, shutdown, point]).await?)
    }

    /// Copies the current state of the image. Data that was written but has not reached the image is not in the copy.
    pub(super) async fn keep_instant(&self) -> Result<(), DiskError> {
        let options = ["--sparse=always", "--reflink=auto"].map(AsRef::as_ref);
        let [sparse, reflink] = options;
        let kept = self.kept();
        let changed_at = || fs::metadata(&self.file).and_then(|found| found.modified());
        for _ in 0..COPIES_MAX {
            let before = changed_at().map_err(in_file(&self.file))?;
            let (from, to) = (self.file.as_os_str(), kept.as_os_str());
            CP.run(&[sparse, reflink, from, to]).await?;
            if changed_at().map_err(in_file(&self.file))? == before {
                return Ok(());
            }
        }
        Err(DiskError::NeverStill {
            path: self.mount_point.clone(),
        })
    }

    /// Restores the state that [`keep_instant`](Self::keep_instant) has copied. The disk must not be in use.
    pub(super) async fn return_to_instant(&mut self) -> Result<(), DiskError> {
        self.unmount().await?;
        fs::rename(self.kept(), &self.file).map_err(in_file(&self.file))?;
        self.speed = None;
        self.mount().await
    }

    fn kept(&self) -> PathBuf {
        self.file.with_extension("kept")
    }

    /// Deletes the disk with all of its data.
    pub(super) async fn discard(&mut self) -> Result<(), DiskError> {
        self.unmount().await?;
        fs::remove_file(&self.file).map_err(in_file(&self.file))
    }

    /// Fills the disk, except for `bytes_free` bytes. Returns how many bytes were taken.
    pub(super) fn fill(&self, bytes_free: u64) -> Result<u64, DiskError> {
        let path = self.mount_point.join(FILLER);
        let file = File::options()
            .create(true)
            .append(true)
            .open(&path)
            .map_err(in_file(&path))?;
        let in_filler = in_file(&path);
        let take = || -> io::Result<u64> {
            let room = fstatvfs(&file)?;
            let start = file.metadata()?.len();
            let taken = (room.f_bavail * room.f_frsize).saturating_sub(bytes_free);
            if taken > 0 {
                match fallocate(&file, FallocateFlags::empty(), start, taken) {
                    // The metadata of the file needs space, too.
                    Err(Errno::NOSPC) => {}
                    filled => filled?,
                }
            }
            // The disk must still be full after a power failure.
            file.sync_all()?;
            Ok(file.metadata()?.len() - start)
        };
        take().map_err(in_filler)
    }

    pub(super) fn empty(&self) -> Result<(), DiskError> {
        let path = self.mount_point.join(FILLER);
        // A power failure must not bring the filler back.
        match fs::remove_file(&path).and_then(|()| File::open(&self.mount_point)?.sync_all()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(in_file(&path)(error)),
            _ => Ok(()),
        }
    }

    pub(super) fn set_speed(&mut self, speed: Option<Speed>) -> Result<(), DiskError> {
        self.speed = speed;
        self.throttle()
    }

    fn throttle(&mut self) -> Result<(), DiskError> {
        // The old throttle must be dropped first, because this removes the limit of the device.
        self.throttle = None;
        if let Some(speed) = self.speed {
            let found = stat(&self.mount_point).map_err(io::Error::from);
            let device = found.map_err(in_file(&self.mount_point))?.st_dev;
            let device = format!("{}:{}", major(device), minor(device));
            let throttle = Throttle::new(device, speed);
            self.throttle = Some(throttle.map_err(DiskError::Unsupported)?);
        }
        Ok(())
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        self.throttle = None;
        if is_mounted(&self.mount_point)
            && let Err(error) = unmount_now(&self.mount_point)
        {
            tracing::error!(%error, at = %self.mount_point.display(), "a disk stays mounted");
        }
    }
}
