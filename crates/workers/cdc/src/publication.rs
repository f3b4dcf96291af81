//! The publication of a connector: the tables whose changes the database sends.

use flotilla_cdc_config::{ConnectorSettings, PublicationMode};
use flotilla_postgres::{PostgresError, Session, quote_identifier, quote_literal, quote_table};

use crate::error::CaptureError;

pub(crate) const LOCK_NOT_AVAILABLE: &str = "55P03";
/// Tables that are left out are listed up to this number.
const LISTED_MAX: usize = 5;

/// A table that the configuration selects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SelectedTable {
    pub(crate) schema: String,
    pub(crate) name: String,
    /// It has a primary key or another replica identity. Without one, PostgreSQL refuses to update and delete the rows of a
    /// published table.
    pub(crate) has_identity: bool,
    pub(crate) is_readable: bool,
    /// Only the owner of a table can publish it.
    pub(crate) is_owned: bool,
}

impl SelectedTable {
    /// As in `public.orders`.
    pub(crate) fn full_name(&self) -> String {
        format!("{}.{}", self.schema, self.name)
    }

    pub(crate) fn quoted(&self) -> String {
        quote_table(&self.schema, &self.name)
    }

    /// Why the connector does not add the table to its publication.
    fn obstacle(&self) -> Option<&'static str> {
        if !self.has_identity {
            Some("has no primary key")
        } else if !self.is_readable {
            Some("may not be read by the user")
        } else if !self.is_owned {
            Some("belongs to another user")
        } else {
            None
        }
    }
}

pub(crate) async fn selected_tables(
    session: &Session,
    settings: &ConnectorSettings,
) -> Result<Vec<SelectedTable>, PostgresError> {
    // Partitions are captured as a part of their table.
    let tables = session
        .rows(
            "SELECT n.nspname, c.relname, c.relreplident = 'f' OR EXISTS (SELECT FROM pg_catalog.pg_index i \
             WHERE i.indrelid = c.oid AND CASE c.relreplident WHEN 'd' THEN i.indisprimary \
             WHEN 'i' THEN i.indisreplident END), \
             has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'), \
             pg_has_role(c.relowner, 'USAGE') \
             FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
             WHERE c.relkind IN ('r', 'p') AND NOT c.relispartition AND c.relpersistence = 'p' \
             AND n.nspname <> 'information_schema' AND n.nspname NOT LIKE 'pg\\_%' ORDER BY 1, 2",
        )
        .await?;
    let tables = tables.iter().map(|row| SelectedTable {
        schema: row.text(0).to_owned(),
        name: row.text(1).to_owned(),
        has_identity: row.is_true(2),
        is_readable: row.is_true(3),
        is_owned: row.is_true(4),
    });
    let selected = tables.filter(|table| is_captured(settings, &table.schema, &table.name));
    Ok(selected.collect())
}

pub(crate) fn is_captured(settings: &ConnectorSettings, schema: &str, table: &str) -> bool {
    settings.is_outbox(&format!("{schema}.{table}"))
        || settings.selection.selects_table(schema, table)
}

/// A publication, as it is in the database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Publication {
    has_all_tables: bool,
    /// Only the owner can add tables.
    pub(crate) is_owned: bool,
    tables: Vec<(String, String)>,
}

impl Publication {
    pub(crate) async fn find(session: &Session, name: &str) -> Result<Option<Self>, PostgresError> {
        let name = quote_literal(name);
        let find = format!(
            "SELECT puballtables, pg_has_role(pubowner, 'USAGE') FROM pg_publication WHERE pubname = {name}"
        );
        let Some(found) = session.row(&find).await? else {
            return Ok(None);
        };
        // The view `pg_publication_tables` would wait for locks on the tables.
        let mut tables = format!(
            "SELECT n.nspname, c.relname FROM pg_publication p JOIN pg_publication_rel r ON r.prpubid = p.oid \
             JOIN pg_class c ON c.oid = r.prrelid JOIN pg_namespace n ON n.oid = c.relnamespace \
             WHERE p.pubname = {name}"
        );
        let has_schemas =
            "SELECT 1 WHERE to_regclass('pg_catalog.pg_publication_namespace') IS NOT NULL";
        if session.row(has_schemas).await?.is_some() {
            tables += &format!(
                " UNION SELECT n.nspname, c.relname FROM pg_publication p \
                 JOIN pg_publication_namespace s ON s.pnpubid = p.oid JOIN pg_namespace n ON n.oid = s.pnnspid \
                 JOIN pg_class c ON c.relnamespace = n.oid WHERE p.pubname = {name}"
            );
        }
        let tables = session.rows(&tables).await?;
        let tables = tables
            .iter()
            .map(|row| (row.text(0).to_owned(), row.text(1).to_owned()));
        Ok(Some(Self {
            has_all_tables: found.is_true(0),
            is_owned: found.is_true(1),
            tables: tables.collect(),
        }))
    }

    pub(crate) fn has(&self, table: &SelectedTable) -> bool {
        let is_table =
            |(schema, name): &(String, String)| (schema, name) == (&table.schema, &table.name);
        self.has_all_tables || self.tables.iter().any(is_table)
    }
}

