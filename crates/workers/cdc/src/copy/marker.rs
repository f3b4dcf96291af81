//! Ties queries to the stream: which transactions they see, and where the stream has them all.

use flotilla_postgres::{Lsn, PostgresError, Session, VisibleTransactions};

/// Prefix of messages in the log of the database that belong to connectors.
pub(crate) const MESSAGE_PREFIX: &str = "flotilla";

/// Writes a message to the log of the database, if the server and the user can.
pub(crate) async fn emit_message(session: &Session, content: &str) -> Result<(), PostgresError> {
    session.advance_log(MESSAGE_PREFIX, content).await
}

/// The transactions that the open transaction sees.
pub(super) async fn visible(session: &Session) -> Result<VisibleTransactions, PostgresError> {
    let text = session.value("SELECT pg_current_snapshot()").await?;
    let text = text.unwrap_or_default();
    VisibleTransactions::parse(&text)
        .ok_or_else(|| PostgresError::Protocol(format!("{text:?} is not a snapshot")))
}

/// Returns the end of the log, and writes a message after it, at which the stream passes that position.
pub(crate) async fn barrier(session: &Session) -> Result<Lsn, PostgresError> {
    session.log_barrier(MESSAGE_PREFIX, "copy").await
}
