//! The types of payloads, and what their JSON has.

use std::collections::BTreeMap;

use flotilla_json::{Coverage, Shape, Step};
use flotilla_types::SchemaType;

use crate::json_shape::shape_at;
use crate::schema::Parsed;
use crate::{Framed, Schema};

/// The Protobuf message of a payload, or its Avro record or branch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageType {
    /// The full name, or the keyword of an Avro branch that has no name.
    pub name: String,
    /// Whether the JSON is an object whose only field has this name.
    pub is_wrapped: bool,
}

impl Schema {
    /// `None` for JSON Schema, for an Avro schema without a name, and for an invalid payload.
    pub fn message_type(&self, framed: &Framed<'_>) -> Option<MessageType> {
        let (name, is_wrapped) = match &self.0 {
            Parsed::Avro(schema) => schema.type_of(framed.body())?,
            Parsed::Protobuf(schema) => {
                let (indexes, message) = framed.protobuf_parts().ok()?;
                (schema.message_name(indexes, message).ok()?, false)
            }
            Parsed::Json(_) | Parsed::StoredOnly(_) => return None,
        };
        let name = name.to_owned();
        Some(MessageType { name, is_wrapped })
    }

    /// The names that [`message_type`](Self::message_type) can return.
    pub fn type_names(&self) -> Vec<String> {
        match &self.0 {
            Parsed::Avro(schema) => schema.shapes(&[]).into_keys().collect(),
            Parsed::Protobuf(schema) => schema.message_names(),
            Parsed::Json(_) | Parsed::StoredOnly(_) => Vec::new(),
        }
    }

    /// What filters find at `path`, by the name of the payload's type. The name is empty for JSON Schema.
    pub fn shapes(&self, path: &[Step]) -> BTreeMap<String, Shape> {
        match &self.0 {
            Parsed::Avro(schema) => schema.shapes(path),
            Parsed::Protobuf(schema) => schema.shapes(path),
            Parsed::Json(_) | Parsed::StoredOnly(_) => {
                let shape = match serde_json::from_str(&self.canonical_text()) {
                    Ok(document) if self.schema_type() == SchemaType::Json => {
                        shape_at(&document, path)
                    }
                    Ok(_) | Err(_) => Shape {
                        coverage: Coverage::Unknown,
                        ..Shape::default()
                    },
                };
                BTreeMap::from([(String::new(), shape)])
            }
        }
    }
}
