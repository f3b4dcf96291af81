//! The publication of a connector: the tables whose changes the database sends.
//!
//! A table is captured only if the publication sends changes under its name. PostgreSQL refuses to update and delete the rows of
//! a published table whose replica identity the publication does not cover, so the connector publishes no such table, and
//! names those that others have published.

mod catalog;
mod definition;
mod findings;
mod guard;
mod mismatch;
mod obstacle;
mod remedy;
mod removal;
mod survey;

use std::collections::BTreeSet;

use flotilla_cdc_config::{ConnectorSettings, Operation, PublicationMode};
use flotilla_postgres::{PostgresError, Session, quote_identifier, quote_literal};

use self::catalog::{CatalogTable, Identity};
use self::definition::OWN_COMMENT;
pub(crate) use self::definition::{Publication, row_filter};
pub(crate) use self::findings::diagnose;
pub(crate) use self::guard::install_guard;
use self::mismatch::Withheld;
use self::obstacle::{Harm, Obstacle};
pub(crate) use self::removal::drop_own;
use self::survey::{Sorted, Survey};
use crate::continuity::list;
use crate::error::CaptureError;

pub(crate) const LOCK_NOT_AVAILABLE: &str = "55P03";
/// Tables with a warning are listed in the state up to this number.
const LISTED_MAX: usize = 5;
const NOTHING_SELECTED: &str = "no table of the database is selected: check table.include.list";

pub(crate) fn is_captured(settings: &ConnectorSettings, schema: &str, table: &str) -> bool {
    settings.is_outbox(&format!("{schema}.{table}"))
        || settings.selection.selects_table(schema, table)
        || settings.lifecycle.is_signal_table(schema, table)
}

/// Whether events contain the column, in their value or in a configured key.
pub(crate) fn is_needed(
    settings: &ConnectorSettings,
    schema: &str,
    table: &str,
    column: &str,
) -> bool {
    let name = format!("{schema}.{table}");
    let mut keys = settings.keys.iter();
    settings.selection.selects_column(schema, table, column)
        || keys.any(|key| key.tables.matches(&name) && key.columns.iter().any(|one| one == column))
}

/// The tables of the publication after [`publish`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Published {
    /// The selected tables whose changes it sends under their names.
    pub(crate) tables: Vec<String>,
    /// Those among them that it did not have before.
    pub(crate) added: Vec<String>,
    /// Those among them that are partitions, each with the table at the top.
    pub(crate) roots: Vec<(String, String)>,
    /// Selected tables that are not captured, and tables that the publication harms, with the reasons. Empty if there are none.
    pub(crate) left_out: String,
}

impl Published {
    /// Adds the warnings to the reason of a stop. A table can have a gap because the connector has withdrawn it.
    pub(crate) fn explain(&self, error: CaptureError) -> CaptureError {
        match error {
            CaptureError::Permanent(reason) if !self.left_out.is_empty() => {
                CaptureError::Permanent(format!("{reason}; {}", self.left_out))
            }
            error => error,
        }
    }
}

/// Creates the publication, or adds the selected tables that it lacks. Tables whose writers would suffer are left out.
pub(crate) async fn publish(
    session: &Session,
    settings: &ConnectorSettings,
) -> Result<Published, CaptureError> {
    let mut survey = Survey::take(session, settings).await?;
    if adjust_identities(session, &survey).await? {
        survey = Survey::take(session, settings).await?;
    }
    if withdraw_harmed(session, &survey).await? {
        survey = Survey::take(session, settings).await?;
    }
    let mut sorted = survey.sort();
    let (addable, mut added) = (std::mem::take(&mut sorted.addable), Vec::new());
    if survey.exists {
        for table in addable {
            if alter(session, settings, "ADD", table).await? {
                added.push(table.full_name());
                sorted.captured.push(table);
            } else {
                sorted.left_out.push((table, Obstacle::Locked));
            }
        }
    } else {
        sorted.captured.extend(&addable);
    }
    let mode = settings.publication_mode;
    if !survey.exists && mode == PublicationMode::Disabled {
        return Err(CaptureError::Permanent(format!(
            "there is no publication {}: create it, or let the connector do it with \
             publication.autocreate.mode=filtered",
            quote_identifier(&settings.publication)
        )));
    }
    let left_out = describe(&survey, &sorted);
    let is_useless = sorted.captured.is_empty() && !sorted.left_out.is_empty();
    let would_publish_all = mode == PublicationMode::AllTables && !survey.exists;
    if is_useless && (mode == PublicationMode::Filtered || would_publish_all) {
        return Err(CaptureError::Permanent(left_out));
    }
    if !survey.exists {
        let name = quote_identifier(&settings.publication);
        let create = creation(settings, &survey.publication, &sorted.captured);
        let comment = quote_literal(OWN_COMMENT);
        let create = format!("{create} COMMENT ON PUBLICATION {name} IS {comment}");
        session.execute(&create).await?;
    }
    let tables = sorted.captured.iter().map(|table| table.full_name());
    let roots = sorted.captured.iter().filter_map(|table| {
        let root = survey.catalog.lineage(table).skip(1).last()?;
        Some((table.full_name(), root.full_name()))
    });
    Ok(Published {
        tables: tables.collect(),
        roots: roots.collect(),
        added,
        left_out,
    })
}

