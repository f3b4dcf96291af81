//! The exit codes of the errors of `import kafka`.

use flotilla_import::ImportError;

use super::CommandError;
use crate::Exit;

impl From<ImportError> for CommandError {
    fn from(error: ImportError) -> Self {
        match error {
            ImportError::Cluster { operation, source } => Self::cluster(operation)(*source),
            other => Self::Import(Box::new(other)),
        }
    }
}

pub(super) fn exit(error: &ImportError) -> Exit {
    match error {
        _ if error.is_transient() => Exit::Unavailable,
        ImportError::Source(source) if source.is_denial() => Exit::Denied,
        ImportError::Properties { .. } | ImportError::OtherSelection { .. } => Exit::Usage,
        ImportError::NoImport { .. } | ImportError::Canceled => Exit::NotFound,
        ImportError::Busy { .. }
        | ImportError::Finished { .. }
        | ImportError::OpenTransaction { .. }
        | ImportError::StillWritten { .. }
        | ImportError::Unreplicated { .. }
        | ImportError::GroupsActive { .. }
        | ImportError::GroupCommits { .. } => Exit::Conflict,
        _ => Exit::Failed,
    }
}
