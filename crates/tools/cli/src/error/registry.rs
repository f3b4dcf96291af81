//! Errors of the registry that `schema import` reads.

use flotilla_net::OutboundError;

use crate::Exit;

#[derive(Debug, thiserror::Error)]
pub(crate) enum RegistryError {
    #[error(transparent)]
    NoResponse(#[from] OutboundError),
    #[error("the status is {status}: {message}")]
    Status { status: u16, message: String },
    #[error("the response is not that of a schema registry")]
    Malformed(#[from] serde_json::Error),
    #[error("the import is limited to {limit} {what}")]
    Limit { what: &'static str, limit: usize },
}

impl RegistryError {
    /// Whether the same request can succeed later.
    pub(crate) const fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::NoResponse(_)
                | Self::Status {
                    status: 408 | 429 | 500 | 502..=504,
                    ..
                }
        )
    }

    pub(super) const fn exit(&self) -> Exit {
        match self {
            Self::Status {
                status: 401 | 403, ..
            } => Exit::Denied,
            _ if self.is_transient() => Exit::Unavailable,
            _ => Exit::Failed,
        }
    }

    pub(super) const fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Status {
                status: 401 | 403, ..
            } => Some(
                "give --source-login-file or --source-token-file, with credentials that may read all subjects and their settings",
            ),
            Self::Status { status: 404, .. } | Self::Malformed(_) => Some(
                "give the URL that serializers use as schema.registry.url; if a subject was deleted meanwhile, repeat the command",
            ),
            Self::NoResponse(_) => Some(
                "check the URL; --source-ca-file adds certificate authorities, and --timeout increases the time limit of a request",
            ),
            Self::Status { .. } | Self::Limit { .. } => None,
        }
    }
}
