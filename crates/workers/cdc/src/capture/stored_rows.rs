//! Deletes the rows of outboxes whose events are stored, if that is configured.

use std::sync::Arc;
use std::time::Duration;

use flotilla_cdc_config::CopyMode;
use flotilla_postgres::pgoutput::RelationId;
use flotilla_postgres::{Lsn, Row, Session, quote_literal, quote_table};
use tokio::time::Instant;

use super::Capture;
use crate::change::{ChangeKind, Table};
use crate::error::Problem;
use crate::publication::LOCK_NOT_AVAILABLE;

/// Number of rows that are deleted by one statement.
const STATEMENT_ROWS_MAX: usize = 1_000;
/// Time for deletions each second. The capture waits meanwhile.
const TIME_MAX: Duration = Duration::from_millis(200);
/// Time for a locked row, and how long deletions pause after one.
const LOCK_LIMIT: &str = "SET lock_timeout = '100ms'; ";
const LOCKED_PAUSE: Duration = Duration::from_secs(30);
/// Number of rows that are remembered. The others are found later.
const REMEMBERED_MAX: usize = 100_000;
/// Number of rows that one search finds.
const FOUND_MAX: usize = 20_000;

impl Capture {
    /// Remembers a row of an outbox that is deleted as soon as its event is stored.
    pub(super) fn note_stored_row(&mut self, table: &Arc<Table>, kind: &ChangeKind<'_>) {
        let (ChangeKind::Insert { new: row } | ChangeKind::Read { row, .. }) = kind else {
            return;
        };
        if self.deletes_rows() && !table.key.is_empty() && self.stored_rows.len() < REMEMBERED_MAX {
            let end = self.position();
            let row = (end, Arc::clone(table), table.key_of(row));
            self.stored_rows.push_back(row);
        }
    }

    fn deletes_rows(&self) -> bool {
        let outbox = self.settings.outbox.as_ref();
        outbox.is_some_and(|outbox| outbox.deletes_rows)
    }

    /// Deletes rows whose events are stored.
    pub(super) async fn delete_stored_rows(&mut self) -> Result<(), Problem> {
        let (confirmed, started) = (self.replication.confirmed(), Instant::now());
        while started.elapsed() < TIME_MAX {
            let mut statements = String::new();
            let stored = self.stored_rows.iter().take(STATEMENT_ROWS_MAX);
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
            let statements = format!("{LOCK_LIMIT}{statements}{}", super::start::LOCK_LIMIT);
            match self.session.execute(&statements).await {
                Err(error) if error.state() == Some(LOCK_NOT_AVAILABLE) => {
                    self.stored_rows.rotate_left(count);
                    self.upkeep.deletion = Instant::now() + LOCKED_PAUSE;
                    break;
                }
                deleted => deleted?,
            }
            self.stored_rows.drain(..count);
        }
        Ok(())
    }

    /// Finds rows that were not deleted, for example because a node has failed. Their events are stored when everything is
    /// captured up to the present end of the log.
    pub(super) async fn find_stored_rows(&mut self) -> Result<(), Problem> {
        // Without a copy, the rows that existed before the connector have no events.
        let has_all = self.settings.copy == CopyMode::Initial;
        if !self.deletes_rows() || !has_all || self.stored_rows.len() > REMEMBERED_MAX - FOUND_MAX {
            return Ok(());
        }
        let copied = self.progress.complete.iter();
        let outboxes: Vec<_> = copied
            .filter(|table| self.settings.is_outbox(table))
            .cloned()
            .collect();
        for name in outboxes {
            let Some(table) = find_table(&self.session, &name).await? else {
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
            let mut found = match self.session.copy(&keys).await {
                Err(error) if error.state() == Some(LOCK_NOT_AVAILABLE) => continue,
                found => found?,
            };
            while let Some(row) = found.next().await? {
                rows.push(row);
            }
            let end = "SELECT pg_current_wal_insert_lsn()";
            let end = self
                .session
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
                self.stored_rows
                    .push_back((end, Arc::clone(&table), key.collect()));
            }
        }
        Ok(())
    }
}

async fn find_table(session: &Session, name: &str) -> Result<Option<Arc<Table>>, Problem> {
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
