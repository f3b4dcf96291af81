//! The file in each of the two directories that says to which other one it belongs.

use std::io::{self, ErrorKind, IoSlice};
use std::path::Path;

use crate::disk::Disk;
use crate::error::FileError;

const FILE_NAME: &str = "PAIR";
const NEW_FILE_NAME: &str = "PAIR.new";
const VERSION: u32 = 1;
/// The version, the two fields, and a checksum. All are little-endian.
const BYTES: usize = 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    /// Random, and the same in both directories.
    pub(super) pair: u64,
    /// How often it was renewed. 0 until the journal is complete in its own directory.
    pub(super) count: u64,
}

impl Stamp {
    pub(super) fn read(disk: &dyn Disk, directory: &Path) -> Result<Option<Self>, FileError> {
        let path = directory.join(FILE_NAME);
        let mut bytes = [0; BYTES];
        let read = disk
            .open(&path)
            .and_then(|file| file.read_exact_at(0, &mut bytes));
        match read.and_then(|()| Self::decode(&bytes)) {
            Ok(stamp) => Ok(Some(stamp)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(FileError::new("read", &path, error)),
        }
    }

    /// Durable when it returns. A crash leaves either this stamp or the previous one.
    pub(super) fn write(self, disk: &dyn Disk, directory: &Path) -> Result<(), FileError> {
        let path = directory.join(FILE_NAME);
        let new = directory.join(NEW_FILE_NAME);
        let write = || {
            let file = match disk.create(&new) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => disk.open(&new)?,
                created => created?,
            };
            file.write_all_at(0, &mut [IoSlice::new(&self.encode())])?;
            file.sync_data()?;
            disk.rename(&new, &path)?;
            disk.sync_dir(directory)
        };
        write().map_err(|error| FileError::new("write", &path, error))
    }

    /// Durable when it returns.
    pub(super) fn remove(disk: &dyn Disk, directory: &Path) -> Result<(), FileError> {
        let path = directory.join(FILE_NAME);
        match disk.remove(&path).and_then(|()| disk.sync_dir(directory)) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(FileError::new("remove", &path, error))
            }
            _ => Ok(()),
        }
    }

    fn encode(self) -> Vec<u8> {
        let mut bytes = VERSION.to_le_bytes().to_vec();
        bytes.extend(self.pair.to_le_bytes());
        bytes.extend(self.count.to_le_bytes());
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8; BYTES]) -> io::Result<Self> {
        let number =
            |start: usize| u64::from_le_bytes(std::array::from_fn(|index| bytes[start + index]));
        let stamp = Self {
            pair: number(4),
            count: number(12),
        };
        if stamp.encode() != bytes {
            let message = "it is damaged, or of a newer release";
            return Err(io::Error::new(ErrorKind::InvalidData, message));
        }
        Ok(stamp)
    }
}
