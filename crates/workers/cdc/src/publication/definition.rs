//! A publication, as it is in the database: its options, and what it sends under which name.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_cdc_config::Operation;
use flotilla_postgres::pgoutput::RelationId;
use flotilla_postgres::{PostgresError, Session, quote_literal};

use super::catalog::{Catalog, CatalogTable, names};

/// The comment of the publications that connectors create. It tells them from those of users and other programs.
pub(super) const OWN_COMMENT: &str = "Created by a connector of Flotilla";
/// The first version with column lists, row filters and publications of schemas.
const FILTERS_VERSION: u32 = 150_000;
/// The operations that can be published, as SQL names them.
pub(super) const OPERATIONS: [(Operation, &str); 4] = [
    (Operation::Insert, "insert"),
    (Operation::Update, "update"),
    (Operation::Delete, "delete"),
    (Operation::Truncate, "truncate"),
];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Publication {
    pub(super) has_all_tables: bool,
    /// Only the owner can add tables.
    pub(super) is_owned: bool,
    /// A connector has created it.
    pub(super) is_own: bool,
    /// `publish_via_partition_root`.
    pub(super) via_root: bool,
    /// `publish_generated_columns`, from PostgreSQL 18 on.
    pub(super) has_stored_columns: bool,
    pub(super) operations: BTreeSet<Operation>,
    pub(super) entries: BTreeMap<RelationId, Entry>,
    pub(super) schemas: BTreeSet<u32>,
}

/// How a publication lists a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Entry {
    /// The column list.
    pub(crate) columns: Option<Vec<String>>,
    /// The columns that the list lacks, apart from generated ones.
    pub(super) unlisted_columns: Vec<String>,
    /// The columns that the row filter uses. `None` if there is no filter.
    filter_columns: Option<Vec<String>>,
}

impl Publication {
    /// Waits for no lock on a table, which the view `pg_publication_tables` would.
    pub(crate) async fn find(session: &Session, name: &str) -> Result<Option<Self>, PostgresError> {
        Self::read(session, name, "true").await
    }

    /// With the entry of one table only.
    pub(crate) async fn find_for(
        session: &Session,
        name: &str,
        table: RelationId,
    ) -> Result<Option<Self>, PostgresError> {
        Self::read(session, name, &format!("r.prrelid = {}", table.0)).await
    }

    /// The column list and the row filter that apply to a table. A publication of its schema overrides them.
    pub(crate) fn entry(&self, table: RelationId, schema: u32) -> Option<&Entry> {
        let entry = self.entries.get(&table);
        entry.filter(|_| !self.schemas.contains(&schema))
    }

    pub(crate) fn publishes(&self, operation: Operation) -> bool {
        self.operations.contains(&operation)
    }

    /// Whether the changes of a table without a column list contain its stored generated columns.
    pub(crate) fn has_stored_columns(&self) -> bool {
        self.has_stored_columns
    }

    /// Whether it names the table, its schema, or all tables.
    pub(super) fn lists(&self, table: &CatalogTable) -> bool {
        self.has_all_tables
            || self.entries.contains_key(&table.id)
            || self.schemas.contains(&table.schema_id)
    }

