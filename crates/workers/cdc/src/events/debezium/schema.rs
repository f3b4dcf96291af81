//! The schemas that Kafka Connect's JSON converter puts beside values.

use flotilla_cdc_config::{BinaryMode, HstoreMode, IntervalMode};
use serde_json::{Map, Value, json};

use super::value_type::{DateForm, Shape, TimeForm, ValueType};

const SOURCE: &str = include_str!("source_schema.json");

/// The schema of the events of a table.
pub(super) fn envelope(topic: &str, fields: &[Value]) -> Value {
    let row = |field: &str| {
        let name = format!("{topic}.Value");
        json!({"type": "struct", "fields": fields, "optional": true, "name": name, "field": field})
    };
    let source = source();
    json!({
        "type": "struct",
        "fields": [
            row("before"),
            row("after"),
            source,
            transaction_block(),
            {"type": "string", "optional": false, "field": "op"},
            {"type": "int64", "optional": true, "field": "ts_ms"},
            {"type": "int64", "optional": true, "field": "ts_us"},
            {"type": "int64", "optional": true, "field": "ts_ns"},
        ],
        "optional": false,
        "name": format!("{topic}.Envelope"),
        "version": 2,
    })
}

pub(super) fn key(topic: &str, fields: &[Value]) -> Value {
    json!({"type": "struct", "fields": fields, "optional": false, "name": format!("{topic}.Key")})
}

fn transaction_block() -> Value {
    json!({
        "type": "struct",
        "fields": [
            {"type": "string", "optional": false, "field": "id"},
            {"type": "int64", "optional": false, "field": "total_order"},
            {"type": "int64", "optional": false, "field": "data_collection_order"},
        ],
        "optional": true,
        "name": "event.block",
        "version": 1,
        "field": "transaction",
    })
}

pub(super) fn transaction_key() -> Value {
    let name = "io.debezium.connector.common.TransactionMetadataKey";
    structure(name, json!([required("string", "id")]))
}

pub(super) fn transaction_value() -> Value {
    let table = json!({
        "type": "struct",
        "fields": [
            {"type": "string", "optional": false, "field": "data_collection"},
            {"type": "int64", "optional": false, "field": "event_count"},
        ],
        "optional": true,
        "name": "event.collection",
        "version": 1,
    });
    json!({
        "type": "struct",
        "fields": [
            {"type": "string", "optional": false, "field": "status"},
            {"type": "string", "optional": false, "field": "id"},
            {"type": "int64", "optional": true, "field": "event_count"},
            {"type": "array", "items": table, "optional": true, "field": "data_collections"},
            {"type": "int64", "optional": false, "field": "ts_ms"},
        ],
        "optional": false,
        "name": "io.debezium.connector.common.TransactionMetadataValue",
        "version": 1,
    })
}

fn source() -> Value {
    serde_json::from_str(SOURCE).expect("invariant: the file contains JSON")
}

pub(super) fn message_key() -> Value {
    let name = "io.debezium.connector.postgresql.MessageKey";
    structure(name, json!([optional("string", "prefix")]))
}

pub(super) fn message_value() -> Value {
    let fields = json!([optional("string", "prefix"), optional("bytes", "content")]);
    let mut message = structure("io.debezium.connector.postgresql.Message", fields);
    message["field"] = "message".into();
    let fields = json!([
        required("string", "op"),
        optional("int64", "ts_ms"),
        source(),
        transaction_block(),
        message,
    ]);
    structure("io.debezium.connector.postgresql.MessageValue", fields)
}

pub(super) fn heartbeat_key() -> Value {
    let name = "io.debezium.connector.common.ServerNameKey";
    structure(name, json!([required("string", "serverName")]))
}

pub(super) fn heartbeat_value() -> Value {
    let name = "io.debezium.connector.common.Heartbeat";
    structure(name, json!([required("int64", "ts_ms")]))
}

fn structure(name: &str, fields: Value) -> Value {
    json!({"type": "struct", "fields": fields, "optional": false, "name": name, "version": 1})
}

impl ValueType {
    /// The schema without the attributes of a column, such as its name.
    pub(super) fn schema(&self) -> Map<String, Value> {
        let schema = match self {
            Self::Boolean | Self::Bit => json!({"type": "boolean"}),
            Self::Int16 => json!({"type": "int16"}),
            Self::Int32 => json!({"type": "int32"}),
            Self::Int64 => json!({"type": "int64"}),
            Self::Float32 => json!({"type": "float"}),
            Self::Float64 | Self::DecimalFloat => json!({"type": "double"}),
            Self::Decimal { precision, scale } => decimal(*precision, *scale),
            Self::VariableDecimal => variable_decimal(),
            Self::DecimalText { .. } | Self::Text { name: None } => json!({"type": "string"}),
            Self::Text { name: Some(name) } => semantic("string", name),
            Self::Enum { labels } => {
                let mut schema = semantic("string", "io.debezium.data.Enum");
                schema["parameters"] = json!({"allowed": labels});
                schema
            }
            Self::Money { amount, .. } => amount.schema().into(),
            Self::Bytes(BinaryMode::Bytes) | Self::Unknown(BinaryMode::Bytes) => {
                json!({"type": "bytes"})
            }
            Self::Bytes(_) | Self::Unknown(_) => json!({"type": "string"}),
            Self::Bits { length } => {
                let mut schema = semantic("bytes", "io.debezium.data.Bits");
                schema["parameters"] = json!({"length": length.to_string()});
                schema
            }
            Self::Date(form) => form.schema(),
            Self::Time(form) => form.time_schema(),
            Self::Timestamp(form) => form.timestamp_schema(),
            Self::ZonedTime => semantic("string", "io.debezium.time.ZonedTime"),
            Self::ZonedTimestamp { .. } => semantic("string", "io.debezium.time.ZonedTimestamp"),
            Self::Interval(IntervalMode::Numeric) => {
                semantic("int64", "io.debezium.time.MicroDuration")
            }
            Self::Interval(IntervalMode::String) => semantic("string", "io.debezium.time.Interval"),
            Self::Hstore(HstoreMode::Json) => semantic("string", "io.debezium.data.Json"),
            Self::Hstore(HstoreMode::Map) => text_map(true),
            Self::Point
            | Self::Shape(_)
            | Self::Circle
            | Self::Line
            | Self::Geometry
            | Self::Geography => self.geometry_schema(),
            Self::Vector { is_double } => {
                let (name, element) = match is_double {
                    true => ("io.debezium.data.DoubleVector", "double"),
                    false => ("io.debezium.data.FloatVector", "float"),
                };
                let mut schema = semantic("array", name);
                schema["items"] = json!({"type": element, "optional": false});
                schema
            }
            Self::Array { element, .. } => {
                let mut items = element.schema();
                let is_optional = !matches!(**element, Self::Enum { .. });
                items.insert("optional".to_owned(), is_optional.into());
                json!({"type": "array", "items": items})
            }
        };
        match schema {
            Value::Object(schema) => schema,
            _ => Map::new(),
        }
    }

