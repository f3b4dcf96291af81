//! What the catalog says about how a table is read: its published columns and rows, and the order of its key.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_cdc_config::{ConnectorSettings, CopyMode, Operation};
use flotilla_postgres::pgoutput::RelationId;
use flotilla_postgres::{
    ColumnDefinition, PostgresError, Session, TransactionId, quote_identifier, quote_literal,
    quote_table,
};

use crate::change::Table;
use crate::publication::{Publication, is_needed, row_filter};

/// A table, as far as it can be known without a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Located {
    pub(crate) id: RelationId,
    schema_id: u32,
    pub(super) quoted: String,
    pub(crate) is_partitioned: bool,
    /// Rights to single columns do not allow `LOCK TABLE`.
    pub(super) may_lock: bool,
}

/// The parts of a table that change without a change of its definition.
pub(super) struct Storage {
    /// Changes whenever the [`Layout`] does.
    pub(super) version: String,
    /// False if the table was replaced or written again after the transaction began. A query would see none of its rows.
    pub(super) is_visible: bool,
    pub(super) definers: Vec<TransactionId>,
    pub(super) files: BTreeMap<u32, u32>,
    /// Of the largest partition.
    pub(super) pages_max: u32,
    /// Of all partitions together.
    pub(super) pages: u64,
    pub(super) rows_estimated: u64,
}

pub(crate) struct Layout {
    /// With the columns that the stream has.
    pub(crate) table: Arc<Table>,
    /// For `FROM`. Tables that inherit from this one are captured as tables of their own.
    pub(crate) relation: String,
    /// Whether each column is read. The others are in no event.
    pub(super) is_read: Vec<bool>,
    pub(super) has_writers: bool,
    pub(super) has_all_writes: bool,
    /// The row filter of the publication.
    pub(crate) filter: Option<String>,
    /// Describes the order of the key. `None` if no index has the usual order of its types.
    pub(super) key_order: Option<String>,
    /// The schemas with the operators of the key, other than `pg_catalog`.
    operator_schemas: Vec<String>,
}

impl Located {
    /// `name` is as in `public.orders`, and both of its parts can contain dots.
    pub(crate) async fn find(session: &Session, name: &str) -> Result<Option<Self>, PostgresError> {
        let splits = name.match_indices('.').map(|(at, _)| {
            let (schema, table) = (quote_literal(&name[..at]), quote_literal(&name[at + 1..]));
            format!("(n.nspname = {schema} AND c.relname = {table})")
        });
        let condition = splits.fold("false".to_owned(), |all, one| format!("{all} OR {one}"));
        let query = format!(
            "SELECT c.oid, n.oid, n.nspname, c.relname, c.relkind = 'p', has_table_privilege(c.oid, 'SELECT') \
             FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
             WHERE c.relkind IN ('r', 'p') AND ({condition}) ORDER BY c.oid"
        );
        Ok(session.row(&query).await?.map(|row| Self {
            id: RelationId(row.number(0).unwrap_or_default()),
            schema_id: row.number(1).unwrap_or_default(),
            quoted: quote_table(row.text(2), row.text(3)),
            is_partitioned: row.is_true(4),
            may_lock: row.is_true(5),
        }))
    }

    pub(super) fn relation(&self) -> String {
        let only = if self.is_partitioned { "" } else { "ONLY " };
        format!("{only}{}", self.quoted)
    }
}

