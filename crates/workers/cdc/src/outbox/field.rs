//! Values of single columns.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use data_encoding::HEXLOWER_PERMISSIVE;
use flotilla_cdc_config::OutboxForm;
use flotilla_json::{Node, NodeKind, quoted};
use flotilla_postgres::{Row, Value};
use serde_json::json;

use super::time;
use crate::change::{Column, Table};
use crate::event::EventError;

/// The source of the fields of an event.
pub(super) enum Record<'a> {
    Row { table: &'a Table, row: &'a Row },
    Message(Vec<(String, Field<'a>)>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Field<'a> {
    pub(super) kind: Kind,
    pub(super) is_required: bool,
    /// As PostgreSQL writes it. `None` is NULL.
    pub(super) text: Option<Cow<'a, str>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Boolean,
    Bytes,
    Date,
    Double,
    Float,
    Int16,
    Int32,
    Int64,
    Json,
    Text,
    Timestamp,
    /// With three digits of the second at most.
    TimestampMillis,
    TimestampWithZone,
    Uuid,
}

impl<'a> Record<'a> {
    pub(super) fn table_name(&self) -> String {
        match self {
            Self::Row { table, .. } => table.full_name(),
            Self::Message(_) => "message".to_owned(),
        }
    }

    pub(super) fn field(&self, name: &str) -> Result<Field<'a>, EventError> {
        let missing = || EventError(format!("the outbox has no column `{name}`"));
        match self {
            Self::Row { table, row } => {
                let place = table.columns.iter().position(|column| column.name == name);
                let place = place.ok_or_else(missing)?;
                let value = row.0.get(place);
                let field = Field::of_column(&table.columns[place], value);
                if field.text.is_none() && matches!(value, Some(Value::Text(_))) {
                    return Err(EventError(format!("the column `{name}` is not UTF-8")));
                }
                Ok(field)
            }
            Self::Message(fields) => {
                let field = fields.iter().find(|(known, _)| known == name);
                field.map(|(_, field)| field.clone()).ok_or_else(missing)
            }
        }
    }
}

impl<'a> Field<'a> {
    fn of_column(column: &Column, value: Option<&'a Value>) -> Self {
        Self {
            kind: Kind::of(column),
            // The column can have become required after the change.
            is_required: column.is_required && value != Some(&Value::Null),
            text: value.and_then(Value::text).map(Cow::Borrowed),
        }
    }

    pub(super) fn of_text(text: String) -> Self {
        Self {
            kind: Kind::Text,
            is_required: false,
            text: Some(Cow::Owned(text)),
        }
    }

    pub(super) fn of_json(node: &Node<'a>) -> Self {
        let text = Some(Cow::Borrowed(node.text));
        let (kind, text) = match node.kind {
            NodeKind::Null => (Kind::Text, None),
            NodeKind::Boolean => (Kind::Boolean, text),
            NodeKind::Int32 => (Kind::Int32, text),
            NodeKind::Int64 => (Kind::Int64, text),
            NodeKind::Double => (Kind::Double, text),
            NodeKind::Text => return Self::of_text(node.unquoted()),
            NodeKind::Array(_) | NodeKind::Object(_) | NodeKind::Nested => (Kind::Json, text),
        };
        Self {
            kind,
            is_required: false,
            text,
        }
    }

    /// The value as bytes, without quotes around text.
    pub(super) fn plain(&self) -> Option<Bytes> {
        let text = self.text.as_deref()?;
        let bytes = match self.kind {
            Kind::Bytes => decode_hex(text).unwrap_or_else(|| text.as_bytes().to_vec()),
            _ => self.number_or_text(text).into_owned().into_bytes(),
        };
        Some(Bytes::from(bytes))
    }

    pub(super) fn json(&self) -> String {
        let Some(text) = self.text.as_deref() else {
            return "null".to_owned();
        };
        let value = self.number_or_text(text);
        match self.kind {
            Kind::Bytes => quoted(&STANDARD.encode(decode_hex(text).unwrap_or_default())),
            Kind::Boolean | Kind::Int16 | Kind::Int32 | Kind::Int64 => value.into_owned(),
            Kind::Date | Kind::Timestamp | Kind::TimestampMillis | Kind::Double | Kind::Float
                if value.parse::<f64>().is_ok_and(f64::is_finite) =>
            {
                value.into_owned()
            }
            _ => quoted(&value),
        }
    }

    pub(super) fn written(&self, form: OutboxForm) -> Bytes {
        match form {
            OutboxForm::Plain => self.plain().unwrap_or_default(),
            OutboxForm::Json { has_schema } => {
                with_schema(has_schema.then(|| self.schema()), &self.json())
            }
        }
    }

    /// The schema that Kafka Connect has for the column.
    pub(super) fn schema(&self) -> serde_json::Value {
        let (kind, name) = match self.kind {
            Kind::Boolean => ("boolean", None),
            Kind::Bytes => ("bytes", None),
            Kind::Date => ("int32", Some("io.debezium.time.Date")),
            Kind::Double => ("double", None),
            Kind::Float => ("float", None),
            Kind::Int16 => ("int16", None),
            Kind::Int32 => ("int32", None),
            Kind::Int64 => ("int64", None),
            Kind::Json => ("string", Some("io.debezium.data.Json")),
            Kind::Text => ("string", None),
            Kind::Timestamp => ("int64", Some("io.debezium.time.MicroTimestamp")),
            Kind::TimestampMillis => ("int64", Some("io.debezium.time.Timestamp")),
            Kind::TimestampWithZone => ("string", Some("io.debezium.time.ZonedTimestamp")),
            Kind::Uuid => ("string", Some("io.debezium.data.Uuid")),
        };
        let mut schema = json!({"type": kind, "optional": !self.is_required});
        if let Some(name) = name {
            schema["name"] = json!(name);
            schema["version"] = json!(1);
        }
        schema
    }

    /// A timestamp, or a number of milliseconds since 1970.
    pub(super) fn timestamp_ms(&self, column: &str) -> Result<Option<i64>, EventError> {
        let Some(text) = self.text.as_deref() else {
            return Ok(None);
        };
        let time = match self.kind {
            Kind::Int32 | Kind::Int64 => text.parse().ok(),
            _ => time::read_micros(text).map(|micros| micros.div_euclid(1000)),
        };
        let time = time
            .ok_or_else(|| EventError(format!("`{text}` in the column `{column}` is not a time")));
        time.map(Some)
    }

    /// As Debezium writes it: times are numbers, or text in UTC.
    fn number_or_text<'b>(&self, text: &'b str) -> Cow<'b, str> {
        let written = match self.kind {
            Kind::Boolean => Some(text.starts_with('t').to_string()),
            Kind::Date => time::read_days(text).map(|days| days.to_string()),
            Kind::Timestamp => time::read_micros(text).map(|micros| micros.to_string()),
            Kind::TimestampMillis => {
                time::read_micros(text).map(|micros| micros.div_euclid(1000).to_string())
            }
            Kind::TimestampWithZone => time::in_utc(text),
            _ => None,
        };
        written.map_or(Cow::Borrowed(text), Cow::Owned)
    }
}

