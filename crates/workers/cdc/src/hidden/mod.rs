//! The columns that `column.exclude.list` and the masks hide.
//!
//! These rules match names, and apply only to the values of events. So a key can still show such a column, and a rule no longer
//! matches after `RENAME` or `SET SCHEMA`.

mod remembered;

use flotilla_cdc_config::{Action, ColumnMask, ConnectorSettings, Edit, Side};
use flotilla_postgres::{PostgresError, Session};

pub(crate) use self::remembered::HiddenColumns;
use crate::events::configured_key;
use crate::publication::is_captured;

/// Columns in a warning are listed up to this number.
const LISTED_MAX: usize = 5;

/// A column of a table, with the names that it has now.
#[derive(Clone, Debug, Default)]
pub(crate) struct CatalogColumn {
    table_id: u32,
    number: i16,
    pub(crate) schema: String,
    pub(crate) table: String,
    pub(crate) name: String,
    /// It is in the primary key, or else in the index of the replica identity.
    pub(crate) is_key: bool,
}

/// The columns of the selected tables, table by table. None if the connector has no rule.
pub(crate) async fn all_columns(
    session: &Session,
    settings: &ConnectorSettings,
) -> Result<Vec<CatalogColumn>, PostgresError> {
    let selection = &settings.selection;
    let has_list = selection.columns.is_some() || selection.excluded_columns.is_some();
    if !has_list && settings.columns.is_empty() {
        return Ok(Vec::new());
    }
    captured_columns(session, settings).await
}

/// The columns of the selected tables, table by table.
pub(crate) async fn captured_columns(
    session: &Session,
    settings: &ConnectorSettings,
) -> Result<Vec<CatalogColumn>, PostgresError> {
    let tables = "SELECT c.oid, n.nspname, c.relname FROM pg_catalog.pg_class c \
                  JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'p') \
                  AND c.relpersistence = 'p' AND n.nspname <> 'information_schema' AND left(n.nspname, 3) <> 'pg_'";
    let mut tables = session.rows(tables).await?;
    tables.retain(|row| is_captured(settings, row.text(1), row.text(2)));
    let ids: Vec<_> = tables.iter().filter_map(|row| row.number(0)).collect();
    columns_of(session, &ids).await
}

/// The columns of the tables with these OIDs, table by table.
pub(crate) async fn columns_of(
    session: &Session,
    tables: &[u32],
) -> Result<Vec<CatalogColumn>, PostgresError> {
    if tables.is_empty() {
        return Ok(Vec::new());
    }
    let tables: Vec<_> = tables.iter().map(u32::to_string).collect();
    let query = format!(
        "SELECT c.oid, a.attnum, n.nspname, c.relname, a.attname, a.attnum = ANY (k.columns) \
         FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
         LEFT JOIN LATERAL (SELECT (i.indkey::int2[])[0:i.indnkeyatts - 1] AS columns FROM pg_catalog.pg_index i \
         WHERE i.indrelid = c.oid AND (i.indisprimary OR i.indisreplident) ORDER BY i.indisprimary DESC LIMIT 1) k ON true \
         JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped \
         WHERE c.oid = ANY ('{{{}}}'::oid[]) ORDER BY 3, 4, 2",
        tables.join(",")
    );
    let rows = session.rows(&query).await?;
    let columns = rows.iter().map(|row| CatalogColumn {
        table_id: row.number(0).unwrap_or_default(),
        number: row.number(1).unwrap_or_default(),
        schema: row.text(2).to_owned(),
        table: row.text(3).to_owned(),
        name: row.text(4).to_owned(),
        is_key: row.is_true(5),
    });
    Ok(columns.collect())
}

/// Names the columns that the values of events hide, and that their keys show.
pub(crate) fn key_warning(
    settings: &ConnectorSettings,
    columns: &[CatalogColumn],
) -> Option<String> {
    let mut shown = Vec::new();
    for columns in columns.chunk_by(|one, other| one.table_id == other.table_id) {
        let (first, table) = (&columns[0], columns[0].table_name());
        let has_events = settings
            .selection
            .selects_table(&first.schema, &first.table);
        if !has_events || settings.is_outbox(&table) || replaces_key(settings, first) {
            continue;
        }
        let configured: Vec<_> = configured_key(settings, &table).collect();
        let is_configured = |column: &CatalogColumn| configured.contains(&&column.name);
        let has_own_key = columns.iter().any(is_configured);
        let key = columns.iter().filter(|column| match has_own_key {
            true => is_configured(column),
            false => column.is_key,
        });
        let hidden = key.filter(|column| !column.is_shown(settings));
        shown.extend(hidden.map(CatalogColumn::full_name));
    }
    let more = match shown.len() {
        0 => return None,
        1..=LISTED_MAX => String::new(),
        count => format!(" and {} more", count - LISTED_MAX),
    };
    shown.truncate(LISTED_MAX);
    Some(format!(
        "the keys of events show {}{more}, because masks and lists of columns apply only to values: choose another key with \
         message.key.columns, or take the key's columns out of these rules",
        shown.join(", ")
    ))
}

/// Whether a transformation may take columns out of the keys of the column's table.
fn replaces_key(settings: &ConnectorSettings, column: &CatalogColumn) -> bool {
    let topic = settings.original_topic(&column.schema, &column.table);
    let traced = (settings.chain.as_ref()).and_then(|chain| chain.trace(&topic));
    let mut steps = traced.into_iter().flat_map(|(steps, _)| steps);
    steps.any(|step| match &step.action {
        Action::Filter | Action::Edit(_, Edit::Cast(_) | Edit::Extract(_)) => false,
        action => action.may_hide(Side::Key),
    })
}

/// Whether a rule names the column, as in `public.users.pin`. One that `column.include.list` lacks is not named by any.
fn is_named_by_rule(settings: &ConnectorSettings, name: &str) -> bool {
    let excluded = settings.selection.excluded_columns.as_ref();
    let mut rules = settings.columns.iter();
    let rule = rules.find(|rule| rule.columns.matches(name));
    excluded.is_some_and(|excluded| excluded.matches(name))
        || rule.is_some_and(|rule| !matches!(rule.mask, ColumnMask::Truncate(_)))
}

impl CatalogColumn {
    /// As in `public.users`.
    pub(crate) fn table_name(&self) -> String {
        format!("{}.{}", self.schema, self.table)
    }

    fn full_name(&self) -> String {
        format!("{}.{}.{}", self.schema, self.table, self.name)
    }

    /// Whether the values of events have it without a mask.
    fn is_shown(&self, settings: &ConnectorSettings) -> bool {
        let (schema, table) = (&self.schema, &self.table);
        is_captured(settings, schema, table)
            && settings.selection.selects_column(schema, table, &self.name)
            && !is_named_by_rule(settings, &self.full_name())
    }
}