impl Storage {
    /// The table must be locked.
    pub(super) async fn read(session: &Session, table: &Located) -> Result<Self, PostgresError> {
        let (id, name) = (table.id.0, quote_literal(&table.quoted));
        // Each change of the catalog writes a row with the number of its transaction. Queries see the rows of their snapshot,
        // and functions the latest ones.
        let query = format!(
            "SELECT c.oid, c.xmin, c.relfilenode, pg_relation_size(c.oid) / current_setting('block_size')::int, \
             CASE WHEN c.relkind = 'r' THEN GREATEST(0, c.reltuples)::bigint END, \
             to_regclass({name}) = {id}::oid AND COALESCE(pg_relation_filenode(c.oid), 0) = c.relfilenode, \
             CASE WHEN c.oid = {id} THEN concat_ws(' ', c.oid, c.xmin, \
             ARRAY(SELECT xmin FROM pg_catalog.pg_attribute WHERE attrelid = {id} AND attnum <> 0 ORDER BY attnum), \
             ARRAY(SELECT xmin FROM pg_catalog.pg_attrdef WHERE adrelid = {id}), \
             ARRAY(SELECT xmin FROM pg_catalog.pg_index WHERE indrelid = {id}), \
             ARRAY(SELECT xmin FROM pg_catalog.pg_publication_rel WHERE prrelid = {id}), \
             ARRAY(SELECT xmin FROM pg_catalog.pg_publication), (SELECT max(oid) FROM pg_catalog.pg_enum)) END \
             FROM pg_catalog.pg_class c \
             WHERE c.oid = ANY (ARRAY(SELECT relid::oid FROM pg_partition_tree({id})) || {id}::oid)"
        );
        let rows = session.rows(&query).await?;
        let numbers = |column| rows.iter().filter_map(move |row| row.number::<u32>(column));
        let files = rows
            .iter()
            .filter_map(|row| row.number(0).zip(row.number(2)));
        Ok(Self {
            version: rows.iter().map(|row| row.text(6)).collect(),
            is_visible: !rows.is_empty() && rows.iter().all(|row| row.is_true(5)),
            definers: numbers(1).map(TransactionId).collect(),
            files: files.filter(|(_, file)| *file > 0).collect(),
            pages_max: numbers(3).max().unwrap_or_default(),
            pages: numbers(3).map(u64::from).sum(),
            rows_estimated: rows.iter().filter_map(|row| row.number::<u64>(4)).sum(),
        })
    }
}

impl Layout {
    /// `None` if the table or its publication no longer exists. It waits for a lock on a table that has a row filter.
    pub(crate) async fn read(
        session: &Session,
        settings: &ConnectorSettings,
        located: &Located,
    ) -> Result<Option<Self>, PostgresError> {
        let Some(mut definition) = session.table(located.id).await? else {
            return Ok(None);
        };
        let found = Publication::find_for(session, &settings.publication, located.id).await?;
        // Without its publication, it is unknown which rows and columns of the table are withheld.
        if found.is_none() && settings.copy != CopyMode::InitialOnly {
            return Ok(None);
        }
        let publication = found.unwrap_or_default();
        let entry = publication.entry(located.id, located.schema_id);
        let filter = match entry {
            Some(entry) if entry.has_filter() => {
                row_filter(session, &settings.publication, located.id).await?
            }
            _ => None,
        };
        let columns = Columns::read(session, located.id).await?;
        let listed = entry.and_then(|entry| entry.columns.as_ref());
        definition
            .columns
            .retain_mut(|column: &mut ColumnDefinition| {
                let is_generated = std::mem::take(&mut column.is_generated);
                match listed {
                    Some(listed) => listed.contains(&column.name),
                    None if !is_generated => true,
                    None => {
                        publication.has_stored_columns() && columns.stored.contains(&column.name)
                    }
                }
            });
        let table = Table::of_catalog(&definition);
        // The events of an outbox can use any column, and rows without a key are compared as a whole.
        let wants_all = table.key.is_empty() || settings.is_outbox(&table.full_name());
        let is_read = table.columns.iter().enumerate().map(|(place, column)| {
            table.key.contains(&place)
                || is_needed(settings, &table.schema, &table.name, &column.name)
                || (wants_all && !columns.denied.contains(&column.name))
        });
        let (key_order, operator_schemas) = key_order(session, located.id, &table).await?;
        Ok(Some(Self {
            is_read: is_read.collect(),
            relation: located.relation(),
            has_writers: !columns.denied.iter().any(|name| name == "xmin"),
            has_all_writes: publication.publishes(Operation::Insert)
                && publication.publishes(Operation::Update),
            filter,
            key_order,
            operator_schemas,
            table: Arc::new(table),
        }))
    }

