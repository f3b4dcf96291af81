//! Properties that say which rows are copied, and under which name partitions are captured.

use crate::property::{Property, PropertyGroup, PropertyKind};

pub(super) const PROPERTIES: &[Property] = &[
    Property::new(
        PropertyGroup::Capture,
        PropertyKind::Boolean,
        "publish.via.partition.root",
        "For a publication that the connector creates: whether partitions are captured as a part of their table (`true`) or \
         under their own names (`false`). By default as a part of their table, unless only partitions are selected.",
    )
    .one_of(&["true", "false"]),
    Property::new(
        PropertyGroup::Copy,
        PropertyKind::List,
        "snapshot.include.collection.list",
        "Captured tables whose rows are copied without a request: regular expressions for `schema.table`. By default all.",
    ),
    Property::new(
        PropertyGroup::Copy,
        PropertyKind::List,
        "snapshot.select.statement.overrides",
        "Tables, as `schema.table`, that are copied with the `SELECT` in `snapshot.select.statement.overrides.<schema>.<table>`. \
         It has to return the key. Columns that it leaves out are null, and its order has no effect.",
    ),
];