    fn geometry_schema(&self) -> Value {
        let (name, version, doc, fields) = match self {
            Self::Point => ("Point", 1, "Geometry (POINT)", point_fields()),
            Self::Circle => {
                let center = json!({
                    "type": "struct", "fields": point_fields(), "optional": false,
                    "name": "io.debezium.data.geometry.Point", "version": 1, "doc": "Geometry (POINT)",
                    "field": "center",
                });
                (
                    "Circle",
                    1,
                    "Geometry (CIRCLE)",
                    json!([center, required("double", "radius")]),
                )
            }
            Self::Line => {
                let fields = ["a", "b", "c"].map(|field| required("double", field));
                ("Line", 1, "Geometry (LINE)", json!(fields))
            }
            Self::Geography => {
                let fields = json!([required("bytes", "wkb"), optional("int32", "srid")]);
                ("Geography", 1, "Geography", fields)
            }
            _ => {
                let mut extensions = text_map(false);
                extensions["optional"] = true.into();
                extensions["field"] = "extensions".into();
                let fields = json!([
                    required("bytes", "wkb"),
                    optional("int32", "srid"),
                    extensions
                ]);
                ("Geometry", 2, "Geometry", fields)
            }
        };
        let name = format!("io.debezium.data.geometry.{name}");
        json!({"type": "struct", "fields": fields, "name": name, "version": version, "doc": doc})
    }
}

impl DateForm {
    fn schema(self) -> Value {
        match self {
            Self::Days => semantic("int32", "io.debezium.time.Date"),
            Self::ConnectDays => semantic("int32", "org.apache.kafka.connect.data.Date"),
            Self::Iso => semantic("string", "io.debezium.time.IsoDate"),
        }
    }
}

impl TimeForm {
    fn time_schema(self) -> Value {
        match self {
            Self::Millis => semantic("int32", "io.debezium.time.Time"),
            Self::Micros => semantic("int64", "io.debezium.time.MicroTime"),
            Self::Nanos => semantic("int64", "io.debezium.time.NanoTime"),
            Self::ConnectMillis => semantic("int32", "org.apache.kafka.connect.data.Time"),
            Self::Iso => semantic("string", "io.debezium.time.IsoTime"),
        }
    }

    fn timestamp_schema(self) -> Value {
        match self {
            Self::Millis => semantic("int64", "io.debezium.time.Timestamp"),
            Self::Micros => semantic("int64", "io.debezium.time.MicroTimestamp"),
            Self::Nanos => semantic("int64", "io.debezium.time.NanoTimestamp"),
            Self::ConnectMillis => semantic("int64", "org.apache.kafka.connect.data.Timestamp"),
            Self::Iso => semantic("string", "io.debezium.time.IsoTimestamp"),
        }
    }
}

impl Shape {
    /// The name in Debezium.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Box => "box",
            Self::Segment => "lseg",
            Self::Path => "path",
            Self::Polygon => "polygon",
        }
    }
}

fn semantic(kind: &str, name: &str) -> Value {
    json!({"type": kind, "name": name, "version": 1})
}

fn required(kind: &str, field: &str) -> Value {
    json!({"type": kind, "optional": false, "field": field})
}

fn optional(kind: &str, field: &str) -> Value {
    json!({"type": kind, "optional": true, "field": field})
}

fn decimal(precision: Option<u32>, scale: usize) -> Value {
    let mut schema = semantic("bytes", "org.apache.kafka.connect.data.Decimal");
    schema["parameters"] = json!({"scale": scale.to_string()});
    if let Some(precision) = precision {
        schema["parameters"]["connect.decimal.precision"] = precision.to_string().into();
    }
    schema
}

fn variable_decimal() -> Value {
    let mut schema = semantic("struct", "io.debezium.data.VariableScaleDecimal");
    schema["doc"] = "Variable scaled decimal".into();
    schema["fields"] = json!([required("int32", "scale"), required("bytes", "value")]);
    schema
}

fn text_map(has_nulls: bool) -> Value {
    let text = |is_optional: bool| json!({"type": "string", "optional": is_optional});
    json!({"type": "map", "keys": text(false), "values": text(has_nulls)})
}

fn point_fields() -> Value {
    json!([
        required("double", "x"),
        required("double", "y"),
        optional("bytes", "wkb"),
        optional("int32", "srid"),
    ])
}
