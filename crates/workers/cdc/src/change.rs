//! Changes of rows, as the forms of events get them.

use std::sync::Arc;

use flotilla_postgres::pgoutput::{OldRow, Relation, ReplicaIdentity};
use flotilla_postgres::{
    ColumnDefinition, Lsn, Row, TableDefinition, TransactionId, TypeDefinition, TypeKind, Value,
    quote_identifier,
};

/// A table: its columns as they are in the stream of changes, and what the catalog says about them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Table {
    pub(crate) schema: String,
    pub(crate) name: String,
    pub(crate) columns: Vec<Column>,
    /// Places of the columns of the primary key, in the order of its index. Without a primary key, those of the replica
    /// identity, unless that is the whole row.
    pub(crate) key: Vec<usize>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) definition: Arc<TypeDefinition>,
    /// For example the precision and the scale of a `numeric`, or -1.
    pub(crate) type_modifier: i32,
    pub(crate) is_required: bool,
    /// An SQL expression, as in `'new'::text`.
    pub(crate) default: Option<String>,
}

/// A change of one row, or of a whole table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change<'a> {
    pub(crate) table: &'a Table,
    pub(crate) kind: ChangeKind<'a>,
    pub(crate) origin: Origin,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum ChangeKind<'a> {
    /// The row was copied.
    Read {
        row: &'a Row,
        place: CopyPlace,
    },
    Insert {
        new: &'a Row,
    },
    /// `old` is present if the key has changed or the replica identity is the whole row.
    Update {
        old: Option<&'a OldRow>,
        new: &'a Row,
    },
    Delete {
        old: &'a OldRow,
    },
    Truncate,
}

/// Where a copied row is in the copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CopyPlace {
    /// The first row of all tables.
    pub(crate) is_first: bool,
    pub(crate) is_first_of_table: bool,
    pub(crate) is_last_of_table: bool,
    /// The last row of all tables.
    pub(crate) is_last: bool,
}

/// Where a change comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Origin {
    /// The change in the write-ahead log.
    pub(crate) lsn: Lsn,
    /// The end of the previous transaction.
    pub(crate) previous_end: Option<Lsn>,
    pub(crate) transaction: Option<TransactionId>,
    /// In microseconds since 1970.
    pub(crate) committed_at_micros: i64,
    /// When the connector got the change, in milliseconds since 1970.
    pub(crate) captured_at_ms: i64,
    /// Place of the change within its transaction, from 1.
    pub(crate) order: u64,
    /// Place of the change among those of the same table in its transaction, from 1.
    pub(crate) order_in_table: u64,
}

impl Table {
    /// The catalog may already be newer than the change. Columns that it no longer has are optional, except in the key.
    pub(crate) fn new(
        relation: &Relation,
        definition: Option<&TableDefinition>,
        type_of: impl Fn(u32) -> Arc<TypeDefinition>,
    ) -> Self {
        let known = definition
            .map(|definition| definition.columns.as_slice())
            .unwrap_or_default();
        let mut columns: Vec<_> = relation
            .columns
            .iter()
            .map(|column| {
                let known = known.iter().find(|known| {
                    known.name == column.name && known.definition.id == column.type_id
                });
                Column {
                    name: column.name.clone(),
                    definition: known.map_or_else(
                        || type_of(column.type_id),
                        |known| Arc::clone(&known.definition),
                    ),
                    type_modifier: column.type_modifier,
                    is_required: known.is_some_and(|known| known.is_required),
                    default: known.and_then(|known| known.default.clone()),
                }
            })
            .collect();
        let place = |name: &String| {
            let named = columns.iter().position(|column| column.name == *name);
            named.or_else(|| place_before_renaming(name, known, relation))
        };
        let primary = definition.map(|definition| definition.primary_key.iter().map(place));
        let primary: Option<Vec<_>> = primary.and_then(Iterator::collect);
        let identity = relation.columns.iter().enumerate();
        let identity = identity.filter(|(_, column)| column.is_key);
        let identity: Vec<_> = identity.map(|(place, _)| place).collect();
        let is_identity = |key: &[usize]| {
            key.len() == identity.len() && key.iter().all(|place| identity.contains(place))
        };
        let key = match (
            primary.filter(|key| !key.is_empty()),
            relation.replica_identity,
        ) {
            // The default identity is the primary key of that time, which has changed since.
            (Some(key), ReplicaIdentity::Default) if !identity.is_empty() && !is_identity(&key) => {
                identity
            }
            (Some(key), _) => key,
            (None, ReplicaIdentity::Full) => Vec::new(),
            (None, _) => identity,
        };
        // Both are in the schema of the key, whose bytes decide about the partition.
        for place in &key {
            let column = &mut columns[*place];
            let today = known.iter().find(|today| {
                today.name == column.name
                    || place_before_renaming(&today.name, known, relation) == Some(*place)
            });
            column.is_required = true;
            column.default = today.and_then(|today| today.default.clone());
        }
        Self {
            schema: relation.schema.clone(),
            name: relation.name.clone(),
            columns,
            key,
        }
    }
}

