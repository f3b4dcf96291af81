//! Properties of events and their topics.

use crate::property::{Property, PropertyGroup, PropertyKind};

const fn event(kind: PropertyKind, name: &'static str, documentation: &'static str) -> Property {
    Property::new(PropertyGroup::Events, kind, name, documentation)
}

const fn topic(kind: PropertyKind, name: &'static str, documentation: &'static str) -> Property {
    Property::new(PropertyGroup::Topics, kind, name, documentation)
}

const BOOLEANS: &[&str] = &["true", "false"];
const ADJUSTMENTS: &[&str] = &["none", "avro", "avro_unicode"];

pub(super) const PROPERTIES: &[Property] = &[
    event(
        PropertyKind::String,
        "event.format",
        "Form of the events: `kbroker` has `before`, `after` and `op`, and `debezium` is Debezium's envelope.",
    )
    .or("kbroker")
    .or_in_debezium("debezium")
    .one_of(&["kbroker", "debezium"]),
    event(
        PropertyKind::String,
        "key.converter",
        "How keys are written: `JsonConverter`, [`AvroConverter`](capture-avro.md), `StringConverter` or `ByteArrayConverter`. See [Converters](transformations.md#converters).",
    ),
    event(
        PropertyKind::Boolean,
        "key.converter.schemas.enable",
        "Whether keys in Debezium's form contain their schema.",
    )
    .or("true")
    .one_of(BOOLEANS),
    event(
        PropertyKind::Boolean,
        "key.converter.replace.null.with.default",
        "Whether NULL becomes the default of its column in keys that a transformation makes.",
    )
    .or("true")
    .one_of(BOOLEANS),
    event(
        PropertyKind::String,
        "value.converter",
        "The same for values.",
    ),
    event(
        PropertyKind::Boolean,
        "value.converter.schemas.enable",
        "Whether values in Debezium's form contain their schema.",
    )
    .or("true")
    .one_of(BOOLEANS),
    event(
        PropertyKind::Boolean,
        "value.converter.replace.null.with.default",
        "Whether NULL becomes the default of its column, as in Kafka Connect. For Debezium's form.",
    )
    .or("true")
    .one_of(BOOLEANS),
    event(
        PropertyKind::Boolean,
        "key.converter.connect.meta.data",
        "Whether the Avro schemas of keys have Kafka Connect's properties, such as `connect.name`.",
    )
    .or("true")
    .one_of(BOOLEANS),
    event(
        PropertyKind::Boolean,
        "value.converter.connect.meta.data",
        "Whether the Avro schemas of values have them.",
    )
    .or("true")
    .one_of(BOOLEANS),
    event(
        PropertyKind::Boolean,
        "key.converter.ignore.default.for.nullables",
        "Whether NULL stays null in Avro keys, instead of becoming the default of its column.",
    )
    .or("false")
    .one_of(BOOLEANS),
    event(
        PropertyKind::Boolean,
        "value.converter.ignore.default.for.nullables",
        "Whether NULL stays null in Avro values.",
    )
    .or("false")
    .one_of(BOOLEANS),
    event(
        PropertyKind::String,
        "field.name.adjustment.mode",
        "For columns whose names Avro does not allow: `avro` replaces other characters with `_`, and `avro_unicode` with their \
         code. With `none`, such a column is an error. Only with `AvroConverter`.",
    )
    .or("none")
    .one_of(ADJUSTMENTS),
    event(
        PropertyKind::String,
        "schema.name.adjustment.mode",
        "The same for the names of Avro schemas, which contain those of topics. Here, `none` has the effect of `avro`.",
    )
    .or("none")
    .one_of(ADJUSTMENTS),
    event(
        PropertyKind::String,
        "key.schema.change.action",
        "What happens when Avro keys need a new schema id, which moves rows to other partitions: `stop` the connector, or \
         `accept` it. See [Keys](capture-avro.md#keys).",
    )
    .or("stop")
    .one_of(&["stop", "accept"]),
    event(
        PropertyKind::Boolean,
        "tombstones.on.delete",
        "Whether a delete is followed by a record without a value, so that compaction removes the key.",
    )
    .or("false")
    .or_in_debezium("true")
    .one_of(BOOLEANS),
    event(
        PropertyKind::String,
        "message.key.columns",
        "Columns for the keys of records, as in `public.orders:customer_id,id;public.items:id`. By default the primary key.",
    ),
    event(
        PropertyKind::Boolean,
        "provide.transaction.metadata",
        "Whether there are events for the beginning and the end of transactions. For Debezium's form.",
    )
    .or("false")
    .one_of(BOOLEANS),
    event(
        PropertyKind::String,
        "decimal.handling.mode",
        "Form of `numeric` values in Debezium's form.",
    )
    .or("precise")
    .one_of(&["precise", "double", "string"]),
    event(
        PropertyKind::String,
        "time.precision.mode",
        "Form of dates and times in Debezium's form.",
    )
    .or("adaptive")
    .one_of(&[
        "adaptive",
        "adaptive_time_microseconds",
        "connect",
        "isostring",
        "microseconds",
        "nanoseconds",
    ]),
    event(
        PropertyKind::String,
        "binary.handling.mode",
        "Form of `bytea` values in Debezium's form.",
    )
    .or("bytes")
    .one_of(&["bytes", "base64", "base64-url-safe", "hex"]),
    event(
        PropertyKind::String,
        "interval.handling.mode",
        "Form of `interval` values in Debezium's form.",
    )
    .or("numeric")
    .one_of(&["numeric", "string"]),
    event(
        PropertyKind::String,
        "hstore.handling.mode",
        "Form of `hstore` values in Debezium's form.",
    )
    .or("json")
    .one_of(&["json", "map"]),
    event(
        PropertyKind::Boolean,
        "include.unknown.datatypes",
        "Whether Debezium's form has columns whose types Debezium does not know, as the bytes of their text. The other form \
         always has them.",
    )
    .or("false")
    .one_of(BOOLEANS),
    event(
        PropertyKind::String,
        "unavailable.value.placeholder",
        "Text in place of large values that an update did not change, in Debezium's form.",
    )
    .or("__debezium_unavailable_value"),
    topic(
        PropertyKind::String,
        "topic.prefix",
        "Name of the database or of the product, for the names of topics. By default the name of the connector. Debezium's \
         connector class requires it.",
    )
    .important(),
    topic(
        PropertyKind::String,
        "topic.name.template",
        "Name of the topic of a table, with `${connector}`, `${product}` (the prefix), `${database}`, `${schema}` and `${table}`. \
         With Debezium's connector class, the prefix, the schema and the table with dots between.",
    )
    .or("cdc_${product}-${database}_${table}")
    .or_in_debezium("${product}.${schema}.${table}"),
    topic(
        PropertyKind::String,
        "topic.name.adjustment.mode",
        "Characters that a topic cannot have become `_`. So that no two tables share a topic, it then ends with a hash of the \
         table's name: always (`hash`), for names outside ASCII (`hash-non-ascii`), or never, as in Debezium (`underscore`).",
    )
    .or("hash")
    .or_in_debezium("hash-non-ascii")
    .one_of(&["hash", "hash-non-ascii", "underscore"]),
    topic(
        PropertyKind::String,
        "topic.delimiter",
        "Text between the parts of Debezium's names of topics.",
    )
    .or("."),
    topic(
        PropertyKind::Int,
        "topic.creation.default.partitions",
        "Partitions of topics that the connector creates. By default that of the cluster, which is also -1.",
    ),
    topic(
        PropertyKind::Int,
        "topic.creation.default.replication.factor",
        "Replicas of topics that the connector creates. By default that of the cluster, which is also -1.",
    ),
    topic(
        PropertyKind::String,
        "topic.creation.default.cleanup.policy",
        "Which records are removed from topics that the connector creates for events with a key: old ones, or all but the \
         newest of each key.",
    )
    .or("delete")
    .one_of(&["delete", "compact", "compact,delete", "delete,compact"]),
    topic(
        PropertyKind::List,
        "transforms",
        "Names of [transformations](transformations.md), in their order. Each has its class in `transforms.NAME.type`.",
    ),
    topic(
        PropertyKind::List,
        "predicates",
        "Names of conditions for transformations. Each has its class in `predicates.NAME.type`.",
    ),
];