/// The selected tables that cannot be captured, with the reasons. Without a list of tables, the user's own publication selects them.
pub(crate) async fn uncaptured_tables(
    session: &Session,
    settings: &ConnectorSettings,
) -> Result<Vec<(String, &'static str)>, PostgresError> {
    let survey = Survey::take(session, settings).await?;
    if !survey.publication.is_own && settings.selection.tables.is_none() {
        return Ok(Vec::new());
    }
    let tables = survey.sort().left_out.into_iter();
    let tables =
        tables.filter(|(table, _)| !settings.is_only_for_signals(&table.schema, &table.name));
    let tables = tables.map(|(table, obstacle)| (table.full_name(), obstacle.reason()));
    let unmatched = survey.catalog.unmatched_names(settings).into_iter();
    let unmatched = unmatched.map(|name| {
        (
            name.to_owned(),
            "is in table.include.list, but not a table of the database",
        )
    });
    Ok(tables.chain(unmatched).collect())
}

/// The rows and columns of captured tables that the publication does not send, each with the name of its table.
pub(crate) async fn withheld_parts(
    session: &Session,
    settings: &ConnectorSettings,
) -> Result<Vec<(String, String)>, PostgresError> {
    let survey = Survey::take(session, settings).await?;
    let parts = mismatch::withheld(&survey, &survey.sort()).into_iter();
    let parts = parts.map(|(table, part)| (table.full_name(), part.describe(table)));
    Ok(parts.collect())
}

/// Whether the stream has the new rows of a table, as in `public.outbox`, under that name and from all its partitions.
pub(crate) async fn sends_inserts(
    session: &Session,
    settings: &ConnectorSettings,
    name: &str,
) -> Result<bool, PostgresError> {
    let survey = Survey::take(session, settings).await?;
    let (catalog, publication) = (&survey.catalog, &survey.publication);
    let table = catalog.tables().find(|table| table.full_name() == name);
    let is_sent = table.is_some_and(|table| {
        publication.sends(catalog, table) && survey.shortcoming(table).is_none()
    });
    Ok(survey.exists && publication.publishes(Operation::Insert) && is_sent)
}

/// Sets the replica identity of tables for which the connector may do that, if their updates fail: a new partition has none, and
/// `FULL` is too much for a table with a new generated column. That leaves no gap. Returns whether there were such tables.
async fn adjust_identities(session: &Session, survey: &Survey<'_>) -> Result<bool, PostgresError> {
    let Some(wanted) = &survey.settings.lifecycle.full_identity else {
        return Ok(false);
    };
    let (catalog, mut has_changed) = (&survey.catalog, false);
    let is_wanted = |table: &CatalogTable| {
        let selection = &survey.settings.selection;
        selection.selects_table(&table.schema, &table.name) && wanted.matches(&table.full_name())
    };
    for (table, harm) in survey.harmed(&survey.publication) {
        let is_needless = table.identity == Identity::Full && !table.primary_key.is_empty();
        let may_alter =
            table.is_owned && !catalog.is_standby && catalog.lineage(table).any(is_wanted);
        let identity = match harm {
            Harm::GeneratedColumn if is_needless => "DEFAULT",
            Harm::NoIdentity if table.virtual_columns.is_empty() => "FULL",
            _ => continue,
        };
        if may_alter {
            // Statements of the application wait behind the request for the lock.
            let alter = format!(
                "SET LOCAL lock_timeout = '200ms'; ALTER TABLE {} REPLICA IDENTITY {identity}",
                table.quoted()
            );
            match session.execute(&alter).await {
                Err(error) if error.state() == Some(LOCK_NOT_AVAILABLE) => {}
                altered => has_changed |= altered.map(|()| true)?,
            }
        }
    }
    Ok(has_changed)
}

/// Takes tables out of the connector's own publication when they have lost their replica identity. Returns whether there were any.
async fn withdraw_harmed(session: &Session, survey: &Survey<'_>) -> Result<bool, PostgresError> {
    let (catalog, publication) = (&survey.catalog, &survey.publication);
    if !publication.is_own
        || !publication.is_owned
        || catalog.is_standby
        || survey.settings.publication_mode != PublicationMode::Filtered
    {
        return Ok(false);
    }
    let mut withdrawn = BTreeSet::new();
    for (harmed, harm) in survey.harmed(publication) {
        for table in catalog.lineage(harmed) {
            // A column list or a row filter is the user's, and would be lost.
            let entry = publication.entries.get(&table.id);
            if entry.is_some_and(|entry| *entry == definition::Entry::default())
                && !withdrawn.contains(&table.id)
                && alter(session, survey.settings, "DROP", table).await?
            {
                let (name, reason) = (harmed.full_name(), harm.reason());
                tracing::warn!(table = name, reason, "a table is no longer published");
                withdrawn.insert(table.id);
            }
        }
    }
    Ok(!withdrawn.is_empty())
}

