//! Storage errors. They name the affected file, so that an operator can act.

use std::error::Error;
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_types::{ErrorChain, LogIndex, RaftGroupId};

use crate::config::InvalidConfig;
use crate::denied::Denied;
use crate::identity::Identity;

/// Why the store could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The process has no permission to use the files.
    #[error("{0}")]
    Denied(Denied),
    #[error("{0}")]
    Io(#[source] FileError),
    /// Acknowledged data is damaged. The node must not start with it.
    #[error("{0}")]
    Corrupt(Corruption),
    #[error("{} has format version {found}, but this release supports version {supported}", file.display())]
    Format {
        file: PathBuf,
        found: u16,
        supported: u16,
    },
    #[error(transparent)]
    Config(#[from] InvalidConfig),
    #[error(
        "{} is in use by another process; stop that process, or use a different data directory for this node",
        directory.display()
    )]
    InUse { directory: PathBuf },
    #[error(
        "{} was written by a newer version ({detail}); use that version. No data was changed",
        directory.display()
    )]
    NewerVersion { directory: PathBuf, detail: String },
    #[error(
        "{} has format {found} of a development version before the first release, which this version \
         cannot read. No data was changed. Start with an empty directory, or continue to use that version",
        directory.display()
    )]
    OlderVersion { directory: PathBuf, found: u32 },
    #[error(
        "cannot open the tables in {}. No data was changed. If the error remains, move the directory \
         away and start this node again: it keeps its ID, and the other nodes rebuild its replicas",
        directory.display()
    )]
    Tables {
        directory: PathBuf,
        #[source]
        source: BackendError,
    },
    #[error(
        "the disk of {} is full, and the reserved space is used up. No data was changed. Free 100 MiB on the volume, or \
         enlarge it, and start the node again; then delete topics or records",
        directory.display()
    )]
    DiskFull { directory: PathBuf },
    /// A part of the data directory is missing. The store does not try to reconstruct it.
    #[error(
        "{} is missing, but the rest of the data directory exists. Restore it, or move the data \
         directory away and start this node again: it keeps its ID, and the other nodes rebuild its replicas",
        missing.display()
    )]
    Incomplete { missing: PathBuf },
    #[error(
        "the journal in {} does not belong to the data directory {}: {mismatch}. No data was changed. Attach the right volumes, and \
         check storage.journal_dir. If one is lost and the other nodes have a majority, empty both: the node keeps its ID, and they \
         rebuild its replicas",
        journal.display(),
        data.display()
    )]
    Unpaired {
        data: PathBuf,
        journal: PathBuf,
        mismatch: Mismatch,
    },
}

/// Why a journal with its own directory does not fit a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Mismatch {
    #[error("it is missing")]
    NoJournal,
    #[error("it was written together with other data")]
    Foreign,
    #[error("it is an older copy")]
    OlderJournal,
    #[error("the data directory is an older copy")]
    OlderData,
    #[error("the data directory has a journal of its own, which may be newer")]
    SecondJournal,
}

