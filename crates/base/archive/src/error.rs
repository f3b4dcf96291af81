//! Why an archive cannot be used.

/// The causes are strings, because all readers that wait for one download get its error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    #[error("{0}")]
    Invalid(String),
    #[error(
        "the store refuses access: check the credentials, and their rights to read, write, list and delete ({0})"
    )]
    Denied(String),
    #[error("the store refuses requests, because the clock of this machine is wrong: correct it")]
    WrongClock,
    #[error(
        "the store ignores If-None-Match, which keeps two clusters apart: use one with conditional writes"
    )]
    NoConditionalWrites,
    #[error("archive.url and `flotilla backup` cannot share a location: use an empty one")]
    SharedLocation,
    #[error("it has no recovery point of this cluster: all nodes must reach the same archive")]
    NoOwnPoint,
    #[error("the bucket does not exist: create it, or correct the URL")]
    NoBucket,
    #[error("the store is unavailable: {0}")]
    Unavailable(String),
    #[error(
        "object {key} is missing: put it back, for example from an earlier version in the bucket"
    )]
    Missing { key: String },
    #[error("object {key} is damaged, because {reason}: put an intact copy back")]
    Damaged { key: String, reason: &'static str },
    #[error("another process has written {key} at the same time")]
    Conflict { key: String },
    #[error(
        "this location has the backups of another cluster, and is left untouched: use an empty one, or restore that \
         cluster with `flotilla restore --from URL`"
    )]
    Foreign,
    #[error(
        "a restore has taken this archive over and is unfinished, or a recovered cluster writes to it: run \
         `flotilla restore` again, or stop this cluster"
    )]
    Superseded,
    #[error(
        "the archive lacks the records at offset {offset}: set archive.url to the archive that has them, or give them up \
         with `flotilla topic delete-records`"
    )]
    NotArchived { offset: u64 },
    #[error(
        "it is empty, but the cluster has records that are only in its archive: mount that archive or correct archive.url, \
         or give the records up with `flotilla topic delete-records`"
    )]
    Emptied,
    /// The cluster has not returned the records.
    #[error("{0}")]
    Source(String),
}

impl ArchiveError {
    pub(crate) fn damaged(key: &str, reason: &'static str) -> Self {
        let key = key.to_owned();
        Self::Damaged { key, reason }
    }

    /// Whether the store works, but an object does not have what was written.
    pub const fn is_loss(&self) -> bool {
        matches!(self, Self::Missing { .. } | Self::Damaged { .. })
    }

    /// The object of such a loss.
    pub fn lost_key(&self) -> Option<&str> {
        match self {
            Self::Missing { key } | Self::Damaged { key, .. } => Some(key),
            _ => None,
        }
    }
}

impl From<tokio::task::JoinError> for ArchiveError {
    fn from(error: tokio::task::JoinError) -> Self {
        Self::Unavailable(error.to_string())
    }
}
