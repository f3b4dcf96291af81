//! What a connector that writes Avro has to remember, so that a repeated change gets the same key and the same schema.

use std::collections::BTreeMap;

use flotilla_types::SchemaId;
use minicbor::{Decode, Encode};

use crate::change::{Column, Table};

/// Number of dropped or changed columns that are remembered for each table.
const FORMER_COLUMNS_MAX: usize = 32;

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct AvroProgress {
    /// The ids with which the keys of each topic were written, the oldest first.
    #[n(0)]
    key_ids: BTreeMap<String, Vec<u32>>,
    /// By table, the columns that are `NOT NULL` or have a default. The stream does not say that, and the catalog forgets it when a
    /// column is dropped or gets another type. An earlier change would then get a schema that the table never had.
    #[n(1)]
    columns: BTreeMap<String, Vec<KnownColumn>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KnownColumn {
    #[n(0)]
    name: String,
    #[n(1)]
    type_id: u32,
    #[n(2)]
    is_required: bool,
    #[n(3)]
    default: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum AvroEvent {
    #[n(0)]
    KeyId {
        #[n(0)]
        topic: String,
        #[n(1)]
        id: u32,
    },
    #[n(1)]
    Columns {
        #[n(0)]
        table: String,
        #[n(1)]
        columns: Vec<KnownColumn>,
    },
}

impl AvroProgress {
    pub(crate) fn key_ids(&self, topic: &str) -> Vec<SchemaId> {
        let ids = self.key_ids.get(topic).into_iter().flatten();
        ids.map(|id| SchemaId::new(*id)).collect()
    }

    /// Gives a column that the catalog no longer has what it had there. `table` is as in `public.orders`.
    pub(crate) fn restore(&self, table: &str, column: &mut Column) {
        let mut known = self.columns.get(table).into_iter().flatten();
        if let Some(known) = known.find(|known| known.is(column)) {
            column.is_required = known.is_required;
            column.default.clone_from(&known.default);
        }
    }

    /// The event that saves the columns of a table. `None` if they are saved.
    pub(crate) fn event_for(&self, table: &Table) -> Option<AvroEvent> {
        let name = table.full_name();
        let saved = self.columns.get(&name).map_or(&[][..], Vec::as_slice);
        let is_former = |known: &&KnownColumn| !table.columns.iter().any(|column| known.is(column));
        let mut columns: Vec<_> = saved.iter().filter(is_former).cloned().collect();
        columns.drain(..columns.len().saturating_sub(FORMER_COLUMNS_MAX));
        columns.extend(table.columns.iter().filter_map(KnownColumn::of));
        let is_saved =
            columns.len() == saved.len() && columns.iter().all(|column| saved.contains(column));
        (!is_saved).then_some(AvroEvent::Columns {
            table: name,
            columns,
        })
    }

    pub(super) fn apply(&mut self, event: &AvroEvent) {
        match event {
            AvroEvent::KeyId { topic, id } => {
                self.key_ids.entry(topic.clone()).or_default().push(*id)
            }
            AvroEvent::Columns { table, columns } => {
                self.columns.insert(table.clone(), columns.clone());
            }
        }
    }
}

impl KnownColumn {
    /// `None` if the stream says all about the column.
    fn of(column: &Column) -> Option<Self> {
        (column.is_required || column.default.is_some()).then(|| Self {
            name: column.name.clone(),
            type_id: column.definition.id,
            is_required: column.is_required,
            default: column.default.clone(),
        })
    }

    fn is(&self, column: &Column) -> bool {
        self.type_id == column.definition.id && self.name == column.name
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use flotilla_postgres::{TypeDefinition, TypeKind};

    use super::*;

    fn table(type_id: u32, is_required: bool) -> Table {
        let definition = TypeDefinition {
            id: type_id,
            schema: "pg_catalog".to_owned(),
            name: "number".to_owned(),
            kind: TypeKind::Base,
        };
        let column = Column {
            name: "stock".to_owned(),
            definition: Arc::new(definition),
            type_modifier: -1,
            is_required,
            default: None,
        };
        Table {
            schema: "public".to_owned(),
            name: "orders".to_owned(),
            columns: vec![column],
            key: Vec::new(),
        }
    }

    fn is_restored_as_required(progress: &AvroProgress, type_id: u32) -> bool {
        let mut column = table(type_id, false).columns.remove(0);
        progress.restore("public.orders", &mut column);
        column.is_required
    }

    #[test]
    fn column_is_remembered_after_it_has_got_another_type() {
        let mut progress = AvroProgress::default();
        for type_id in 1..=40 {
            progress.apply(&progress.event_for(&table(type_id, true)).unwrap());
        }
        assert_eq!(progress.event_for(&table(39, true)), None);
        assert!(is_restored_as_required(&progress, 39));
        assert!(
            !is_restored_as_required(&progress, 1),
            "the list is bounded"
        );

        progress.apply(&progress.event_for(&table(40, false)).unwrap());
        assert!(!is_restored_as_required(&progress, 40));
    }
}
