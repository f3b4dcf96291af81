//! Errors of commands, with their codes and hints.

mod import;
mod input;
mod prepare;
mod registry;

use std::io;
use std::path::Path;

use flotilla_archive::ArchiveError;
use flotilla_client::{ClientError, QuotaKind};
use flotilla_import::ImportError;
use flotilla_types::{ErrorChain, ErrorCode};

use crate::Exit;
use crate::hint;
use crate::wrong_port::WrongPort;

pub(crate) use self::input::InputError;
pub(crate) use self::prepare::PrepareError;
pub(crate) use self::registry::RegistryError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandError {
    /// The cluster refused the request or could not be reached.
    #[error("cannot {operation}")]
    Cluster {
        /// In the infinitive: `create topic orders`.
        operation: String,
        #[source]
        source: Box<ClientError>,
        /// A more specific hint than that of the error code.
        hint: Option<&'static str>,
    },
    #[error(transparent)]
    WrongPort(#[from] WrongPort),
    #[error(transparent)]
    Prepare(#[from] PrepareError),
    #[error("cannot read the registry at {url}")]
    Registry {
        url: String,
        #[source]
        source: RegistryError,
    },
    #[error(transparent)]
    Import(Box<ImportError>),
    #[error("there is no context {name}")]
    UnknownContext { name: String },
    /// Invalid arguments that clap does not detect.
    #[error("{message}")]
    Usage { message: String },
    /// A file with invalid content.
    #[error("{message}")]
    File { message: String },
    /// A file that would be overwritten.
    #[error("the file {name} already exists")]
    Exists { name: String },
    /// A directory with files that the command does not continue.
    #[error("{name} already exists, and has other files than backups of format 2")]
    Occupied { name: String },
    /// A file that cannot be written.
    #[error("cannot write {name}")]
    Save {
        name: String,
        #[source]
        source: io::Error,
    },
    /// A line of the input that is not a valid record.
    #[error("invalid record in line {line} of the input")]
    Input {
        line: u64,
        #[source]
        source: InputError,
    },
    #[error("cannot read {name}")]
    Read {
        name: String,
        #[source]
        source: io::Error,
    },
    #[error("cannot write the output")]
    Write(#[source] io::Error),
    /// The command was completed, but a check of the result failed.
    #[error("{message}")]
    Check { message: String },
    #[error("interrupted")]
    Interrupted,
}

impl From<ArchiveError> for CommandError {
    fn from(error: ArchiveError) -> Self {
        let message = error.to_string();
        match error {
            ArchiveError::Invalid(_) => Self::Usage { message },
            _ => Self::Check { message },
        }
    }
}

impl CommandError {
    /// For `map_err`: adds the operation that failed.
    pub(crate) fn cluster(operation: impl Into<String>) -> impl FnOnce(ClientError) -> Self {
        let operation = operation.into();
        move |source| Self::Cluster {
            operation,
            source: Box::new(source),
            hint: None,
        }
    }

    /// Like [`Self::cluster`], with a hint for errors with this code.
    pub(crate) fn cluster_with_hint(
        operation: impl Into<String>,
        code: ErrorCode,
        hint: &'static str,
    ) -> impl FnOnce(ClientError) -> Self {
        let operation = operation.into();
        move |source| Self::Cluster {
            hint: (source.code() == code).then_some(hint),
            operation,
            source: Box::new(source),
        }
    }

    /// For `map_err`.
    pub(crate) fn cannot_read(path: &Path) -> impl FnOnce(io::Error) -> Self {
        |source| Self::Read {
            name: path.display().to_string(),
            source,
        }
    }

    /// For `map_err`.
    pub(crate) fn cannot_write(path: &Path) -> impl FnOnce(io::Error) -> Self {
        |source| Self::Save {
            name: path.display().to_string(),
            source,
        }
    }

    /// Like [`Self::cannot_write`], for a file that must not exist.
    pub(crate) fn cannot_create(path: &Path) -> impl FnOnce(io::Error) -> Self {
        |source| match source.kind() {
            io::ErrorKind::AlreadyExists => Self::Exists {
                name: path.display().to_string(),
            },
            _ => Self::cannot_write(path)(source),
        }
    }

    pub(crate) fn file(message: impl Into<String>) -> Self {
        Self::File {
            message: message.into(),
        }
    }

    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::Usage {
            message: message.into(),
        }
    }

    pub(crate) fn exit(&self) -> Exit {
        match self {
            Self::Cluster { source, .. } => match source.reason() {
                Some(flotilla_client::ErrorReason::NoHealthyInstance) => Exit::Unavailable,
                _ => Exit::of(source.code()),
            },
            Self::Prepare(error) => error.exit_and_code().0,
            Self::WrongPort(_) => Exit::Unavailable,
            Self::Registry { source, .. } => source.exit(),
            Self::Import(error) => import::exit(error),
            Self::UnknownContext { .. } => Exit::NotFound,
            Self::Usage { .. } | Self::File { .. } => Exit::Usage,
            Self::Exists { .. } | Self::Occupied { .. } => Exit::Conflict,
            Self::Input { .. }
            | Self::Read { .. }
            | Self::Save { .. }
            | Self::Write(_)
            | Self::Check { .. } => Exit::Failed,
            Self::Interrupted => Exit::Interrupted,
        }
    }

    /// Whether the reader of stdout has ended, as `head` does. This is not an error.
    pub(crate) fn is_broken_pipe(&self) -> bool {
        matches!(self, Self::Write(source) if source.kind() == io::ErrorKind::BrokenPipe)
    }

    /// This error and its causes in one line.
    pub(crate) fn message(&self) -> String {
        ErrorChain(self).to_string()
    }

    pub(crate) fn code(&self) -> &'static str {
        match self {
            Self::Cluster { source, .. } => source.code().as_str(),
            Self::Prepare(error) => error.exit_and_code().1,
            Self::WrongPort(_) => "WRONG_PORT",
            Self::Registry { .. } => "REGISTRY_UNREADABLE",
            Self::Import(_) => "IMPORT_STOPPED",
            Self::UnknownContext { .. } => "UNKNOWN_CONTEXT",
            Self::Usage { .. } => "USAGE",
            Self::Input { .. } => "INPUT_MALFORMED",
            Self::File { .. } => "FILE_INVALID",
            Self::Exists { .. } | Self::Occupied { .. } => "FILE_EXISTS",
            Self::Read { .. } | Self::Save { .. } | Self::Write(_) => "IO",
            Self::Check { .. } => "CHECK_FAILED",
            Self::Interrupted => "INTERRUPTED",
        }
    }

    pub(crate) fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Cluster { source, .. } if source.missing_majority().is_some() => {
                Some(hint::MISSING_MAJORITY)
            }
            // That command would need a connection, too.
            Self::Cluster { source, .. }
                if source.exceeded_quota() == Some(QuotaKind::Connections) =>
            {
                None
            }
            Self::Cluster { source, .. } if source.exceeded_quota().is_some() => {
                Some("`quota describe` shows your quotas and their use")
            }
            Self::Cluster { source, hint, .. } => hint
                .or_else(|| source.reason().and_then(hint::of_reason))
                .or_else(|| hint::about_encryption(&self.message()))
                .or_else(|| hint::about_starting_node(&self.message()))
                .or_else(|| hint::of(source.code())),
            Self::Prepare(error) => error.hint(),
            Self::WrongPort(_) => {
                Some("give --bootstrap the port in listen.client, which is 7400 by default")
            }
            Self::Registry { source, .. } => source.hint(),
            Self::UnknownContext { .. } => {
                Some("`context list` shows the contexts, `context set` saves one")
            }
            Self::Usage { .. } => Some("--help shows the arguments"),
            Self::Exists { .. } => Some("--force overwrites the file"),
            Self::Occupied { .. } => Some("use a new or empty directory"),
            Self::Input { .. } => Some("--on-error skip skips invalid lines"),
            Self::File { .. }
            | Self::Read { .. }
            | Self::Save { .. }
            | Self::Write(_)
            | Self::Check { .. }
            | Self::Import(_)
            | Self::Interrupted => None,
        }
    }

    pub(crate) fn is_definite(&self) -> bool {
        match self {
            Self::Cluster { source, .. } => source.is_definite(),
            Self::Prepare(error) => !matches!(error, PrepareError::Restart(_)),
            Self::WrongPort(_)
            | Self::Registry { .. }
            | Self::UnknownContext { .. }
            | Self::Usage { .. }
            | Self::File { .. }
            | Self::Exists { .. }
            | Self::Occupied { .. }
            | Self::Input { .. }
            | Self::Read { .. } => true,
            Self::Save { .. }
            | Self::Write(_)
            | Self::Check { .. }
            | Self::Import(_)
            | Self::Interrupted => false,
        }
    }

    pub(crate) fn is_retryable(&self) -> bool {
        match self {
            Self::Cluster { source, .. } => source.is_retryable(),
            Self::Registry { source, .. } => source.is_transient(),
            Self::Import(error) => error.is_transient(),
            Self::WrongPort(_)
            | Self::Prepare(_)
            | Self::UnknownContext { .. }
            | Self::Usage { .. }
            | Self::File { .. }
            | Self::Exists { .. }
            | Self::Occupied { .. }
            | Self::Input { .. }
            | Self::Read { .. }
            | Self::Save { .. }
            | Self::Write(_)
            | Self::Check { .. } => false,
            Self::Interrupted => true,
        }
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn broken_pipe_is_distinguished_from_other_write_errors() {
        assert!(CommandError::Write(io::ErrorKind::BrokenPipe.into()).is_broken_pipe());
        assert!(!CommandError::Write(io::ErrorKind::StorageFull.into()).is_broken_pipe());
    }
}