    /// The table under whose name the changes of this one are sent, if they are sent.
    pub(super) fn sender<'a>(
        &self,
        catalog: &'a Catalog,
        table: &'a CatalogTable,
    ) -> Option<&'a CatalogTable> {
        let topmost = catalog.lineage(table).filter(|one| self.lists(one)).last();
        let sender = topmost.map(|topmost| if self.via_root { topmost } else { table });
        sender.filter(|_| table.is_logged)
    }

    /// Whether the stream has changes under the name of this table.
    pub(super) fn sends(&self, catalog: &Catalog, table: &CatalogTable) -> bool {
        let sender = self.sender(catalog, table);
        sender.is_some_and(|sender| sender.id == table.id)
            && (self.via_root || !table.is_partitioned)
    }

    async fn read(
        session: &Session,
        name: &str,
        tables: &str,
    ) -> Result<Option<Self>, PostgresError> {
        let find = format!(
            "SELECT pubinsert, pubupdate, pubdelete, pubtruncate, oid, puballtables, pg_has_role(pubowner, 'USAGE'), \
             obj_description(oid, 'pg_publication'), pubviaroot, to_jsonb(p) ->> 'pubgencols', \
             current_setting('server_version_num')::int >= {FILTERS_VERSION} \
             FROM pg_catalog.pg_publication p WHERE pubname = {}",
            quote_literal(name)
        );
        let Some(found) = session.row(&find).await? else {
            return Ok(None);
        };
        let (id, has_filters) = (found.text(4), found.is_true(10));
        let (mut details, mut schemas) = ("NULL, NULL, NULL", Vec::new());
        if has_filters {
            details = ENTRY_DETAILS;
            let query = format!(
                "SELECT pnnspid FROM pg_catalog.pg_publication_namespace WHERE pnpubid = {id}"
            );
            schemas = session.rows(&query).await?;
        }
        let entries = format!(
            "SELECT r.prrelid, {details} FROM pg_catalog.pg_publication_rel r WHERE r.prpubid = {id} AND {tables}"
        );
        let entries = session.rows(&entries).await?;
        let entries = entries.iter().filter_map(|row| {
            let entry = Entry {
                columns: names(row, 1),
                filter_columns: names(row, 2),
                unlisted_columns: names(row, 3).unwrap_or_default(),
            };
            Some((RelationId(row.number(0)?), entry))
        });
        let operations = OPERATIONS.iter().zip(0..);
        let operations = operations.filter(|(_, column)| found.is_true(*column));
        Ok(Some(Self {
            has_all_tables: found.is_true(5),
            is_owned: found.is_true(6),
            is_own: found.text(7) == OWN_COMMENT,
            via_root: found.is_true(8),
            has_stored_columns: found.text(9) == "s",
            operations: operations.map(|((operation, _), _)| *operation).collect(),
            entries: entries.collect(),
            schemas: schemas.iter().filter_map(|row| row.number(0)).collect(),
        }))
    }
}

impl Entry {
    pub(crate) fn has_filter(&self) -> bool {
        self.filter_columns.is_some()
    }

    pub(super) fn filter_columns(&self) -> &[String] {
        self.filter_columns.as_deref().unwrap_or_default()
    }
}

/// The row filter of a table as SQL. It waits for a lock on the table.
pub(crate) async fn row_filter(
    session: &Session,
    publication: &str,
    table: RelationId,
) -> Result<Option<String>, PostgresError> {
    let query = format!(
        "SELECT pg_get_expr(r.prqual, r.prrelid) FROM pg_catalog.pg_publication_rel r \
         JOIN pg_catalog.pg_publication p ON p.oid = r.prpubid WHERE p.pubname = {} AND r.prrelid = {}",
        quote_literal(publication),
        table.0
    );
    session.value(&query).await
}

/// The column list, the columns of the row filter, and those that the list lacks. The parsed form of the filter needs no lock.
const ENTRY_DETAILS: &str = "CASE WHEN r.prattrs IS NOT NULL THEN (SELECT json_agg(a.attname ORDER BY a.attnum) \
     FROM pg_catalog.pg_attribute a WHERE a.attrelid = r.prrelid AND a.attnum = ANY (r.prattrs::int2[])) END, \
     CASE WHEN r.prqual IS NOT NULL THEN (SELECT COALESCE(json_agg(a.attname), '[]') FROM pg_catalog.pg_attribute a \
     WHERE a.attrelid = r.prrelid AND position(':varattno ' || a.attnum || ' ' IN r.prqual::text) > 0) END, \
     CASE WHEN r.prattrs IS NOT NULL THEN (SELECT json_agg(a.attname ORDER BY a.attnum) FROM pg_catalog.pg_attribute a \
     WHERE a.attrelid = r.prrelid AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = '' \
     AND a.attnum <> ALL (r.prattrs::int2[])) END";
