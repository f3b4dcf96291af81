//! Where a publication that exists sends more or less than the configuration asks for.

use flotilla_cdc_config::PublicationMode;

use super::catalog::CatalogTable;
use super::survey::{Sorted, Survey};
use super::{is_captured, is_needed};
use crate::continuity::list;

/// A part of a captured table that the publication does not send.
pub(super) enum Withheld<'a> {
    /// The column list lacks these selected columns.
    Columns(Vec<&'a str>),
    GeneratedColumns(Vec<&'a str>),
    /// The table has a row filter.
    Rows,
}

impl Withheld<'_> {
    pub(super) fn describe(&self, table: &CatalogTable) -> String {
        let table = table.full_name();
        match self {
            Self::Columns(columns) => format!(
                "the publication's column list for {table} lacks {}: add them there, or to column.exclude.list",
                list(columns)
            ),
            Self::GeneratedColumns(columns) => format!(
                "the publication does not send the generated columns of {table} ({}): add them to column.exclude.list, or \
                 publish stored ones from PostgreSQL 18 on",
                list(columns)
            ),
            Self::Rows => format!(
                "the publication has a row filter for {table}, so its other rows have no events"
            ),
        }
    }
}

pub(super) fn withheld<'a>(
    survey: &'a Survey<'_>,
    sorted: &Sorted<'a>,
) -> Vec<(&'a CatalogTable, Withheld<'a>)> {
    let mut parts = Vec::new();
    for table in sorted.captured.iter().copied() {
        let entry = survey.publication.entry(table.id, table.schema_id);
        if entry.is_some_and(|entry| entry.has_filter()) {
            parts.push((table, Withheld::Rows));
        }
        // An outbox needs only some columns, and a missing one is an error of its events.
        if survey.settings.is_outbox(&table.full_name()) {
            continue;
        }
        let is_wanted =
            |column: &&str| is_needed(survey.settings, &table.schema, &table.name, column);
        let unlisted = entry.into_iter().flat_map(|entry| &entry.unlisted_columns);
        let unlisted: Vec<_> = unlisted.map(String::as_str).filter(is_wanted).collect();
        if !unlisted.is_empty() {
            parts.push((table, Withheld::Columns(unlisted)));
        }
        let generated = table.stored_columns.iter().chain(&table.virtual_columns);
        let unsent = generated.filter(|column| !survey.sends_column(table, column));
        let unsent: Vec<_> = unsent.map(String::as_str).filter(is_wanted).collect();
        if !unsent.is_empty() {
            parts.push((table, Withheld::GeneratedColumns(unsent)));
        }
    }
    parts
}

/// `publication.autocreate.mode=filtered` cannot take tables out of a publication of all tables.
pub(super) fn keeps_all_tables(survey: &Survey<'_>) -> Option<String> {
    let is_filtered = survey.settings.publication_mode == PublicationMode::Filtered;
    (is_filtered && survey.publication.has_all_tables).then(|| {
        format!(
            "publication {} is FOR ALL TABLES although publication.autocreate.mode is filtered, so UPDATE and DELETE fail on any \
             table without a replica identity: replace the publication as `connector doctor` prints, or set the mode to all_tables",
            survey.settings.publication
        )
    })
}

/// Says that the publication lists tables although the mode is `all_tables`, or lists others than `filtered` selects.
pub(super) fn other_tables(survey: &Survey<'_>) -> Option<String> {
    let name = &survey.settings.publication;
    if survey.publication.has_all_tables {
        return None;
    }
    match survey.settings.publication_mode {
        PublicationMode::AllTables => Some(format!(
            "publication {name} is not FOR ALL TABLES although publication.autocreate.mode is all_tables, so the connector adds \
             no new tables: set the mode to filtered, or to disabled"
        )),
        PublicationMode::Filtered => {
            let is_selected =
                |table: &CatalogTable| is_captured(survey.settings, &table.schema, &table.name);
            let surplus = survey.catalog.tables().filter(|table| {
                survey.publication.lists(table)
                    && !survey.catalog.lineage(table).any(is_selected)
                    && !survey.catalog.tree(table).into_iter().any(is_selected)
            });
            let names: Vec<_> = surplus.map(CatalogTable::full_name).collect();
            let names: Vec<_> = names.iter().map(String::as_str).collect();
            (!names.is_empty()).then(|| {
                format!(
                    "publication {name} also has {}, which the connector does not select: PostgreSQL sends their changes in \
                     vain, so drop them from it unless another program needs them",
                    list(&names)
                )
            })
        }
        PublicationMode::NoTables | PublicationMode::Disabled => None,
    }
}
