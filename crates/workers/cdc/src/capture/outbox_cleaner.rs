//! Deletes the rows of outboxes whose events are stored, if that is configured.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use flotilla_cdc_config::{ConnectorSettings, CopyMode};
use flotilla_postgres::pgoutput::RelationId;
use flotilla_postgres::{Lsn, Row, Session, quote_literal, quote_table};
use tokio::time::Instant;

use super::SET_LOCK_TIMEOUT;
use super::timer::Timer;
use crate::change::{ChangeKind, Table};
use crate::error::CaptureError;
use crate::progress::Progress;
use crate::publication::LOCK_NOT_AVAILABLE;

/// Number of rows that are deleted by one statement.
const STATEMENT_ROWS_MAX: usize = 1_000;
/// Time for deletions each second. The capture waits meanwhile.
const TIME_MAX: Duration = Duration::from_millis(200);
/// How long a deletion waits for a locked row.
const SET_SHORT_LOCK_TIMEOUT: &str = "SET lock_timeout = '100ms'; ";
/// How long deletions pause after a locked row.
const LOCKED_RETRY_DELAY: Duration = Duration::from_secs(30);
/// Number of rows that are remembered. The others are found later.
const REMEMBERED_MAX: usize = 100_000;
/// Interval between searches for rows that were not deleted.
const SEARCH_INTERVAL: Duration = Duration::from_secs(60);
/// Number of rows that one search finds.
const FOUND_MAX: usize = 20_000;

pub(super) struct OutboxCleaner {
    settings: Arc<ConnectorSettings>,
    /// Rows to delete when the log is confirmed up to a position: table and key.
    rows: VecDeque<(Lsn, Arc<Table>, Vec<String>)>,
    /// When to search for rows whose events are stored, including those of previous nodes.
    search: Timer,
    /// When rows can be deleted again, if one was locked.
    delete_at: Instant,
}

impl OutboxCleaner {
    pub(super) fn new(settings: Arc<ConnectorSettings>) -> Self {
        let now = Instant::now();
        Self {
            settings,
            rows: VecDeque::new(),
            search: Timer::at(now),
            delete_at: now,
        }
    }

    /// Remembers a row of an outbox. It is deleted when the confirmed position has passed `end`.
    pub(super) fn note_row(&mut self, table: &Arc<Table>, kind: &ChangeKind<'_>, end: Lsn) {
        let (ChangeKind::Insert { new: row } | ChangeKind::Read { row, .. }) = kind else {
            return;
        };
        if self.deletes_rows() && !table.key.is_empty() && self.rows.len() < REMEMBERED_MAX {
            let row = (end, Arc::clone(table), table.key_of(row));
            self.rows.push_back(row);
        }
    }

    /// Searches for rows and deletes rows, if either is due.
    pub(super) async fn on_tick(
        &mut self,
        now: Instant,
        session: &Session,
        progress: &Progress,
        confirmed: Lsn,
    ) -> Result<(), CaptureError> {
        if self.search.fire(now, SEARCH_INTERVAL) {
            self.find_stored_rows(session, progress).await?;
        }
        if now >= self.delete_at {
            self.delete_stored_rows(session, confirmed).await?;
        }
        Ok(())
    }

    fn deletes_rows(&self) -> bool {
        let outbox = self.settings.outbox.as_ref();
        outbox.is_some_and(|outbox| outbox.deletes_rows)
    }

    /// Deletes rows whose events are stored.
    async fn delete_stored_rows(
        &mut self,
        session: &Session,
        confirmed: Lsn,
    ) -> Result<(), CaptureError> {
        let started = Instant::now();
        while started.elapsed() < TIME_MAX {
            let mut statements = String::new();
            let stored = self.rows.iter().take(STATEMENT_ROWS_MAX);
            let stored = stored.take_while(|(end, _, _)| *end < confirmed);
            let mut count = 0;
            for (_, table, key) in stored {
                count += 1;
                let values: Vec<_> = key.iter().map(|value| quote_literal(value)).collect();
                statements += &format!(
                    "DELETE FROM {} WHERE ({}) = ({});",
                    quote_table(&table.schema, &table.name),
                    table.key_columns(),
                    values.join(", ")
                );
            }
            if count == 0 {
                break;
            }
            // A setting of a transaction that fails does not last.
            let statements = format!("{SET_SHORT_LOCK_TIMEOUT}{statements}{SET_LOCK_TIMEOUT}");
            match session.execute(&statements).await {
                Err(error) if error.state() == Some(LOCK_NOT_AVAILABLE) => {
                    self.rows.rotate_left(count);
                    self.delete_at = Instant::now() + LOCKED_RETRY_DELAY;
                    break;
                }
                deleted => deleted?,
            }
            self.rows.drain(..count);
        }
        Ok(())
    }

    /// Finds rows that were not deleted, for example because a node has failed. Their events are stored when everything is
    /// captured up to the present end of the log.
    async fn find_stored_rows(
        &mut self,
        session: &Session,
        progress: &Progress,
    ) -> Result<(), CaptureError> {
        // Without a copy, the rows that existed before the connector have no events.
        let has_all = self.settings.copy == CopyMode::Initial;
        if !self.deletes_rows() || !has_all || self.rows.len() > REMEMBERED_MAX - FOUND_MAX {
            return Ok(());
        }
        let copied = progress.complete.iter();
        let outboxes: Vec<_> = copied
            .filter(|table| self.settings.is_outbox(table))
            .cloned()
            .collect();
        for name in outboxes {
            let Some(table) = find_table(session, &name).await? else {
                continue;
            };
            if table.key.is_empty() {
                continue;
            }
            // A table that was created again under this name has no events before it is published.
            let name = quote_table(&table.schema, &table.name);
            let is_published = format!(
                "EXISTS (SELECT FROM pg_catalog.pg_publication p LEFT JOIN pg_catalog.pg_publication_rel r \
                 ON r.prpubid = p.oid AND r.prrelid = {}::regclass WHERE p.pubname = {} \
                 AND (p.puballtables OR r.oid IS NOT NULL))",
                quote_literal(&name),
                quote_literal(&self.settings.publication)
            );
            let keys = format!(
                "COPY (SELECT {} FROM {name} WHERE {is_published} LIMIT {FOUND_MAX}) TO STDOUT",
                table.key_columns(),
            );
            let mut rows: Vec<Row> = Vec::new();
            let mut found = match session.copy(&keys).await {
                Err(error) if error.state() == Some(LOCK_NOT_AVAILABLE) => continue,
                found => found?,
            };
            while let Some(row) = found.next().await? {
                rows.push(row);
            }
            let end = "SELECT pg_current_wal_insert_lsn()";
            let end = session
                .value(end)
                .await?
                .and_then(|end| end.parse::<Lsn>().ok());
            let Some(end) = end else {
                return Ok(());
            };
            for row in rows {
                let key = row
                    .0
                    .iter()
                    .map(|value| value.text().unwrap_or_default().to_owned());
                self.rows
                    .push_back((end, Arc::clone(&table), key.collect()));
            }
        }
        Ok(())
    }
}

async fn find_table(session: &Session, name: &str) -> Result<Option<Arc<Table>>, CaptureError> {
    let (schema, table) = name.split_once('.').unwrap_or(("public", name));
    let id = quote_literal(&quote_table(schema, table));
    let id = session
        .value(&format!("SELECT to_regclass({id})::oid"))
        .await?;
    let Some(id) = id.and_then(|id| id.parse().ok()) else {
        return Ok(None);
    };
    let definition = session.table(RelationId(id)).await?;
    Ok(definition.map(|definition| Arc::new(Table::of_catalog(&definition))))
}