impl Table {
    /// A table that is copied before anything has changed in it.
    pub(crate) fn of_catalog(definition: &TableDefinition) -> Self {
        let captured = definition
            .columns
            .iter()
            .filter(|column| !column.is_generated);
        let columns: Vec<_> = captured
            .map(|column| Column {
                name: column.name.clone(),
                definition: Arc::clone(&column.definition),
                type_modifier: column.type_modifier,
                is_required: column.is_required,
                default: column.default.clone(),
            })
            .collect();
        let place = |name: &String| columns.iter().position(|column| column.name == *name);
        let places = |names: &[String]| names.iter().map(place).collect::<Option<Vec<_>>>();
        let mut key = places(&definition.primary_key).unwrap_or_default();
        if key.is_empty() {
            // In the order of the columns, as in the stream.
            key = places(&definition.identity).unwrap_or_default();
            key.sort_unstable();
        }
        Self {
            schema: definition.schema.clone(),
            name: definition.name.clone(),
            key,
            columns,
        }
    }

    /// As in `public.orders`.
    pub(crate) fn full_name(&self) -> String {
        format!("{}.{}", self.schema, self.name)
    }

    /// The names of the columns of the key, for SQL.
    pub(crate) fn key_columns(&self) -> String {
        let columns = self.key.iter().map(|place| &self.columns[*place].name);
        let columns: Vec<_> = columns.map(|name| quote_identifier(name)).collect();
        columns.join(", ")
    }

    /// The values of the key of a row.
    pub(crate) fn key_of(&self, row: &Row) -> Vec<String> {
        let values = self.key.iter().map(|place| row.0.get(*place));
        let texts = values.map(|value| value.and_then(Value::text).unwrap_or_default());
        texts.map(str::to_owned).collect()
    }
}

/// Where a column of today was in the stream, if it had another name then. Columns never change their order.
fn place_before_renaming(
    name: &str,
    today: &[ColumnDefinition],
    relation: &Relation,
) -> Option<usize> {
    let stored = today.iter().filter(|column| !column.is_generated);
    let (place, column) = stored
        .clone()
        .enumerate()
        .find(|(_, column)| column.name == name)?;
    let former = relation.columns.get(place)?;
    let is_renamed = stored.count() == relation.columns.len()
        && former.type_id == column.definition.id
        && today.iter().all(|column| column.name != former.name);
    is_renamed.then_some(place)
}

impl Column {
    /// The type and its modifier, without domains around it.
    pub(crate) fn base(&self) -> (&TypeDefinition, i32) {
        let (mut definition, mut modifier) = (self.definition.as_ref(), self.type_modifier);
        while let TypeKind::Domain {
            base,
            type_modifier,
        } = &definition.kind
        {
            definition = base;
            modifier = *type_modifier;
        }
        (definition, modifier)
    }
}
