//! Options of `ExtractNewRecordState`.

use crate::property::{Property, PropertyGroup, PropertyKind, Support};

const fn option(kind: PropertyKind, name: &'static str, documentation: &'static str) -> Property {
    Property::new(PropertyGroup::Rows, kind, name, documentation)
}

/// The name of a property is `transforms.NAME.` with that of the option.
pub(crate) const OPTIONS: &[Property] = &[
    option(
        PropertyKind::String,
        "delete.tombstone.handling.mode",
        "What is left of a deleted row: nothing (`drop`), a record without a value (`tombstone`), or the old row with \
         `__deleted` (`rewrite`).",
    )
    .or("tombstone")
    .one_of(&["drop", "tombstone", "rewrite", "rewrite-with-tombstone", "delete-to-tombstone"]),
    option(
        PropertyKind::String,
        "delete.handling.mode",
        "The same in older versions of Debezium, for the event itself.",
    )
    .or("drop")
    .one_of(&["drop", "none", "rewrite"]),
    option(
        PropertyKind::Boolean,
        "drop.tombstones",
        "The same in older versions of Debezium, for the tombstone after it.",
    )
    .or("true")
    .one_of(&["true", "false"]),
    option(
        PropertyKind::List,
        "add.fields",
        "Fields of the event to add to the row, as in `op,source.ts_ms:changed_at`.",
    ),
    option(
        PropertyKind::String,
        "add.fields.prefix",
        "Beginning of the names of these fields.",
    )
    .or("__"),
    option(
        PropertyKind::List,
        "add.headers",
        "Fields of the event to add as headers, in the same form.",
    ),
    option(
        PropertyKind::String,
        "add.headers.prefix",
        "Beginning of the names of these headers.",
    )
    .or("__"),
    option(
        PropertyKind::Boolean,
        "replace.null.with.default",
        "Set `value.converter.replace.null.with.default` instead.",
    )
    .or("true")
    .unimportant(Support::Ignored),
];
