//! What events lack of their rows. The state of the connector names it, so that no loss goes unnoticed.

use std::collections::BTreeSet;

use crate::change::Table;

/// More would make the state unreadable. The next ones appear when these are solved.
const LISTED_MAX: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Loss {
    Dimensions,
    NotFinite,
    NotMasked,
    UnknownKey,
    UnknownType,
}

/// The losses since the capture has started, by `schema.table.column`.
#[derive(Debug, Default)]
pub(crate) struct Losses(BTreeSet<(String, Loss)>);

impl Losses {
    pub(super) fn note(&mut self, table: &Table, place: usize, loss: Loss) {
        if self.0.len() < LISTED_MAX {
            let column = format!("{}.{}", table.full_name(), table.columns[place].name);
            self.0.insert((column, loss));
        }
    }

    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(column, loss)| match loss {
            Loss::Dimensions => format!(
                "{column} had an array of several dimensions, whose elements Debezium's form lacks: event.format=kbroker has them"
            ),
            Loss::NotFinite => format!(
                "{column} had NaN or an infinite number, which became null: set decimal.handling.mode=string or double"
            ),
            Loss::NotMasked => format!(
                "{column} is not masked, because Debezium's form masks only text: put it in column.exclude.list"
            ),
            Loss::UnknownKey => {
                format!("a delete had no key, because the replica identity lacked {column}")
            }
            Loss::UnknownType => format!(
                "events lack {column}, whose type Debezium's form does not have: set include.unknown.datatypes=true, or put \
                 it in column.exclude.list"
            ),
        })
    }
}
