//! Positions in the log and open transactions, on a primary and on a standby.
//!
//! A standby cannot write to its log or give a transaction a number, and `pg_current_snapshot()` lists no open transactions
//! there.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::session::StandbySnapshot;
use crate::{Lsn, PostgresError, ResultRow, Session, VisibleTransactions, quote_literal};

/// An expression for the position up to which the server can send changes.
pub const LOG_END: &str =
    "(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END)";
/// A standby that has not finished a record within this time is not replaying it: it has only a part of it, or waits.
const REPLAY_TIMEOUT: Duration = Duration::from_millis(200);
const REPLAY_POLL_INTERVAL: Duration = Duration::from_millis(2);

impl Session {
    /// The position up to which the server can send changes. Fails if the server was a standby and has been promoted.
    pub async fn log_end(&self) -> Result<Lsn, PostgresError> {
        position(&self.row_in_same_role(LOG_END).await?, 0)
    }

    /// A position after everything that earlier queries have seen. A stream reaches it even if nothing else is written.
    pub async fn log_barrier(&self, prefix: &str, content: &str) -> Result<Lsn, PostgresError> {
        if self.server().is_standby {
            return self.replayed().await;
        }
        // The stream has only what is flushed. A transaction without a number leaves that to a background process, which takes
        // up to `wal_writer_delay`. No standby needs the message.
        let query = format!(
            "SET LOCAL synchronous_commit = local; SELECT pg_current_wal_insert_lsn(), {}, pg_current_xact_id()",
            self.emission(prefix, content)
        );
        position(&self.row(&query).await?.unwrap_or_default(), 0)
    }

    /// Writes a logical message if the server [can](crate::Server::can_emit_messages). Otherwise a primary writes the commit of
    /// an empty transaction, which needs no right.
    pub async fn advance_log(&self, prefix: &str, content: &str) -> Result<(), PostgresError> {
        if self.server().is_standby {
            return Ok(());
        }
        self.execute(&format!("SELECT {}", self.emission(prefix, content)))
            .await
    }

    fn emission(&self, prefix: &str, content: &str) -> String {
        if !self.server().can_emit_messages {
            return "pg_current_xact_id()".to_owned();
        }
        let (prefix, content) = (quote_literal(prefix), quote_literal(content));
        format!("pg_logical_emit_message(false, {prefix}, {content})")
    }

    /// A snapshot, as PostgreSQL writes it, in which all transactions that have written something are ended or open, and none
    /// is in the future.
    pub async fn begun_transactions(&self) -> Result<String, PostgresError> {
        if self.server().is_standby {
            return self.standby_snapshot().await;
        }
        // All transactions that are open have lower numbers than this one, so the snapshot covers them.
        self.execute("SELECT pg_current_xact_id()").await?;
        let snapshot = self.value("SELECT pg_current_snapshot()").await?;
        Ok(snapshot.unwrap_or_default())
    }

    /// On a standby, transactions that each later query sees. It may see more. `None` on a primary, where
    /// `pg_current_snapshot()` says exactly what a query sees. Must be called outside of a transaction.
    pub async fn visible_on_standby(&self) -> Result<Option<VisibleTransactions>, PostgresError> {
        if !self.server().is_standby {
            return Ok(None);
        }
        let text = self.standby_snapshot().await?;
        let invalid = || PostgresError::Protocol(format!("{text:?} is not a snapshot"));
        VisibleTransactions::parse(&text)
            .ok_or_else(invalid)
            .map(Some)
    }

    /// Looks up the state of each transaction that was open at the previous call, or has begun since.
    async fn standby_snapshot(&self) -> Result<String, PostgresError> {
        let known = self.standby_snapshot.lock().clone();
        let (from, open) =
            known.map_or((0, String::new()), |known| (known.first_unseen, known.open));
        // `age` counts up to the next number, which is after `xmax` if the latest transactions are open.
        let columns = format!(
            "next, (SELECT string_agg(id::text, ',' ORDER BY id) \
               FROM (SELECT unnest('{{{open}}}'::bigint[]) UNION ALL SELECT generate_series(greatest(oldest, {from}), next - 1)) ids(id) \
               WHERE pg_xact_status(id::text::xid8) = 'in progress') \
             FROM (SELECT pg_snapshot_xmin(s)::text::bigint AS oldest, \
               pg_snapshot_xmax(s)::text::bigint + age(xid(pg_snapshot_xmax(s))) AS next FROM pg_current_snapshot() s) bounds"
        );
        let row = self.row_in_same_role(&columns).await?;
        let missing = || PostgresError::Protocol("no snapshot".to_owned());
        let (first_unseen, open) = (row.number(0).ok_or_else(missing)?, row.text(1).to_owned());
        let oldest = open.split(',').next().and_then(|id| id.parse().ok());
        let text = format!("{}:{first_unseen}:{open}", oldest.unwrap_or(first_unseen));
        *self.standby_snapshot.lock() = Some(StandbySnapshot { first_unseen, open });
        Ok(text)
    }

    /// A commit is visible a moment before the standby counts its record as replayed, so this waits for the current record.
    async fn replayed(&self) -> Result<Lsn, PostgresError> {
        let columns =
            "pg_last_wal_replay_lsn(), pg_last_wal_replay_lsn() = pg_last_wal_receive_lsn()";
        let (deadline, mut first) = (Instant::now() + REPLAY_TIMEOUT, None);
        loop {
            let row = self.row_in_same_role(columns).await?;
            let replayed = position(&row, 0)?;
            let has_moved = *first.get_or_insert(replayed) < replayed;
            if has_moved || row.is_true(1) || Instant::now() >= deadline {
                return Ok(replayed);
            }
            sleep(REPLAY_POLL_INTERVAL).await;
        }
    }

    /// Runs a `SELECT` whose result is only right if the server is still what it was at the login.
    async fn row_in_same_role(&self, columns: &str) -> Result<ResultRow, PostgresError> {
        let query = format!("SELECT {columns}; SELECT pg_is_in_recovery()");
        let mut rows = self.rows(&query).await?;
        if rows.pop().unwrap_or_default().is_true(0) != self.server().is_standby {
            let host = self.server().host().to_string();
            return Err(PostgresError::Promoted { host });
        }
        Ok(rows.pop().unwrap_or_default())
    }
}

fn position(row: &ResultRow, column: usize) -> Result<Lsn, PostgresError> {
    let invalid = || PostgresError::Protocol(format!("{:?} is not a position", row.text(column)));
    row.number(column).ok_or_else(invalid)
}
