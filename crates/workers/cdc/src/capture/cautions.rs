//! Finds tables whose records cannot be told apart by their topics and keys.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_cdc_config::{ConnectorSettings, Operation};
use flotilla_postgres::{PostgresError, Session};
use tokio::time::Instant;

use super::timer::Timer;
use crate::events::configured_key;
use crate::progress::Progress;

const INTERVAL: Duration = Duration::from_secs(10);
/// For each kind of warning.
const LISTED_MAX: usize = 3;

pub(super) struct Cautions {
    timer: Timer,
    warnings: Vec<String>,
}

/// A column, and whether the change of a deleted row contains it.
struct KeyColumn {
    name: String,
    is_primary: bool,
    is_identity: bool,
}

impl Cautions {
    pub(super) fn new() -> Self {
        Self {
            timer: Timer::at(Instant::now()),
            warnings: Vec::new(),
        }
    }

    pub(super) fn warnings(&self) -> &[String] {
        &self.warnings
    }

    pub(super) async fn refresh(
        &mut self,
        session: &Session,
        settings: &ConnectorSettings,
        progress: &Progress,
    ) -> Result<(), PostgresError> {
        if !self.timer.fire(Instant::now(), INTERVAL) {
            return Ok(());
        }
        self.warnings = Box::pin(table_warnings(session, settings, progress)).await?;
        Ok(())
    }
}

pub(crate) async fn table_warnings(
    session: &Session,
    settings: &ConnectorSettings,
    progress: &Progress,
) -> Result<Vec<String>, PostgresError> {
    let is_wanted = |name: &&String| {
        let (schema, table) = name.split_once('.').unwrap_or(("", name));
        settings.selection.selects_table(schema, table) && !settings.is_outbox(name)
    };
    let tables: BTreeSet<_> = progress.tables().filter(is_wanted).cloned().collect();
    let mut warnings = shared_topics(settings, &tables);
    if !settings.skipped.contains(&Operation::Delete) {
        warnings.extend(unknown_keys(session, settings, &tables).await?);
    }
    Ok(warnings)
}

/// Tables that a router or a template of the user merges are meant to share their topic.
fn shared_topics(settings: &ConnectorSettings, tables: &BTreeSet<String>) -> Vec<String> {
    let names = &settings.topics;
    let mut topics: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for name in tables
        .iter()
        .filter(|_| names.template.contains("${table}"))
    {
        let (schema, table) = name.split_once('.').unwrap_or(("", name));
        let topic = settings.original_topic(schema, table);
        topics.entry(topic).or_default().push((name, table));
    }
    let warnings = topics.iter().filter_map(|(topic, tables)| {
        let ((first, name), others) = tables.split_first()?;
        let mangled = others.iter().find(|(_, other)| other != name);
        let (second, advice) = match (mangled, others.first()?) {
            (None, _) if !names.template.contains("${schema}") && !names.has_default_template => return None,
            (None, (second, _)) if !names.template.contains("${schema}") => (second, "put ${schema} into topic.name.template"),
            (Some((second, _)), _) | (None, (second, _)) => (second, "set topic.name.adjustment.mode=hash"),
        };
        Some(format!(
            "{first} and {second} share the topic {topic}, where their keys can be equal: {advice}, and copy them again"
        ))
    });
    warnings.take(LISTED_MAX).collect()
}

/// PostgreSQL sends only the replica identity of a deleted row. A partition can have its own.
async fn unknown_keys(
    session: &Session,
    settings: &ConnectorSettings,
    captured: &BTreeSet<String>,
) -> Result<Vec<String>, PostgresError> {
    // By default the identity is the primary key, which is the key unless another one is configured.
    let identities = if settings.keys.is_empty() {
        "'i'"
    } else {
        "'i', 'd'"
    };
    let query = format!(
        "SELECT n.nspname || '.' || t.relname, a.attname, a.attnum = ANY ((p.indkey::int2[])[0:p.indnkeyatts - 1]), \
         a.attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1]), o.nspname || '.' || c.relname \
         FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace o ON o.oid = c.relnamespace \
         LEFT JOIN pg_catalog.pg_partition_ancestors(CASE c.relreplident WHEN 'i' THEN c.oid END) u ON true \
         JOIN pg_catalog.pg_class t ON t.oid = COALESCE(u.relid, c.oid) JOIN pg_catalog.pg_namespace n ON n.oid = t.relnamespace \
         JOIN pg_catalog.pg_index i ON i.indrelid = c.oid \
         AND CASE c.relreplident WHEN 'i' THEN i.indisreplident ELSE i.indisprimary END \
         LEFT JOIN pg_catalog.pg_index p ON p.indrelid = c.oid AND p.indisprimary \
         JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped \
         WHERE c.relreplident IN ({identities}) AND c.relkind IN ('r', 'p') ORDER BY c.oid, a.attnum"
    );
    let mut tables: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for row in session.rows(&query).await? {
        if let Some(table) = captured.get(row.text(0)) {
            let relation = row.text(4).to_owned();
            tables
                .entry((table, relation))
                .or_default()
                .push(KeyColumn {
                    name: row.text(1).to_owned(),
                    is_primary: row.is_true(2),
                    is_identity: row.is_true(3),
                });
        }
    }
    let warnings = tables
        .iter()
        .filter_map(|((table, relation), columns)| unknown_key(settings, table, relation, columns));
    Ok(warnings.take(LISTED_MAX).collect())
}

/// `relation` is the captured `table`, or one of its partitions.
fn unknown_key(
    settings: &ConnectorSettings,
    table: &str,
    relation: &str,
    columns: &[KeyColumn],
) -> Option<String> {
    let configured: Vec<_> = configured_key(settings, table).collect();
    let is_configured = columns
        .iter()
        .any(|column| configured.contains(&&column.name));
    let missing = columns.iter().find(|column| {
        let is_key = if is_configured {
            configured.contains(&&column.name)
        } else {
            column.is_primary
        };
        is_key && !column.is_identity
    })?;
    let identity = columns.iter().filter(|column| column.is_identity);
    let identity: Vec<_> = identity.map(|column| column.name.as_str()).collect();
    Some(format!(
        "deletes in {relation} have no key, because its replica identity lacks the column {}: give the table REPLICA IDENTITY \
         FULL, or set message.key.columns={table}:{}",
        missing.name,
        identity.join(",")
    ))
}
