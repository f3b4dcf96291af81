//! Compares the tables that the configuration selects with what the publication sends. It changes nothing.

use std::collections::BTreeSet;

use flotilla_cdc_config::{ConnectorSettings, CopyMode, PublicationMode};
use flotilla_postgres::{PostgresError, Session};

use super::catalog::{Catalog, CatalogTable, Identity};
use super::definition::{OPERATIONS, Publication};
use super::obstacle::{GENERATED_VERSION, Harm, Obstacle};
use super::{is_captured, is_needed};

pub(super) struct Survey<'a> {
    pub(super) settings: &'a ConnectorSettings,
    pub(super) catalog: Catalog,
    /// If it does not exist, the one that would be created, without the tables that it would list.
    pub(super) publication: Publication,
    pub(super) exists: bool,
}

/// The selected tables. Partitions that are captured as a part of their table are not among them.
#[derive(Default)]
pub(super) struct Sorted<'a> {
    /// The stream has their changes, under their names.
    pub(super) captured: Vec<&'a CatalogTable>,
    /// The connector can add them to the publication.
    pub(super) addable: Vec<&'a CatalogTable>,
    pub(super) left_out: Vec<(&'a CatalogTable, Obstacle)>,
}

impl<'a> Survey<'a> {
    pub(super) async fn take(
        session: &Session,
        settings: &'a ConnectorSettings,
    ) -> Result<Self, PostgresError> {
        let found = Publication::find(session, &settings.publication).await?;
        let mut survey = Self {
            settings,
            catalog: Catalog::read(session).await?,
            exists: found.is_some(),
            publication: found.unwrap_or_default(),
        };
        if !survey.exists {
            survey.publication = survey.plan();
        }
        Ok(survey)
    }