impl Kind {
    /// Other types are text, as PostgreSQL writes them.
    fn of(column: &Column) -> Self {
        let (definition, modifier) = column.base();
        match definition.name.as_str() {
            "bool" => Self::Boolean,
            "bytea" => Self::Bytes,
            "date" => Self::Date,
            "float4" => Self::Float,
            "float8" => Self::Double,
            "int2" => Self::Int16,
            "int4" => Self::Int32,
            "int8" => Self::Int64,
            "json" | "jsonb" => Self::Json,
            "timestamp" if (0..=3).contains(&modifier) => Self::TimestampMillis,
            "timestamp" => Self::Timestamp,
            "timestamptz" => Self::TimestampWithZone,
            "uuid" => Self::Uuid,
            _ => Self::Text,
        }
    }
}

/// JSON, with its schema if there is one.
pub(super) fn with_schema(schema: Option<impl std::fmt::Display>, value: &str) -> Bytes {
    Bytes::from(match schema {
        Some(schema) => format!("{{\"schema\":{schema},\"payload\":{value}}}"),
        None => value.to_owned(),
    })
}

/// The schema of a field of a struct.
pub(super) fn named(mut schema: serde_json::Value, field: &str) -> serde_json::Value {
    schema["field"] = json!(field);
    schema
}

/// Reads `bytea`, as in `\x00ff10`.
fn decode_hex(text: &str) -> Option<Vec<u8>> {
    let digits = text.strip_prefix("\\x")?;
    HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok()
}