    /// A statement that lets the rest of the transaction find the operators of the key. Without it, PostgreSQL would compare
    /// a type such as `citext` as text, or not at all.
    pub(crate) fn find_operators(&self) -> String {
        if self.operator_schemas.is_empty() {
            return String::new();
        }
        let schemas = self.operator_schemas.iter();
        let schemas: Vec<_> = schemas.map(|name| quote_identifier(name)).collect();
        format!(
            "SELECT set_config('search_path', concat_ws(', ', NULLIF(current_setting('search_path'), ''), {}), true);",
            quote_literal(&schemas.join(", "))
        )
    }
}

/// Names of columns.
struct Columns {
    stored: Vec<String>,
    denied: Vec<String>,
}

impl Columns {
    async fn read(session: &Session, RelationId(id): RelationId) -> Result<Self, PostgresError> {
        let query = format!(
            "SELECT attname, attgenerated = 's', NOT has_column_privilege(attrelid, attnum, 'SELECT') \
             FROM pg_catalog.pg_attribute WHERE attrelid = {id} AND NOT attisdropped"
        );
        let rows = session.rows(&query).await?;
        let names = |column| {
            let rows = rows.iter().filter(|row| row.is_true(column));
            rows.map(|row| row.text(0).to_owned()).collect()
        };
        Ok(Self {
            stored: names(1),
            denied: names(2),
        })
    }
}

/// See [`Layout::key_order`] and [`Layout::operator_schemas`]. A key is unique in the order of its index only, so that order
/// has to be the one of the operator `<`.
async fn key_order(
    session: &Session,
    RelationId(id): RelationId,
    table: &Table,
) -> Result<(Option<String>, Vec<String>), PostgresError> {
    let query = format!(
        "SELECT a.attname, concat_ws(':', a.attnum, a.atttypid, a.attcollation), n.nspname \
         FROM (SELECT * FROM pg_catalog.pg_index WHERE indrelid = {id} AND (indisprimary OR indisreplident)) i \
         CROSS JOIN generate_series(0, i.indnkeyatts - 1) AS k(place) \
         JOIN pg_catalog.pg_attribute a ON a.attrelid = {id} AND a.attnum = i.indkey[k.place] \
         JOIN pg_catalog.pg_opclass c ON c.oid = i.indclass[k.place] \
         JOIN pg_catalog.pg_am m ON m.oid = c.opcmethod AND m.amname = 'btree' \
         JOIN pg_catalog.pg_amop p ON p.amopfamily = c.opcfamily AND p.amopstrategy = 1 \
         AND p.amoplefttype = c.opcintype AND p.amoprighttype = c.opcintype \
         JOIN pg_catalog.pg_operator o ON o.oid = p.amopopr AND o.oprname = '<' \
         JOIN pg_catalog.pg_namespace n ON n.oid = o.oprnamespace \
         WHERE c.opcdefault AND i.indcollation[k.place] = a.attcollation"
    );
    let rows = session.rows(&query).await?;
    let columns = table.key.iter().map(|place| {
        let name = &table.columns[*place].name;
        rows.iter().find(|row| row.text(0) == name)
    });
    let columns: Vec<_> = columns.collect::<Option<_>>().unwrap_or_default();
    let order: Vec<_> = columns.iter().map(|row| row.text(1)).collect();
    let schemas = columns.iter().map(|row| row.text(2).to_owned());
    let schemas = schemas.filter(|schema| schema != "pg_catalog");
    let order = (!order.is_empty()).then(|| order.join(" "));
    Ok((order, schemas.collect()))
}
