//! The file with which an operator declares that a data directory was restored from an old copy. A file works where the
//! settings of a node cannot be changed, and it applies once.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use super::error::NodeError;

const FILE_NAME: &str = "restored.signal";

#[must_use]
pub(crate) struct RestoredSignal {
    directory: PathBuf,
}

impl RestoredSignal {
    pub(crate) fn find(directory: &Path) -> Option<Self> {
        let is_there = directory.join(FILE_NAME).symlink_metadata().is_ok();
        is_there.then(|| Self {
            directory: directory.to_owned(),
        })
    }

    /// Deletes the file durably: after the data directory has recorded that its replicas are outdated, or before a recovery.
    pub(crate) fn remove(self) -> Result<(), NodeError> {
        let file = self.directory.join(FILE_NAME);
        fs::remove_file(&file)
            .and_then(|()| File::open(&self.directory)?.sync_all())
            .map_err(|source| NodeError::RemoveSignal { file, source })
    }
}
