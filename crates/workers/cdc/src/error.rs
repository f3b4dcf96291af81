//! Why a capture has ended.

use flotilla_client::{ClientError, ErrorCode};
use flotilla_postgres::PostgresError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Problem {
    /// It can go away by itself.
    #[error("{0}")]
    Transient(String),
    /// Somebody has to change something.
    #[error("{0}")]
    Lasting(String),
    /// The database keeps too much of its log for the slot, which therefore has to be dropped.
    #[error(
        "the replication slot is dropped, because the database has kept more of its log than retained.wal.max.bytes"
    )]
    DropSlot,
    /// Another node has taken over.
    #[error(transparent)]
    Lost(ClientError),
}

impl From<PostgresError> for Problem {
    fn from(error: PostgresError) -> Self {
        let advice = match error.state() {
            Some("28P01") => ": check database.user and database.password",
            Some("28000") => ": check database.user, and the rules in pg_hba.conf",
            Some("3D000") => ": check database.dbname",
            Some("42501") => ": `connector doctor` shows the missing permissions",
            Some("55006") => ": another program uses the slot",
            _ => "",
        };
        let text = format!("{error}{advice}");
        if error.is_transient() {
            Self::Transient(text)
        } else {
            Self::Lasting(text)
        }
    }
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Self {
        match error.code() {
            code if is_takeover(code) => Self::Lost(error),
            ErrorCode::PermissionDenied => Self::Lasting(error.to_string()),
            _ => Self::Transient(error.to_string()),
        }
    }
}

/// Another node owns the job of the connector now.
pub(crate) fn is_takeover(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::ProducerFenced | ErrorCode::StaleToken)
}
