//! A file that reserves disk space for operations on a full disk.
//!
//! If another program has filled the disk, deleting a topic or shortening its retention must still work. Both write
//! a few kilobytes before they free any space, and so does the start of a node. A write that finds the disk full
//! deletes this file and is tried again. The file is created again when there is enough space.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::config::StorageConfig;
use crate::disk::Disk;

const FILE_NAME: &str = "ballast";
const START_FILE_NAME: &str = "ballast-for-start";
/// This must be larger than the largest memtable: after a write has failed because of a full disk, RocksDB refuses
/// all writes until this much space is free.
const BYTES_MAX: u64 = 40 << 20;

pub(crate) struct Ballast {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    bytes: u64,
    is_there: Mutex<bool>,
}

impl Ballast {
    /// The space for a running node.
    pub(crate) fn open(config: &StorageConfig, disk: Arc<dyn Disk>) -> Self {
        Self::at(config.data_dir.join(FILE_NAME), config, disk)
    }

    /// The space for a start. A running node never uses it, because opening the tables writes files.
    pub(crate) fn open_for_start(config: &StorageConfig, disk: Arc<dyn Disk>) -> Self {
        Self::at(config.data_dir.join(START_FILE_NAME), config, disk)
    }

    /// Uses the existing file, unless it has a different size.
    fn at(path: PathBuf, config: &StorageConfig, disk: Arc<dyn Disk>) -> Self {
        let ballast = Self {
            disk,
            path,
            bytes: (config.disk_reserve_bytes / 3).min(BYTES_MAX),
            is_there: Mutex::new(true),
        };
        let found = ballast.disk.open(&ballast.path);
        let is_whole = found
            .and_then(|file| file.bytes())
            .is_ok_and(|bytes| bytes == ballast.bytes && bytes > 0);
        if !is_whole {
            ballast.release();
        }
        ballast
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Frees the reserved space. Returns false if there is none.
    pub(crate) fn release(&self) -> bool {
        let mut is_there = self.is_there.lock();
        if !std::mem::take(&mut *is_there) {
            return false;
        }
        match self.disk.remove(&self.path) {
            Ok(()) => true,
            Err(error) => {
                if error.kind() != ErrorKind::NotFound {
                    tracing::warn!(file = %self.path.display(), %error, "cannot remove the ballast file");
                }
                false
            }
        }
    }

    /// Reserves the space again. The caller has checked that the disk has enough free space.
    pub(crate) fn restore(&self) {
        let mut is_there = self.is_there.lock();
        if *is_there || self.bytes == 0 {
            return;
        }
        let file = self.disk.create(&self.path);
        match file.and_then(|file| file.allocate(self.bytes)) {
            Ok(()) => *is_there = true,
            Err(error) => {
                tracing::debug!(file = %self.path.display(), %error, "cannot create the ballast file");
                // The next attempt creates the file again.
                let _ = self.disk.remove(&self.path);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::SimDisk;

    #[test]
    fn ballast_is_reserved_once_and_released_once() {
        let disk = SimDisk::new();
        let mut config = StorageConfig::new("/data");
        config.disk_reserve_bytes = 3_000;
        let ballast = Ballast::open(&config, Arc::new(disk.clone()));
        assert!(!ballast.release(), "there is none yet");
        disk.set_capacity(Some(1_500));
        ballast.restore();
        ballast.restore();
        assert_eq!(disk.free_bytes(&config.data_dir).unwrap(), 500);
        let reopened = Ballast::open(&config, Arc::new(disk.clone()));
        assert!(reopened.release() && !reopened.release());
        assert_eq!(disk.free_bytes(&config.data_dir).unwrap(), 1_500);
    }

    #[test]
    fn a_file_of_another_size_is_replaced() {
        let disk = SimDisk::new();
        let mut config = StorageConfig::new("/data");
        for reserve in [3_000, 6_000, 0] {
            config.disk_reserve_bytes = reserve;
            disk.set_capacity(Some(4_000));
            Ballast::open(&config, Arc::new(disk.clone())).restore();
            let free = disk.free_bytes(&config.data_dir).unwrap();
            assert_eq!(free, 4_000 - reserve / 3);
        }
    }
}