/// Adds a table to the publication, or drops it. Returns false if the table is locked.
async fn alter(
    session: &Session,
    settings: &ConnectorSettings,
    action: &str,
    table: &CatalogTable,
) -> Result<bool, PostgresError> {
    match session.execute(&alteration(settings, action, table)).await {
        Err(error) if error.state() == Some(LOCK_NOT_AVAILABLE) => Ok(false),
        altered => altered.map(|()| true),
    }
}

/// Without `ONLY`, it would also apply to the tables that inherit from this one.
fn alteration(settings: &ConnectorSettings, action: &str, table: &CatalogTable) -> String {
    let (name, table) = (quote_identifier(&settings.publication), table.quoted());
    format!("ALTER PUBLICATION {name} {action} TABLE ONLY {table}")
}

/// The statement that creates a publication with the options of `planned`.
fn creation(
    settings: &ConnectorSettings,
    planned: &Publication,
    tables: &[&CatalogTable],
) -> String {
    let names = tables.iter().map(|one| format!("ONLY {}", one.quoted()));
    let content = match tables {
        _ if planned.has_all_tables => " FOR ALL TABLES".to_owned(),
        [] => String::new(),
        _ => format!(" FOR TABLE {}", names.collect::<Vec<_>>().join(", ")),
    };
    let mut options = format!("publish_via_partition_root = {}", planned.via_root);
    if planned.has_stored_columns {
        options += ", publish_generated_columns = stored";
    }
    let name = quote_identifier(&settings.publication);
    format!("CREATE PUBLICATION {name}{content} WITH ({options});")
}

/// The warning of the state.
fn describe(survey: &Survey<'_>, sorted: &Sorted<'_>) -> String {
    let left_out = sorted.left_out.iter();
    let left_out = left_out.map(|(table, obstacle)| (*table, obstacle.reason()));
    let lacking = sorted.captured.iter().copied();
    let lacking = lacking.filter_map(|table| Some((table, survey.shortcoming(table)?.reason())));
    let harmed = survey.harmed(&survey.publication).into_iter();
    let harmed = harmed.map(|(table, harm)| (table, harm.reason()));
    let parts = [
        listed("not captured", left_out),
        listed("not captured completely", lacking),
        listed("the publication makes UPDATE and DELETE fail", harmed),
    ];
    let mut parts: Vec<_> = parts.into_iter().flatten().collect();
    let mut obstacles = sorted.left_out.iter().map(|(_, obstacle)| obstacle);
    let needs_no_sql = parts.len() == 1
        && !sorted.left_out.is_empty()
        && obstacles.all(|obstacle| matches!(obstacle, Obstacle::Inherits | Obstacle::Locked));
    if let Some(last) = parts.last_mut().filter(|_| !needs_no_sql) {
        last.push_str(". `connector doctor` prints the SQL that solves this");
    }
    if sorted.captured.is_empty() && sorted.left_out.is_empty() {
        parts.push(NOTHING_SELECTED.to_owned());
    } else {
        parts.extend(unmatched_warning(survey));
    }
    if survey.publication.is_own {
        parts.extend(mismatch::keeps_all_tables(survey));
    }
    // No property selects rows, so a row filter does not contradict the configuration.
    let withheld = mismatch::withheld(survey, sorted).into_iter();
    let columns = withheld.filter(|(_, part)| matches!(part, Withheld::Columns(_)));
    parts.extend(
        columns
            .take(LISTED_MAX)
            .map(|(table, part)| part.describe(table)),
    );
    parts.join("; ")
}

fn unmatched_warning(survey: &Survey<'_>) -> Option<String> {
    let names = survey.catalog.unmatched_names(survey.settings);
    (!names.is_empty()).then(|| {
        format!(
            "table.include.list has {}, but the database has no such table",
            list(&names)
        )
    })
}

/// `tables` have their reasons.
fn listed<'a>(
    what: &str,
    mut tables: impl Iterator<Item = (&'a CatalogTable, &'static str)>,
) -> Option<String> {
    let first = tables.by_ref().take(LISTED_MAX);
    let first = first.map(|(table, reason)| format!("{} {reason}", table.full_name()));
    let first = first.collect::<Vec<_>>().join(", ");
    match tables.count() {
        _ if first.is_empty() => None,
        0 => Some(format!("{what}: {first}")),
        more => Some(format!("{what}: {first}, and {more} more")),
    }
}
