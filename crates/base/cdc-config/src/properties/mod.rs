//! All known properties.

mod capture;
mod connection;
mod copies;
mod events;
mod ignored;
mod lifecycle;
mod outbox;
mod refused;
mod renamed;
mod rows;

use crate::property::Property;

pub(crate) use outbox::OPTIONS as OUTBOX_OPTIONS;
pub(crate) use renamed::RENAMED;
pub(crate) use rows::OPTIONS as ROW_OPTIONS;

/// Properties that contain a number or a string of the user in their name, with their beginning.
const FAMILIES: [&str; 7] = [
    "column.mask.hash.",
    "column.mask.with.",
    "column.truncate.to.",
    "outbox.",
    "predicates.",
    "snapshot.select.statement.overrides.",
    "transforms.",
];

/// Beginnings of properties that have no effect, and why.
const IGNORED_FAMILIES: [(&str, &str); 16] = [
    ("admin.override.", "the connector runs within the cluster"),
    ("confluent.", "the connector runs within the cluster"),
    (
        "consumer.override.",
        "the connector runs within the cluster",
    ),
    (
        "database.history.",
        "a connector for PostgreSQL needs no history of the schema",
    ),
    (
        "driver.",
        "the connector does not use Java's database driver",
    ),
    ("internal.", "internal settings of Debezium"),
    ("key.converter.", "JSON needs no other settings"),
    (
        "notification.",
        "the status of the connector says what it does",
    ),
    ("offset.storage", "positions are stored with the events"),
    ("openlineage.", "lineage is not reported"),
    (
        "producer.override.",
        "the connector runs within the cluster",
    ),
    (
        "schema.history.internal",
        "a connector for PostgreSQL needs no history of the schema",
    ),
    (
        "signal.",
        "signals are read only from signal.data.collection",
    ),
    ("table.mapping.storage.", "internal settings of Debezium"),
    (
        "topic.creation.",
        "of the group `default`, only the number of partitions, the replication factor and `cleanup.policy` are used",
    ),
    ("value.converter.", "JSON needs no other settings"),
];

/// All properties with a fixed name.
pub(crate) fn all() -> impl Iterator<Item = &'static Property> + Clone {
    [
        connection::PROPERTIES,
        capture::PROPERTIES,
        lifecycle::PROPERTIES,
        copies::PROPERTIES,
        events::PROPERTIES,
        outbox::PROPERTIES,
        refused::PROPERTIES,
        ignored::PROPERTIES,
    ]
    .into_iter()
    .flatten()
}

/// The definition of a property, or of an option of a transformation.
pub(crate) fn find(name: &str) -> Option<&'static Property> {
    all()
        .find(|property| property.name == name)
        .or_else(|| match name.split_once('.')? {
            ("outbox", option) => OUTBOX_OPTIONS.iter().find(|known| known.name == option),
            ("transforms", option) => {
                let (_, option) = option.split_once('.')?;
                OUTBOX_OPTIONS
                    .iter()
                    .chain(ROW_OPTIONS)
                    .find(|known| known.name == option)
            }
            _ => None,
        })
}

/// Whether the property is one of those whose names vary.
pub(crate) fn is_in_family(name: &str) -> bool {
    FAMILIES.iter().any(|family| name.starts_with(family))
}

/// Why a property has no effect, if its beginning says so.
pub(crate) fn ignored_family(name: &str) -> Option<&'static str> {
    let mut families = IGNORED_FAMILIES.iter();
    families
        .find(|(family, _)| name.starts_with(family))
        .map(|(_, reason)| *reason)
}

/// The known name that was probably meant: one with few other letters, or one that lacks a part or has one more.
pub(crate) fn nearest(
    name: &str,
    known: impl Iterator<Item = &'static str> + Clone,
) -> Option<&'static str> {
    // No known name is half as long, and the distance takes time and memory for each pair of letters.
    if name.len() > 200 {
        return None;
    }
    let distance = |known| strsim::damerau_levenshtein(name, known);
    let (distance, nearest) = known.clone().map(|known| (distance(known), known)).min()?;
    if distance <= 2 + name.len() / 8 {
        return Some(nearest);
    }
    let has_parts = |long: &str, short: &str| {
        short
            .split('.')
            .all(|part| long.split('.').any(|other| other == part))
    };
    let is_similar = |known: &&str| {
        known.starts_with(name)
            || name.starts_with(known)
            || has_parts(known, name)
            || has_parts(name, known)
    };
    known.filter(|known| known.contains('.')).find(is_similar)
}
