//! A small file system for tests of full disks.

use std::path::{Path, PathBuf};
use std::process::Command;

/// A file system in memory that is mounted on a directory until this value is dropped.
pub struct Volume(PathBuf);

impl Volume {
    /// Mounts a file system. Prints a note and returns `None` if this process may not mount, which requires root.
    ///
    /// # Panics
    ///
    /// If the command `mount` is not installed.
    pub fn mount(directory: &Path, mebibytes: u32) -> Option<Self> {
        let size = format!("size={mebibytes}m");
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", &size, "tmpfs"]);
        let mounted = mount.arg(directory).output().expect("the command mount");
        if mounted.status.success() {
            return Some(Self(directory.to_owned()));
        }
        let reason = String::from_utf8_lossy(&mounted.stderr).into_owned();
        eprintln!("skipped: tests of full disks need root: {reason}");
        None
    }

    /// # Panics
    ///
    /// If the files do not fit into the new size.
    pub fn resize(&self, mebibytes: u32) {
        let options = format!("remount,size={mebibytes}m");
        let resized = Command::new("mount")
            .args(["-o", &options])
            .arg(&self.0)
            .status();
        assert!(resized.is_ok_and(|status| status.success()));
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        // A lazy unmount, because running processes keep their files open until they end.
        let unmounted = Command::new("umount").arg("-l").arg(&self.0).status();
        if !unmounted.is_ok_and(|status| status.success()) {
            eprintln!("{} stays mounted", self.0.display());
        }
    }
}
