//! What events lack of their rows. Their headers, the state and the doctor name it, so that no loss goes unnoticed.

use std::collections::BTreeMap;

use flotilla_types::capture_headers::{NULL_HEADER, UNCHANGED_HEADER, list_entry};

use crate::change::Table;
use crate::event::Event;

/// Names a column whose value the event does not have completely.
const ALTERED_HEADER: &str = "__flotilla.altered";
/// The columns with the same loss are listed up to this number.
const LISTED_MAX: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Loss {
    Dimensions,
    NotFinite,
    NotMasked,
    NullAsDefault,
    TimeOutOfRange,
    /// The form has a way to say that the value is unchanged, so only the event is marked.
    Unchanged,
    UnchangedAsNull,
    UnknownKey,
    UnknownType,
}

/// The losses since the capture has started.
#[derive(Clone, Debug, Default)]
pub(crate) struct Losses(BTreeMap<Loss, Vec<ColumnName>>);

#[derive(Clone, Debug)]
struct ColumnName {
    schema: String,
    table: String,
    name: String,
}

impl Losses {
    pub(super) fn note(&mut self, table: &Table, place: usize, loss: Loss) {
        let name = &table.columns[place].name;
        let columns = self.0.entry(loss).or_default();
        let is_known = columns.iter().any(|column| {
            column.name == *name && column.table == table.name && column.schema == table.schema
        });
        // One more than is listed shows that there are others.
        if !is_known && columns.len() <= LISTED_MAX {
            columns.push(ColumnName {
                schema: table.schema.clone(),
                table: table.name.clone(),
                name: name.clone(),
            });
        }
    }

    /// Notes the loss of a value, and names its column in a header of the event.
    pub(super) fn mark(&mut self, event: &mut Event, table: &Table, place: usize, loss: Loss) {
        self.note(table, place, loss);
        let column = &table.columns[place].name;
        match loss {
            Loss::Unchanged | Loss::UnchangedAsNull => add_to_list(event, UNCHANGED_HEADER, column),
            Loss::NullAsDefault => add_to_list(event, NULL_HEADER, column),
            _ => event
                .headers
                .push((ALTERED_HEADER.to_owned(), Some(column.clone().into()))),
        }
    }

    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        self.0
            .iter()
            .filter_map(|(loss, columns)| loss.warning(&listed(columns)))
    }

    /// The warnings about values that even the event of a whole row lacks.
    pub(crate) fn warnings_of_rows(&self) -> impl Iterator<Item = String> {
        let of_rows = [
            Loss::Dimensions,
            Loss::NotFinite,
            Loss::TimeOutOfRange,
            Loss::UnknownType,
        ];
        of_rows
            .into_iter()
            .filter_map(|loss| loss.warning(&listed(self.0.get(&loss)?)))
    }
}

/// A row can have more such columns than a record or a web server takes headers.
fn add_to_list(event: &mut Event, header: &str, column: &str) {
    let entry = list_entry(column);
    match event.headers.iter_mut().find(|(name, _)| name == header) {
        Some((_, Some(list))) => *list = [list, &b","[..], entry.as_bytes()].concat().into(),
        _ => event.headers.push((header.to_owned(), Some(entry.into()))),
    }
}

impl Loss {
    fn warning(self, columns: &str) -> Option<String> {
        Some(match self {
            Self::Dimensions => format!(
                "{columns} had an array of several dimensions, whose elements Debezium's form lacks: event.format=kbroker has them"
            ),
            Self::NotFinite => format!(
                "{columns} had NaN or an infinite number, which became null: set decimal.handling.mode=string or double"
            ),
            Self::NotMasked => format!(
                "{columns} is not masked, because Debezium's form masks only text: put it in column.exclude.list"
            ),
            Self::NullAsDefault => format!(
                "NULL in {columns} becomes the default of the column, and only the header {NULL_HEADER} says so: set \
                 value.converter.replace.null.with.default=false (for Avro, or ignore.default.for.nullables=true), and the same \
                 for each transformation of Kafka Connect"
            ),
            Self::TimeOutOfRange => format!(
                "{columns} had a time whose number does not fit into 64 bits: set time.precision.mode=isostring"
            ),
            Self::Unchanged => return None,
            Self::UnchangedAsNull => format!(
                "a large value in {columns} becomes null when an update leaves it unchanged, and only the header \
                 {UNCHANGED_HEADER} says so: give the table REPLICA IDENTITY FULL"
            ),
            Self::UnknownKey => {
                format!("a delete had no key, because the replica identity lacked {columns}")
            }
            Self::UnknownType => format!(
                "events lack {columns}, whose type Debezium's form does not have: set include.unknown.datatypes=true, or put \
                 it in column.exclude.list"
            ),
        })
    }
}

fn listed(columns: &[ColumnName]) -> String {
    let first = columns.iter().take(LISTED_MAX);
    let names = first.map(|column| format!("{}.{}.{}", column.schema, column.table, column.name));
    let names = Vec::from_iter(names).join(", ");
    if columns.len() > LISTED_MAX {
        format!("{names} and others")
    } else {
        names
    }
}
