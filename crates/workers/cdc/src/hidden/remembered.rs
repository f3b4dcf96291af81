//! Recognises a hidden column under another name.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use flotilla_cdc_config::ConnectorSettings;
use flotilla_postgres::pgoutput::Relation;
use minicbor::{Decode, Encode};

use super::{CatalogColumn, is_named_by_rule};
use crate::error::CaptureError;

/// The columns that rules have matched. An entry stays as long as a rule matches its name, even if the table is dropped: the stream
/// can still have its changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct HiddenColumns {
    /// The database to which the OIDs belong.
    #[n(0)]
    database: String,
    /// By their names of that time, as in `public.users.pin`.
    #[n(1)]
    columns: BTreeMap<String, Place>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct Place {
    #[n(0)]
    table_id: u32,
    #[n(1)]
    number: i16,
    #[n(2)]
    column: String,
}

impl HiddenColumns {
    /// Those that the present rules match. None if they are of another database. `system` identifies its cluster.
    pub(crate) fn still_hidden(&self, settings: &ConnectorSettings, system: &str) -> Self {
        let database = format!("{system}/{}", settings.database.name);
        let mut columns = self.columns.clone();
        columns.retain(|name, _| database == self.database && is_named_by_rule(settings, name));
        Self { database, columns }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.columns.is_empty()
    }

    /// The OIDs of their tables.
    pub(crate) fn tables(&self) -> Vec<u32> {
        let ids = self.columns.values().map(|place| place.table_id);
        Vec::from_iter(ids.collect::<BTreeSet<_>>())
    }

    pub(crate) fn has_table(&self, id: u32) -> bool {
        self.columns.values().any(|place| place.table_id == id)
    }

    /// Adds the column if a rule matches it.
    pub(crate) fn learn(&mut self, settings: &ConnectorSettings, column: &CatalogColumn) {
        let name = column.full_name();
        if is_named_by_rule(settings, &name) {
            let place = Place {
                table_id: column.table_id,
                number: column.number,
                column: column.name.clone(),
            };
            self.columns.insert(name, place);
        }
    }

    /// Fails if events would show one of them under the name that it has in the catalog.
    pub(crate) fn check(
        &self,
        settings: &ConnectorSettings,
        catalog: &[CatalogColumn],
    ) -> Result<(), CaptureError> {
        let places = catalog.iter().map(|one| ((one.table_id, one.number), one));
        let places: HashMap<_, _> = places.collect();
        self.columns.iter().try_for_each(|(hidden, place)| {
            let present = places.get(&(place.table_id, place.number));
            present.map_or(Ok(()), |present| require_hidden(settings, hidden, present))
        })
    }

    /// The same for the names in the stream, which can be older. The stream has no numbers of columns, so a column is recognised by
    /// its saved name or by its present one, or else by its position.
    pub(crate) fn check_stream(
        &self,
        settings: &ConnectorSettings,
        catalog: &[CatalogColumn],
        relation: &Relation,
    ) -> Result<(), CaptureError> {
        let columns = self.columns.iter();
        for (hidden, place) in columns.filter(|(_, place)| place.table_id == relation.id.0) {
            let present = catalog.iter().find(|one| one.number == place.number);
            let names = [Some(&place.column), present.map(|one| &one.name)];
            let streamed = relation.columns.iter().map(|one| &one.name);
            let mut found: Vec<_> = streamed
                .filter(|name| names.contains(&Some(*name)))
                .collect();
            // A dropped table has no positions.
            if found.is_empty() && !catalog.is_empty() {
                found = unknown_names_at(place.number, catalog, relation);
            }
            for name in found {
                let column = CatalogColumn {
                    schema: relation.schema.clone(),
                    table: relation.name.clone(),
                    name: name.clone(),
                    ..CatalogColumn::default()
                };
                require_hidden(settings, hidden, &column)?;
            }
        }
        Ok(())
    }
}

/// The names in the stream that the catalog lacks, and that stand where the column with this number would.
fn unknown_names_at<'a>(
    number: i16,
    catalog: &[CatalogColumn],
    relation: &'a Relation,
) -> Vec<&'a String> {
    let mut names = Vec::new();
    for column in &relation.columns {
        match catalog.iter().find(|one| one.name == column.name) {
            None => names.push(&column.name),
            Some(known) if known.number < number => names.clear(),
            Some(_) => break,
        }
    }
    names
}

fn require_hidden(
    settings: &ConnectorSettings,
    hidden: &str,
    column: &CatalogColumn,
) -> Result<(), CaptureError> {
    if !column.is_shown(settings) {
        return Ok(());
    }
    let name = column.full_name();
    Err(CaptureError::Permanent(format!(
        "the excluded or masked column {hidden} was renamed, and events would show it as {name}: add that name to \
         column.exclude.list or to the mask. To publish the column, change the rule so that it no longer matches {hidden}"
    )))
}