    pub(super) fn sort(&self) -> Sorted<'_> {
        let (catalog, publication) = (&self.catalog, &self.publication);
        let selected: Vec<_> = catalog.selected(self.settings).collect();
        let ids: BTreeSet<_> = selected.iter().map(|table| table.id).collect();
        let mut sorted = Sorted::default();
        for table in selected {
            let mut ancestors = catalog.lineage(table).skip(1);
            let is_part = publication.via_root && ancestors.any(|one| ids.contains(&one.id));
            let is_divided = !publication.via_root && self.has_selected_leaves(table);
            // Without a list, nobody has asked for a table that is not logged.
            let is_unwanted = !table.is_logged && self.settings.selection.tables.is_none();
            if publication.sends(catalog, table) {
                sorted.captured.push(table);
            } else if !is_part && !is_divided && !is_unwanted {
                match self.obstacle(table) {
                    Some(obstacle) => sorted.left_out.push((table, obstacle)),
                    None => sorted.addable.push(table),
                }
            }
        }
        let children = catalog.overlooked_children(self.settings, &ids);
        sorted
            .left_out
            .extend(children.map(|table| (table, Obstacle::Inherits)));
        sorted
    }

    /// The tables, selected or not, whose rows cannot be updated and deleted because of this publication.
    pub(super) fn harmed(&self, publication: &Publication) -> Vec<(&CatalogTable, Harm)> {
        let catalog = &self.catalog;
        let tables = catalog.tables().filter(|table| !table.is_partitioned);
        let harmed = tables.filter_map(|table| {
            let sender = publication.sender(catalog, table)?;
            Some((table, Harm::of(catalog, publication, table, sender)?))
        });
        harmed.collect()
    }

    /// Why the events of a captured table do not tell all its changes.
    pub(super) fn shortcoming(&self, table: &CatalogTable) -> Option<Obstacle> {
        let leaves = self.catalog.leaves(table);
        if leaves.iter().any(|leaf| !leaf.is_logged) {
            Some(Obstacle::UnloggedPartition)
        } else {
            self.has_generated_key(table)
                .then_some(Obstacle::GeneratedKey)
        }
    }

    /// Why the user cannot copy a table.
    pub(super) fn read_obstacle(&self, table: &CatalogTable) -> Option<Obstacle> {
        if !table.may_use_schema || !table.may_read_some || !self.denied_columns(table).is_empty() {
            return Some(Obstacle::Unreadable);
        }
        let copies = &self.settings.copies;
        let is_copied =
            self.settings.copy != CopyMode::Never && copies.includes(&table.full_name());
        (table.hides_rows && is_copied).then_some(Obstacle::RowSecurity)
    }

    /// The columns that a copy has to read, and may not.
    pub(super) fn denied_columns<'t>(&self, table: &'t CatalogTable) -> Vec<&'t String> {
        let entry = self.publication.entry(table.id, table.schema_id);
        let filtered = entry.map(|entry| entry.filter_columns());
        let key = match &table.identity {
            Identity::Columns(key) if table.primary_key.is_empty() => key,
            _ => &table.primary_key,
        };
        let is_sent = |column: &String| self.sends_column(table, column);
        let is_read = |column: &&String| match column.as_str() {
            "xmin" => false,
            "ctid" | "tableoid" => key.is_empty() || !key.iter().all(is_sent),
            _ if filtered.unwrap_or_default().contains(column) => true,
            name => {
                let is_wanted = is_needed(self.settings, &table.schema, &table.name, name);
                is_sent(column) && (is_wanted || key.contains(column))
            }
        };
        table.denied_columns.iter().filter(is_read).collect()
    }

    pub(super) fn sends_column(&self, table: &CatalogTable, column: &String) -> bool {
        let entry = self.publication.entry(table.id, table.schema_id);
        match entry.and_then(|entry| entry.columns.as_ref()) {
            Some(listed) => listed.contains(column),
            None if table.stored_columns.contains(column) => self.publication.has_stored_columns,
            None => !table.virtual_columns.contains(column),
        }
    }

    /// Why the connector cannot add a table to the publication, whatever its definition is.
    pub(super) fn right_obstacle(&self, table: &CatalogTable) -> Option<Obstacle> {
        if self.settings.publication_mode != PublicationMode::Filtered {
            Some(Obstacle::NotFiltered)
        } else if self.catalog.is_standby {
            Some(Obstacle::Standby)
        } else if !table.is_owned {
            Some(Obstacle::ForeignTable)
        } else {
            (!self.publication.is_owned).then_some(Obstacle::ForeignPublication)
        }
    }

    /// The harm that publishing a table would do. Each partition has a replica identity of its own.
    pub(super) fn harm_of_adding(&self, table: &CatalogTable) -> Option<Harm> {
        let mut tables = std::iter::once(table).chain(self.catalog.leaves(table));
        tables.find_map(|part| Harm::of(&self.catalog, &self.publication, part, table))
    }

    fn obstacle(&self, table: &CatalogTable) -> Option<Obstacle> {
        if !table.is_logged {
            return Some(Obstacle::Unlogged);
        }
        if table.is_partitioned && !self.publication.via_root {
            return Some(Obstacle::SentAsPartitions);
        }
        if self.publication.sender(&self.catalog, table).is_some() {
            return Some(Obstacle::SentAsRoot);
        }
        let harm = self.harm_of_adding(table).map(Obstacle::Harm);
        let generated = self.has_generated_key(table);
        harm.or_else(|| generated.then_some(Obstacle::GeneratedKey))
            .or_else(|| self.read_obstacle(table))
            .or_else(|| self.right_obstacle(table))
    }

    pub(super) fn has_generated_key(&self, table: &CatalogTable) -> bool {
        self.catalog.version < GENERATED_VERSION
            && table.identity != Identity::Full
            && table.is_identified_by_any(&table.stored_columns)
            && !self.settings.is_outbox(&table.full_name())
    }

    /// Whether the table is partitioned, and the configuration says for each partition what happens to it.
    fn has_selected_leaves(&self, table: &CatalogTable) -> bool {
        if !table.is_partitioned {
            return false;
        }
        let (settings, leaves) = (self.settings, self.catalog.leaves(table));
        let is_outbox = settings.is_outbox(&table.full_name());
        let is_decided = |leaf: &&CatalogTable| {
            let (name, excluded) = (leaf.full_name(), &settings.selection.excluded_tables);
            let is_selected = is_captured(settings, &leaf.schema, &leaf.name);
            (is_selected && settings.is_outbox(&name) == is_outbox)
                || excluded.as_ref().is_some_and(|list| list.matches(&name))
        };
        match leaves.is_empty() {
            true => settings.selection.tables.is_none() && !is_outbox,
            false => leaves.iter().all(is_decided),
        }
    }

    /// The options that serve the selected tables.
    fn plan(&self) -> Publication {
        let has_all_tables = self.settings.publication_mode == PublicationMode::AllTables;
        let selected: Vec<_> = self.catalog.selected(self.settings).collect();
        let mut roots = selected.iter().filter(|table| table.is_partitioned);
        let via_root = match self.settings.copies.via_partition_root {
            Some(true) => true,
            Some(false) => !roots.all(|root| self.has_selected_leaves(root)),
            // A publication of all tables would send partitions that are selected by name as their table.
            None => {
                let has_partitions = selected.iter().any(|table| table.parent.is_some());
                !has_all_tables || !has_partitions || roots.next().is_some()
            }
        };
        Publication {
            has_all_tables,
            is_owned: true,
            is_own: true,
            via_root,
            // A replica identity can get a generated column at any time, and updates fail unless it is published.
            has_stored_columns: self.catalog.version >= GENERATED_VERSION,
            operations: OPERATIONS.iter().map(|(operation, _)| *operation).collect(),
            ..Publication::default()
        }
    }
}
