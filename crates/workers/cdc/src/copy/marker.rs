//! Ties queries to the stream: which transactions they see, and where the stream has them all.

use flotilla_postgres::{Lsn, PostgresError, Session, VisibleTransactions, quote_literal};

/// Prefix of messages in the log of the database that belong to connectors.
pub(crate) const MESSAGE_PREFIX: &str = "flotilla";

/// Writes a message to the log of the database.
pub(crate) async fn emit_message(session: &Session, content: &str) -> Result<(), PostgresError> {
    let emit = format!("SELECT {}", emission(content));
    session.rows(&emit).await.map(drop)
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
    // The stream has only what is flushed. A transaction without a number leaves that to a background process, which takes up
    // to `wal_writer_delay`. No standby needs the message.
    let query = format!(
        "SET LOCAL synchronous_commit = local; SELECT pg_current_wal_insert_lsn(), {}, pg_current_xact_id()",
        emission("copy")
    );
    let end = session.value(&query).await?.unwrap_or_default();
    let end = end.parse::<Lsn>();
    end.map_err(|error| PostgresError::Protocol(error.to_string()))
}

fn emission(content: &str) -> String {
    let (prefix, content) = (quote_literal(MESSAGE_PREFIX), quote_literal(content));
    format!("pg_logical_emit_message(false, {prefix}, {content})")
}
