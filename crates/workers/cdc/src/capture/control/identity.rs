//! Gives tables `REPLICA IDENTITY FULL`, as `replica.identity.autoset.values` asks.

use std::time::Duration;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_postgres::{PostgresError, ResultRow, Session, quote_table};
use tokio::time::Instant;

use crate::publication::install_guard;

/// Each attempt can make the application wait for a moment.
const INTERVAL: Duration = Duration::from_secs(30);
/// After this many tables that cannot be altered, the others wait for the next attempt.
const FAILURES_MAX: usize = 5;

/// The tables with another identity, each with the table whose partition it is. The last column says whether PostgreSQL would
/// refuse updates: an identity must not have columns that a publication leaves out.
const TABLES: &str = "\
    SELECT n.nspname, c.relname, rn.nspname, r.relname, \
        EXISTS (SELECT FROM pg_catalog.pg_publication_rel p WHERE to_jsonb(p) ->> 'prattrs' IS NOT NULL \
            AND (p.prrelid = c.oid OR p.prrelid IN (SELECT relid FROM pg_partition_ancestors(c.oid)))) \
        OR current_setting('server_version_num')::int >= 180000 AND EXISTS (SELECT FROM pg_catalog.pg_attribute a \
            WHERE a.attrelid = c.oid AND a.attgenerated <> '' AND NOT a.attisdropped AND (a.attgenerated = 'v' \
            OR EXISTS (SELECT FROM pg_catalog.pg_publication p WHERE to_jsonb(p) ->> 'pubgencols' <> 's'))) \
    FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
    JOIN pg_catalog.pg_class r ON r.oid = COALESCE(pg_partition_root(c.oid), c.oid) \
    JOIN pg_catalog.pg_namespace rn ON rn.oid = r.relnamespace \
    WHERE c.relkind IN ('r', 'p') AND c.relpersistence = 'p' AND c.relreplident <> 'f' \
    AND n.nspname <> 'information_schema' AND n.nspname NOT LIKE 'pg\\_%' ORDER BY 1, 2";

pub(in crate::capture) struct Identities {
    next_attempt: Instant,
    has_tried_guard: bool,
    /// Tables that do not have the identity, with the reasons.
    failures: Vec<String>,
}

impl Identities {
    pub(in crate::capture) fn new() -> Self {
        Self {
            next_attempt: Instant::now(),
            has_tried_guard: false,
            failures: Vec::new(),
        }
    }

    /// Does nothing unless an attempt is due.
    pub(in crate::capture) async fn set(
        &mut self,
        session: &Session,
        settings: &ConnectorSettings,
    ) -> Result<(), PostgresError> {
        if settings.lifecycle.full_identity.is_none() || Instant::now() < self.next_attempt {
            return Ok(());
        }
        self.failures.clear();
        if !std::mem::replace(&mut self.has_tried_guard, true) {
            install_guard(session).await?;
        }
        let tables = session.rows(TABLES).await?;
        for table in tables.iter().filter(|table| is_wanted(settings, table)) {
            if self.failures.len() == FAILURES_MAX {
                break;
            }
            if let Err(reason) = alter(session, table).await? {
                let (schema, name) = (table.text(0), table.text(1));
                self.failures.push(format!("{schema}.{name} ({reason})"));
            }
        }
        self.next_attempt = Instant::now() + INTERVAL;
        Ok(())
    }

    pub(in crate::capture) fn warning(&self) -> Option<String> {
        (!self.failures.is_empty()).then(|| {
            format!(
                "`before` lacks columns, because REPLICA IDENTITY FULL could not be set for {}",
                self.failures.join(", ")
            )
        })
    }
}

fn is_wanted(settings: &ConnectorSettings, table: &ResultRow) -> bool {
    let names = [
        (table.text(0), table.text(1)),
        (table.text(2), table.text(3)),
    ];
    names.into_iter().any(|(schema, name)| {
        let (full_name, wanted) = (
            format!("{schema}.{name}"),
            &settings.lifecycle.full_identity,
        );
        settings.selection.selects_table(schema, name)
            && !settings.is_outbox(&full_name)
            && wanted.as_ref().is_some_and(|one| one.matches(&full_name))
    })
}

/// Returns why the table keeps its identity.
async fn alter(session: &Session, table: &ResultRow) -> Result<Result<(), String>, PostgresError> {
    if table.is_true(4) {
        let reason = "updates would fail, because it has columns that are not published";
        return Ok(Err(reason.to_owned()));
    }
    // Statements of the application wait behind the request for the lock.
    let alter = format!(
        "SET LOCAL lock_timeout = '200ms'; ALTER TABLE {} REPLICA IDENTITY FULL",
        quote_table(table.text(0), table.text(1))
    );
    match session.execute(&alter).await {
        Err(error) if error.state().is_some() => Ok(Err(error.to_string())),
        altered => altered.map(Ok),
    }
}