/// Why an operation on the store failed. It is cheap to clone, because one failure is passed to many completions.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StorageError {
    /// Reading or writing a journal file failed. Nothing more is acknowledged, and the node stops.
    #[error("{0}")]
    Journal(#[source] FileError),
    /// Acknowledged data is damaged and was not returned.
    #[error("{0}")]
    Corrupt(Corruption),
    /// The store was closed before the operation was durable.
    #[error("storage is closed")]
    Closed,
    #[error("raft group {0} was removed")]
    Removed(RaftGroupId),
    /// The entries do not continue the log.
    #[error("cannot append entry {found} to raft group {group}: the next entry must be {expected}")]
    NotContiguous {
        group: RaftGroupId,
        expected: LogIndex,
        found: LogIndex,
    },
    #[error("a change of raft group {group} has {bytes} bytes; the maximum is {bytes_max}")]
    TooLarge {
        group: RaftGroupId,
        bytes: u64,
        bytes_max: u64,
    },
    /// A stored entry does not match its checksum. It is not returned, and the replica must be rebuilt.
    #[error("entry {index} of raft group {group} is damaged")]
    DamagedEntry {
        group: RaftGroupId,
        index: LogIndex,
        #[source]
        source: BackendError,
    },
    /// An acknowledged entry cannot be found. The replica must be rebuilt.
    #[error("entry {index} of raft group {group} is missing")]
    MissingEntry { group: RaftGroupId, index: LogIndex },
    /// Reading from or writing to the tables failed.
    #[error("reading or writing the tables failed")]
    Tables(#[source] BackendError),
    /// A thread of the store has panicked. This is a bug.
    #[error("the {thread} thread panicked")]
    Panicked { thread: &'static str },
    /// The data directory belongs to another node or another cluster.
    #[error("the data directory belongs to node {} of cluster {}", found.node, found.cluster)]
    ForeignDirectory { found: Identity },
}

impl StorageError {
    /// The entry, if the error means that a sealed one is damaged or missing.
    pub const fn damaged_entry(&self) -> Option<LogIndex> {
        match self {
            Self::DamagedEntry { index, .. } | Self::MissingEntry { index, .. } => Some(*index),
            _ => None,
        }
    }

    /// The innermost cause. The outer messages do not repeat the text of their source.
    pub fn root_cause(&self) -> &(dyn Error + 'static) {
        let mut innermost: &(dyn Error + 'static) = self;
        while let Some(source) = innermost.source() {
            innermost = source;
        }
        innermost
    }

    /// The message with all its causes, for logs.
    pub fn chain(&self) -> impl Display {
        ErrorChain(self)
    }
}

/// The error of RocksDB, or of its replacement in a simulation.
pub type BackendError = Arc<dyn std::error::Error + Send + Sync>;

/// A failed file operation.
#[derive(Clone, Debug, thiserror::Error)]
#[error("cannot {operation} {}", file.display())]
pub struct FileError {
    pub operation: &'static str,
    pub file: PathBuf,
    #[source]
    pub source: Arc<io::Error>,
}

/// Damage to acknowledged data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{} is damaged at byte {position}: {reason}", file.display())]
pub struct Corruption {
    pub file: PathBuf,
    pub position: u64,
    pub reason: &'static str,
}

impl FileError {
    pub(crate) fn new(operation: &'static str, file: &Path, source: io::Error) -> Self {
        Self {
            operation,
            file: file.to_path_buf(),
            source: Arc::new(source),
        }
    }
}

impl FileError {
    /// Whether the disk is full. It may have space later.
    pub(crate) fn is_for_space(&self) -> bool {
        self.source.kind() == io::ErrorKind::StorageFull
    }
}

impl From<FileError> for OpenError {
    fn from(failure: FileError) -> Self {
        Self::Io(failure)
    }
}

impl From<FileError> for StorageError {
    fn from(failure: FileError) -> Self {
        Self::Journal(failure)
    }
}

impl From<Corruption> for OpenError {
    fn from(corruption: Corruption) -> Self {
        Self::Corrupt(corruption)
    }
}

impl From<Corruption> for StorageError {
    fn from(corruption: Corruption) -> Self {
        Self::Corrupt(corruption)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::TablesError;

    #[test]
    fn error_chain_names_each_cause_once() {
        let full = io::Error::new(io::ErrorKind::StorageFull, "No space left on device");
        let error = StorageError::from(TablesError::NoSpace(Arc::new(full)));
        assert_eq!(error.to_string(), "reading or writing the tables failed");
        assert_eq!(
            error.chain().to_string(),
            "reading or writing the tables failed: the disk is full: No space left on device"
        );
        assert_eq!(error.root_cause().to_string(), "No space left on device");
        let broken = FileError::new("sync", Path::new("7.log"), io::Error::other("broken"));
        let error = StorageError::from(broken);
        assert_eq!(error.chain().to_string(), "cannot sync 7.log: broken");
        assert_eq!(
            StorageError::Closed.chain().to_string(),
            "storage is closed"
        );
        assert_eq!(
            StorageError::Closed.root_cause().to_string(),
            "storage is closed"
        );
    }
}
