//! JSON in events and outbox rows.

use flotilla_json::{Node, NodeKind, quoted, unquoted};
use serde_json::Value;

/// The depth of the schema of a column in an event.
const EVENT_DEPTH: usize = 7;

/// The fields of a JSON object.
pub(crate) fn read_object(text: &str) -> Result<Vec<(String, Node<'_>)>, String> {
    match read(text)?.kind {
        NodeKind::Object(fields) => Ok(fields
            .into_iter()
            .map(|(name, node)| (unquoted(name), node))
            .collect()),
        _ => Err("it is something else than an object".to_owned()),
    }
}

pub(crate) fn read(text: &str) -> Result<Node<'_>, String> {
    Node::parse(text).map_err(|error| error.to_string())
}

/// Reads JSON that this crate has written. Columns can contain JSON of any depth.
pub(crate) fn read_event(text: &str) -> Option<Node<'_>> {
    Node::scan(text, EVENT_DEPTH)
}

/// The type of a value in Kafka Connect.
pub(crate) fn connect_type(kind: &NodeKind<'_>) -> &'static str {
    match kind {
        // The type of a field that is always null.
        NodeKind::Null => "bytes",
        NodeKind::Boolean => "boolean",
        NodeKind::Int32 => "int32",
        NodeKind::Int64 => "int64",
        NodeKind::Double => "double",
        NodeKind::Text => "string",
        NodeKind::Array(_) => "array",
        NodeKind::Object(_) | NodeKind::Nested => "struct",
    }
}

/// A schema as Kafka Connect's converter writes it. The order of its attributes decides the partition of a key.
pub(crate) fn in_connect_order(schema: &Value) -> String {
    // `scale` is the first parameter of a decimal.
    const ORDER: [&str; 13] = [
        "type",
        "fields",
        "items",
        "keys",
        "values",
        "optional",
        "name",
        "version",
        "doc",
        "parameters",
        "default",
        "field",
        "scale",
    ];
    match schema {
        Value::Array(fields) => {
            let fields: Vec<_> = fields.iter().map(in_connect_order).collect();
            format!("[{}]", fields.join(","))
        }
        Value::Object(attributes) => {
            let mut attributes = Vec::from_iter(attributes);
            let place = |name: &str| ORDER.iter().position(|known| *known == name);
            attributes.sort_by_key(|(name, _)| place(name).unwrap_or(ORDER.len()));
            let attributes = attributes
                .into_iter()
                .map(|(name, value)| format!("{}:{}", quoted(name), in_connect_order(value)));
            format!("{{{}}}", Vec::from_iter(attributes).join(","))
        }
        value => value.to_string(),
    }
}