/// The tables of the publication after [`publish`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Published {
    /// The selected tables that it has.
    pub(crate) tables: Vec<String>,
    /// Those among them that it did not have before.
    pub(crate) added: Vec<String>,
    /// Selected tables that are not captured, with the reasons. Empty if there are none.
    pub(crate) left_out: String,
}

/// Creates the publication, or adds the selected tables that it lacks. Tables whose writers would suffer are left out.
pub(crate) async fn publish(
    session: &Session,
    settings: &ConnectorSettings,
    selected: &[SelectedTable],
) -> Result<Published, CaptureError> {
    let name = quote_identifier(&settings.publication);
    let Some(found) = Publication::find(session, &settings.publication).await? else {
        return create(session, settings.publication_mode, &name, selected).await;
    };
    let (present, missing): (Vec<_>, Vec<_>) = selected.iter().partition(|table| found.has(table));
    let mut published = Published {
        tables: names(&present),
        ..Published::default()
    };
    let mut left_out = Vec::new();
    for table in missing {
        let obstacle = match table.obstacle() {
            _ if settings.publication_mode != PublicationMode::Filtered => Some(
                "is not in the publication, and only publication.autocreate.mode=filtered adds it",
            ),
            None if !found.is_owned => {
                Some("is not in the publication, which belongs to another user")
            }
            None => add(session, &name, table).await?.err(),
            obstacle => obstacle,
        };
        match obstacle {
            Some(obstacle) => left_out.push((table, obstacle)),
            None => published.added.push(table.full_name()),
        }
    }
    published.tables.extend(published.added.iter().cloned());
    published.left_out = describe(&left_out);
    if settings.publication_mode == PublicationMode::Filtered {
        published = published.checked()?;
    }
    if selected.is_empty() {
        published.left_out =
            "no table of the database is selected: check table.include.list".to_owned();
    }
    Ok(published)
}

/// Adds a table to the publication. Returns why that is not possible at present.
async fn add(
    session: &Session,
    name: &str,
    table: &SelectedTable,
) -> Result<Result<(), &'static str>, PostgresError> {
    let add = format!("ALTER PUBLICATION {name} ADD {}", list(&[table]));
    match session.execute(&add).await {
        Err(error) if error.state() == Some(LOCK_NOT_AVAILABLE) => {
            Ok(Err("is locked at present, and is captured later"))
        }
        added => added.map(Ok),
    }
}

async fn create(
    session: &Session,
    mode: PublicationMode,
    name: &str,
    selected: &[SelectedTable],
) -> Result<Published, CaptureError> {
    let (tables, left_out): (Vec<_>, Vec<_>) = selected
        .iter()
        .partition(|table| mode == PublicationMode::AllTables || table.obstacle().is_none());
    let left_out: Vec<_> = left_out
        .into_iter()
        .filter_map(|table| Some((table, table.obstacle()?)))
        .collect();
    let published = Published {
        tables: names(&tables),
        left_out: describe(&left_out),
        ..Published::default()
    };
    let content = match mode {
        PublicationMode::AllTables => " FOR ALL TABLES".to_owned(),
        PublicationMode::Filtered if tables.is_empty() => String::new(),
        PublicationMode::Filtered => format!(" FOR {}", list(&tables)),
        PublicationMode::Disabled => {
            return Err(CaptureError::Permanent(format!(
                "there is no publication {name}: create it, or let the connector do it with \
                 publication.autocreate.mode=filtered"
            )));
        }
    };
    let published = published.checked()?;
    session.execute(&creation(name, &content)).await?;
    Ok(published)
}

/// `content` begins with a space, unless it is empty.
pub(crate) fn creation(name: &str, content: &str) -> String {
    format!("CREATE PUBLICATION {name}{content} WITH (publish_via_partition_root = true)")
}

/// The tables of a publication, as SQL names them.
pub(crate) fn list(tables: &[&SelectedTable]) -> String {
    let names: Vec<_> = tables.iter().map(|table| table.quoted()).collect();
    format!("TABLE {}", names.join(", "))
}

impl Published {
    /// Fails if tables are selected and none of them can be captured.
    fn checked(self) -> Result<Self, CaptureError> {
        if self.tables.is_empty() && !self.left_out.is_empty() {
            return Err(CaptureError::Permanent(self.left_out));
        }
        Ok(self)
    }
}

fn names(tables: &[&SelectedTable]) -> Vec<String> {
    tables.iter().map(|table| table.full_name()).collect()
}

/// `left_out` has the reason of each table.
fn describe(left_out: &[(&SelectedTable, &str)]) -> String {
    if left_out.is_empty() {
        return String::new();
    }
    let listed = left_out.iter().take(LISTED_MAX);
    let listed = listed.map(|(table, reason)| format!("{} {reason}", table.full_name()));
    let mut text = listed.collect::<Vec<_>>().join(", ");
    if left_out.len() > LISTED_MAX {
        text += &format!(", and {} more", left_out.len() - LISTED_MAX);
    }
    format!("not captured: {text}. `connector doctor` prints the SQL that solves this")
}
