//! The parts of a message.

use std::fmt;
use std::fs::File;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::TransferError;
use crate::slots::{Slot, Slots};

/// A receiver that stalls keeps the files of its message open.
static LENT_FILES: Slots = Slots::new(256, 64);

#[derive(Debug)]
pub enum Part {
    Memory(Bytes),
    File(FileBytes),
}

/// A file whose lent ranges are never written again. A socket may refer to their pages for any length of time.
#[derive(Debug)]
pub struct LentFile {
    pub(crate) file: Arc<File>,
    _slot: Slot,
}

/// Bytes in a file that have not been verified yet.
pub struct FileBytes {
    pub file: Arc<LentFile>,
    pub range: Range<u64>,
    /// The CRC-32C of the bytes that the checksum covers before the range.
    pub checksum_before: u32,
    pub checksum: u32,
    /// Called if the bytes are damaged or cannot be read. It may block.
    pub on_fault: Box<dyn Fn(&TransferError) + Send + Sync>,
}

impl Part {
    pub fn size(&self) -> usize {
        match self {
            Self::Memory(bytes) => bytes.len(),
            Self::File(bytes) => bytes.size(),
        }
    }
}

impl LentFile {
    /// `None` if too many files are lent.
    pub fn new(file: Arc<File>) -> Option<Arc<Self>> {
        let slot = LENT_FILES.take()?;
        Some(Arc::new(Self { file, _slot: slot }))
    }

    pub fn is(&self, file: &Arc<File>) -> bool {
        Arc::ptr_eq(&self.file, file)
    }
}

impl FileBytes {
    pub const fn size(&self) -> usize {
        (self.range.end - self.range.start) as usize
    }
}

impl fmt::Debug for FileBytes {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "FileBytes({:?})", self.range)
    }
}
