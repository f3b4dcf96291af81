//! Properties of outboxes, and the options of Debezium's event router.

use crate::property::{Property, PropertyGroup, PropertyKind, Support};

const fn outbox(kind: PropertyKind, name: &'static str, documentation: &'static str) -> Property {
    Property::new(PropertyGroup::Outbox, kind, name, documentation)
}

const BOOLEANS: &[&str] = &["true", "false"];

pub(super) const PROPERTIES: &[Property] = &[
    outbox(
        PropertyKind::Boolean,
        "outbox",
        "Whether rows of outbox tables become events of their own. It stands for an `EventRouter` with the defaults, and topics \
         with the names in `aggregatetype`. Its options can be set as `outbox.OPTION`.",
    )
    .or("false")
    .one_of(BOOLEANS),
    outbox(
        PropertyKind::List,
        "outbox.tables",
        "Tables that are outboxes: regular expressions for `schema.table`, with commas between. By default those of \
         `table.include.list` that contain `outbox`, or all of that list if there are none. Without that list, tables with \
         `outbox` in their name.",
    ),
    outbox(
        PropertyKind::Boolean,
        "outbox.delete.after.capture",
        "Whether rows are deleted once their events are stored.",
    )
    .or("false")
    .one_of(BOOLEANS),
    outbox(
        PropertyKind::String,
        "outbox.message.prefix",
        "Messages of `pg_logical_emit_message` with this prefix are events, too. Their content is JSON with the columns of the \
         table, so an application needs no table.",
    ),
];

/// Options of the event router. The name of a property is `transforms.NAME.` or `outbox.` with that of the option.
pub(crate) const OPTIONS: &[Property] = &[
    outbox(
        PropertyKind::String,
        "table.field.event.id",
        "Column with the id of the event, which becomes the header `id`.",
    )
    .or("id"),
    outbox(
        PropertyKind::String,
        "table.field.event.key",
        "Column with the key of the record.",
    )
    .or("aggregateid"),
    outbox(
        PropertyKind::String,
        "table.field.event.payload",
        "Column with the value of the record.",
    )
    .or("payload"),
    outbox(
        PropertyKind::String,
        "table.field.event.timestamp",
        "Column with the time of the record: a timestamp, or milliseconds since 1970. By default the time of the change.",
    ),
    outbox(
        PropertyKind::String,
        "table.field.event.schema.version",
        "Column with the version of the schema, for values with a schema.",
    ),
    outbox(
        PropertyKind::String,
        "table.field.event.type",
        "Debezium knows this option, but does not use it.",
    )
    .or("type")
    .unimportant(Support::Ignored),
    outbox(
        PropertyKind::List,
        "table.fields.additional.placement",
        "Other columns in events, as in `type:header,tenant:envelope:tenant_id,shard:partition`.",
    )
    .important(),
    outbox(
        PropertyKind::String,
        "table.field.additional.missing",
        "Whether a missing column of that list is an error.",
    )
    .or("error")
    .one_of(&["error", "ignore"]),
    outbox(
        PropertyKind::Boolean,
        "table.expand.json.payload",
        "Whether text that is a JSON object or array becomes JSON.",
    )
    .or("false")
    .one_of(BOOLEANS),
    outbox(
        PropertyKind::String,
        "table.json.payload.null.behavior",
        "Whether expanded JSON contains fields that are null.",
    )
    .or("ignore")
    .one_of(&["ignore", "optional_bytes"]),
    outbox(
        PropertyKind::String,
        "table.json.payload.empty.array.behavior",
        "Whether expanded JSON contains fields that are empty arrays.",
    )
    .or("ignore")
    .one_of(&["ignore", "optional_string"]),
    outbox(
        PropertyKind::String,
        "table.op.invalid.behavior",
        "What happens when a row of an outbox is updated: a warning or an error in the log, or `errors.tolerance` decides (`fatal`).",
    )
    .or("warn")
    .one_of(&["warn", "error", "fatal"]),
    outbox(
        PropertyKind::String,
        "route.by.field",
        "Column that the name of the topic is made of.",
    )
    .or("aggregatetype")
    .important(),
    outbox(
        PropertyKind::String,
        "route.topic.regex",
        "Regular expression for the value of that column.",
    )
    .or("(?<routedByValue>.*)"),
    outbox(
        PropertyKind::String,
        "route.topic.replacement",
        "Name of the topic, with the groups of the regular expression.",
    )
    .or("${routedByValue}")
    .or_in_debezium("outbox.event.${routedByValue}")
    .important(),
    outbox(
        PropertyKind::Boolean,
        "route.tombstone.on.empty.payload",
        "Whether an empty payload becomes a record without a value.",
    )
    .or("false")
    .one_of(BOOLEANS),
    outbox(
        PropertyKind::String,
        "tracing.span.context.field",
        "Column with the context of a trace, which becomes headers.",
    )
    .or("tracingspancontext"),
    outbox(
        PropertyKind::String,
        "tracing.operation.name",
        "Name of the line with which the log of the node lists each event of a trace, at level `debug`.",
    )
    .or("debezium-read"),
    outbox(
        PropertyKind::Boolean,
        "tracing.with.context.field.only",
        "Whether only events with that column belong to a trace. If `false`, each other event begins a trace, with a header \
         `traceparent`.",
    )
    .or("true")
    .one_of(BOOLEANS),
];
