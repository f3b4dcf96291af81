//! Reads the JSON that the connector has written.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flotilla_json::{Node, NodeKind};

use crate::datum::{Datum, Field, Value, text_of};
use crate::decimal::Decimal;
use crate::error::TransformError;
use crate::scalar::Scalar;
use crate::schema::{Description, Kind, Schema};

/// The schema of the deepest payload that an outbox expands has two levels for each of its 128.
pub(super) const DEPTH: usize = 264;
/// The rows of an outbox can name any number of topics.
pub(super) const CACHED_TOPICS_MAX: usize = 1024;
const CACHED_SCHEMA_BYTES_MAX: usize = 64 << 10;

/// The form in which a key or a value is passed to a [`Transformer`](crate::Transformer).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// `{"schema":…,"payload":…}`, without spaces.
    WithSchema,
    Schemaless,
    /// It is final already, and no step reads it.
    Opaque,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Encodings {
    pub key: Encoding,
    pub value: Encoding,
}

/// Reads either keys or values.
#[derive(Default)]
pub(crate) struct Reader {
    /// The latest schema of each topic, with the text before its payloads.
    schemas: BTreeMap<String, (String, Arc<Schema>)>,
}

impl Reader {
    pub(crate) fn read(
        &mut self,
        topic: &str,
        bytes: Option<&[u8]>,
        encoding: Encoding,
    ) -> Result<Datum, TransformError> {
        let Some(bytes) = bytes else {
            return Ok(Datum::default());
        };
        let text = || std::str::from_utf8(bytes).ok();
        let datum = match encoding {
            Encoding::WithSchema => text().and_then(|text| self.read_with_schema(topic, text)),
            Encoding::Schemaless => {
                let node = text().and_then(|text| Node::scan(text, 0));
                node.map(|node| Datum::new(None, Value::of_json(&node)))
            }
            Encoding::Opaque => Some(Datum::new(None, Value::Scalar(Scalar::Bytes(bytes.into())))),
        };
        datum.ok_or_else(|| TransformError::new("it is not the JSON of an event"))
    }

    fn read_with_schema(&mut self, topic: &str, text: &str) -> Option<Datum> {
        let text = text.strip_suffix('}')?;
        if let Some((start, schema)) = self.schemas.get(topic)
            && let Some(payload) = text.strip_prefix(start.as_str())
        {
            return Some(read_datum(schema, &Node::scan(payload, DEPTH)?));
        }
        let rest = text.strip_prefix("{\"schema\":")?;
        let node = Node::scan(rest, DEPTH)?;
        let payload = rest.get(node.text.len()..)?.strip_prefix(",\"payload\":")?;
        let schema = read_schema(&node)?;
        let start = &text[..text.len() - payload.len()];
        if self.schemas.len() >= CACHED_TOPICS_MAX {
            self.schemas.pop_first();
        }
        if start.len() <= CACHED_SCHEMA_BYTES_MAX {
            let cached = (start.to_owned(), Arc::clone(&schema));
            self.schemas.insert(topic.to_owned(), cached);
        }
        Some(read_datum(&schema, &Node::scan(payload, DEPTH)?))
    }
}

pub(super) fn read_schema(node: &Node<'_>) -> Option<Arc<Schema>> {
    let text = |name| node.get(name).map(Node::unquoted);
    let kind = match text("type")?.as_str() {
        "int8" => Kind::Int8,
        "int16" => Kind::Int16,
        "int32" => Kind::Int32,
        "int64" => Kind::Int64,
        "float" => Kind::Float32,
        "double" => Kind::Float64,
        "boolean" => Kind::Boolean,
        "string" => Kind::String,
        "bytes" => Kind::Bytes,
        "array" => Kind::Array(read_schema(node.get("items")?)?),
        "map" => Kind::Map(read_schema(node.get("values")?)?),
        _ => {
            let NodeKind::Array(fields) = &node.get("fields")?.kind else {
                return None;
            };
            let fields = fields.iter().map(|field| {
                Some((
                    Arc::from(field.get("field")?.unquoted()),
                    read_schema(field)?,
                ))
            });
            Kind::Struct(fields.collect::<Option<_>>()?)
        }
    };
    let parameters = match node.get("parameters").map(|node| &node.kind) {
        Some(NodeKind::Object(parameters)) => parameters.as_slice(),
        _ => &[],
    };
    let parameters = parameters.iter();
    let description = Description {
        name: text("name"),
        version: text("version").and_then(|version| version.parse().ok()),
        doc: text("doc"),
        parameters: parameters
            .map(|(name, value)| (text_of(name), value.unquoted()))
            .collect(),
    };
    let is_optional = node.get("optional").is_some_and(|flag| flag.text == "true");
    let schema = Schema::new(kind, description).optional(is_optional);
    let default = node
        .get("default")
        .and_then(|default| read_scalar(&schema, default));
    Some(Arc::new(schema.with_default(default)))
}

/// A value that does not fit its schema, such as `infinity` in a date of an outbox, is passed on as it is.
fn read_datum(schema: &Arc<Schema>, node: &Node<'_>) -> Datum {
    let value = match (&schema.kind, &node.kind) {
        (Kind::Array(items), NodeKind::Array(nodes)) => {
            Value::Array(nodes.iter().map(|node| read_datum(items, node)).collect())
        }
        (Kind::Map(values), NodeKind::Object(members)) => {
            let fields = members.iter().map(|(name, node)| Field {
                name: text_of(name).into(),
                datum: read_datum(values, node),
            });
            Value::Object(fields.collect())
        }
        (Kind::Struct(fields), NodeKind::Object(members)) => {
            let fields = fields
                .iter()
                .enumerate()
                .map(|(place, (name, schema))| Field {
                    name: Arc::clone(name),
                    datum: read_datum(schema, member(members, place, name)),
                });
            Value::Object(fields.collect())
        }
        _ => read_scalar(schema, node).map_or_else(|| Value::of_json(node), Value::Scalar),
    };
    Datum {
        schema: Some(Arc::clone(schema)),
        value,
    }
}

/// A field is usually at the same place as in the schema.
fn member<'a>(members: &'a [(&str, Node<'a>)], place: usize, name: &str) -> &'a Node<'a> {
    const NULL: &Node<'static> = &Node {
        text: "null",
        kind: NodeKind::Null,
    };
    let is_named = |(written, _): &&(&str, Node<'_>)| match written.contains('\\') {
        true => text_of(written) == name,
        false => written.get(1..written.len() - 1) == Some(name),
    };
    let found = members.get(place).into_iter().chain(members).find(is_named);
    found.map_or(NULL, |(_, node)| node)
}

fn read_scalar(schema: &Schema, node: &Node<'_>) -> Option<Scalar> {
    // Numbers that are not finite are strings.
    let word = node.text.trim_matches('"');
    Some(match (&schema.kind, &node.kind) {
        (Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64, _) => {
            Scalar::Integer(node.text.parse().ok()?)
        }
        (Kind::Float32, _) => Scalar::Float32(word.parse().ok()?),
        (Kind::Float64, _) => Scalar::Float64(word.parse().ok()?),
        (Kind::Boolean, NodeKind::Boolean) => Scalar::Boolean(word == "true"),
        (Kind::String, NodeKind::Text) => Scalar::Text(text_of(node.text)),
        (Kind::Bytes, NodeKind::Text) => {
            let bytes = STANDARD.decode(word).ok()?;
            match schema.scale() {
                Some(scale) => Scalar::Decimal(Decimal {
                    unscaled: bytes,
                    scale,
                }),
                None => Scalar::Bytes(bytes),
            }
        }
        _ => return None,
    })
}
