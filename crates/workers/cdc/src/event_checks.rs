//! The doctor's checks of what events lack, as far as the definitions of the tables show it.

use flotilla_cdc_config::{ConnectorSettings, EventFormat};
use flotilla_postgres::pgoutput::{RelationId, ReplicaIdentity};
use flotilla_postgres::{PostgresError, Session};

use crate::change::Table;
use crate::continuity::list;
use crate::events::{Losses, configured_key};
use crate::hidden;
use crate::pipeline::Pipeline;

/// The definition of a table takes several queries.
const TABLES_MAX: usize = 50;
/// The tables with an optional column that has a default, or with a large column whose type may have no placeholder.
const CANDIDATES: &str = "SELECT c.oid, n.nspname, c.relname FROM pg_catalog.pg_class c \
     JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'p') AND c.relpersistence = 'p' \
     AND n.nspname <> 'information_schema' AND left(n.nspname, 3) <> 'pg_' AND EXISTS (SELECT FROM pg_catalog.pg_attribute a \
     WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND ((a.atthasdef AND NOT a.attnotnull) \
     OR (a.attstorage <> 'p' AND a.atttypid <> ALL ('{text,varchar,bpchar,json,jsonb,bytea,numeric}'::regtype[])))) \
     ORDER BY c.relispartition, 2, 3";

/// `losses` are those that the events have had so far.
pub(crate) async fn value_warnings(
    session: &Session,
    settings: &ConnectorSettings,
    mut losses: Losses,
) -> Result<Vec<String>, PostgresError> {
    if settings.format == EventFormat::Kbroker {
        return Ok(losses.warnings().collect());
    }
    let mut tables = session.rows(CANDIDATES).await?;
    tables.retain(|row| has_events(settings, row.text(1), row.text(2)));
    let pipeline = Pipeline::new(settings);
    for id in tables
        .iter()
        .take(TABLES_MAX)
        .filter_map(|row| row.number(0))
    {
        if let Some(definition) = session.table(RelationId(id)).await? {
            let is_full = definition.replica_identity == ReplicaIdentity::Full;
            pipeline.foresee(&Table::of_catalog(&definition), is_full, &mut losses);
        }
    }
    let mut warnings: Vec<_> = losses.warnings().collect();
    if let Some(next) = tables.get(TABLES_MAX) {
        warnings.push(format!(
            "the defaults and large values of {} tables, from {}.{} on, are not checked: the state names a column when an event \
             lacks its value",
            tables.len() - TABLES_MAX,
            next.text(1),
            next.text(2)
        ));
    }
    Ok(warnings)
}

/// Names the columns of `message.key.columns` that their tables do not have.
pub(crate) async fn key_warning(
    session: &Session,
    settings: &ConnectorSettings,
) -> Result<Option<String>, PostgresError> {
    if settings.keys.is_empty() {
        return Ok(None);
    }
    let mut columns = hidden::captured_columns(session, settings).await?;
    columns.retain(|column| has_events(settings, &column.schema, &column.table));
    let mut missing = Vec::new();
    for columns in columns.chunk_by(|one, other| one.table_name() == other.table_name()) {
        let table = columns[0].table_name();
        let unknown = configured_key(settings, &table)
            .filter(|name| columns.iter().all(|column| column.name != **name));
        missing.extend(unknown.map(|name| format!("{table}.{name}")));
    }
    let missing: Vec<_> = missing.iter().map(String::as_str).collect();
    Ok((!missing.is_empty()).then(|| {
        format!(
            "message.key.columns names {}, but there is no such column, so keys have only the other named columns, or else the \
             primary key: correct the property",
            list(&missing)
        )
    }))
}

fn has_events(settings: &ConnectorSettings, schema: &str, table: &str) -> bool {
    settings.selection.selects_table(schema, table)
        && !settings.is_outbox(&format!("{schema}.{table}"))
}
