//! A key, a value or a field, with its schema if it has one.

use std::sync::Arc;

use flotilla_json::{Node, NodeKind, unquoted};

use crate::scalar::Scalar;
use crate::schema::{Kind, Schema};

#[derive(Clone, Debug, Default)]
pub(crate) struct Datum {
    pub(crate) schema: Option<Arc<Schema>>,
    pub(crate) value: Value,
}

#[derive(Clone, Debug, Default)]
pub(crate) enum Value {
    #[default]
    Null,
    Scalar(Scalar),
    Array(Vec<Datum>),
    /// A struct or a map.
    Object(Vec<Field>),
    /// An object, an array or a number with a fraction that no step has looked into. It keeps its digits, at any depth.
    Json(String),
}

#[derive(Clone, Debug)]
pub(crate) struct Field {
    pub(crate) name: Arc<str>,
    pub(crate) datum: Datum,
}

impl Datum {
    pub(crate) fn new(schema: Option<Schema>, value: Value) -> Self {
        Self {
            schema: schema.map(Arc::new),
            value,
        }
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    /// Whether it has fields that transformations can reach: it is a struct, or an object without a schema.
    pub(crate) fn has_fields(&self) -> bool {
        match (&self.schema, &self.value) {
            (Some(schema), Value::Null | Value::Object(_)) => {
                matches!(schema.kind, Kind::Struct(_))
            }
            (None, Value::Object(_)) => true,
            (None, Value::Json(json)) => json.starts_with('{'),
            _ => false,
        }
    }

    /// The default that stands for this datum, if it is null.
    pub(crate) fn default_value(&self) -> Option<&Scalar> {
        let schema = self.schema.as_ref().filter(|_| self.is_null())?;
        schema.default.as_ref()
    }

    pub(crate) fn fill_default(&mut self) {
        if let Some(default) = self.default_value() {
            self.value = Value::Scalar(default.clone());
        }
    }

    /// The milliseconds since 1970, if it is one of Kafka Connect's dates and times.
    pub(crate) fn millis(&self) -> Option<i64> {
        match (&self.schema, &self.value) {
            (Some(schema), Value::Scalar(Scalar::Integer(number))) => schema.millis(*number),
            _ => None,
        }
    }

    /// The memory that a copy of it needs, approximately.
    pub(crate) fn bytes(&self) -> usize {
        let content = match &self.value {
            Value::Scalar(Scalar::Text(text)) | Value::Json(text) => text.len(),
            Value::Scalar(Scalar::Bytes(bytes)) => bytes.len(),
            Value::Scalar(Scalar::Decimal(decimal)) => decimal.unscaled.len(),
            Value::Null | Value::Scalar(_) => 0,
            Value::Array(items) => items.iter().map(Self::bytes).sum(),
            Value::Object(fields) => fields.iter().map(|field| field.datum.bytes()).sum(),
        };
        size_of::<Self>() + content
    }

    /// Reads the fields of an object that is still JSON.
    pub(crate) fn open(&mut self) {
        let Value::Json(json) = &self.value else {
            return;
        };
        if let Some(NodeKind::Object(members)) = Node::scan(json, 1).map(|node| node.kind) {
            let fields = members.iter().map(|(name, node)| Field {
                name: text_of(name).into(),
                datum: Self::new(None, Value::of_json(node)),
            });
            self.value = Value::Object(fields.collect());
        }
    }
}

impl Value {
    pub(crate) fn text(text: impl Into<String>) -> Self {
        Self::Scalar(Scalar::Text(text.into()))
    }

    /// JSON without a schema.
    pub(crate) fn of_json(node: &Node<'_>) -> Self {
        match (&node.kind, node.text.parse()) {
            (NodeKind::Null, _) => Self::Null,
            (NodeKind::Boolean, _) => Self::Scalar(Scalar::Boolean(node.text == "true")),
            (NodeKind::Text, _) => Self::text(text_of(node.text)),
            (_, Ok(number)) => Self::Scalar(Scalar::Integer(number)),
            (_, Err(_)) => Self::Json(node.text.to_owned()),
        }
    }
}

/// The content of a JSON string.
pub(crate) fn text_of(quoted: &str) -> String {
    match quoted.get(1..quoted.len().saturating_sub(1)) {
        Some(text) if !text.contains('\\') => text.to_owned(),
        _ => unquoted(quoted),
    }
}
