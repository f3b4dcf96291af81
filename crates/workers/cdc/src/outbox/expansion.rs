//! Payloads that are text with JSON become JSON. Fields keep their order, and numbers their digits.

use flotilla_json::{Node, NodeKind, quoted, unquoted};
use serde_json::{Value, json};

use super::field::named;
use crate::json::{connect_type, read};

/// Makes JSON of text, with the schema that Debezium finds in it.
pub(super) struct Expansion {
    pub(super) keeps_nulls: bool,
    pub(super) keeps_empty_arrays: bool,
}

/// A schema that was found in a value. All of them are optional.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Shape {
    Scalar(&'static str),
    Array(Box<Shape>),
    Struct {
        name: String,
        fields: Vec<(String, Shape)>,
    },
}

/// The type of a field that is always null.
const NULLS: &str = "bytes";

impl Expansion {
    /// The schema and the value of an object or an array.
    pub(super) fn expand(&self, name: &str, text: &str) -> Result<(Value, String), String> {
        let node = read(text)?;
        if !matches!(node.kind, NodeKind::Array(_) | NodeKind::Object(_)) {
            return Err("it is neither an object nor an array".to_owned());
        }
        let shape = self.shape(name, &node)?;
        let shape = shape.ok_or_else(|| "it is an empty array".to_owned())?;
        let mut value = String::with_capacity(text.len());
        shape.write(&node, &mut value)?;
        Ok((shape.schema(), value))
    }

    /// `None` if the value is to be left out.
    fn shape(&self, name: &str, node: &Node<'_>) -> Result<Option<Shape>, String> {
        Ok(match &node.kind {
            NodeKind::Null => self.keeps_nulls.then_some(Shape::Scalar(NULLS)),
            NodeKind::Array(elements) if elements.is_empty() => self
                .keeps_empty_arrays
                .then(|| Shape::Array(Box::new(Shape::Scalar("string")))),
            NodeKind::Array(elements) => {
                Some(Shape::Array(Box::new(self.element_shape(name, elements)?)))
            }
            NodeKind::Object(fields) => {
                let mut shapes: Vec<(String, Shape)> = Vec::new();
                for (field, node) in fields {
                    let field = unquoted(field);
                    let path = if name.is_empty() {
                        field.clone()
                    } else {
                        format!("{name}.{field}")
                    };
                    if let Some(shape) = self.shape(&path, node)?
                        && !shapes.iter().any(|(known, _)| *known == field)
                    {
                        shapes.push((field, shape));
                    }
                }
                let name = name.to_owned();
                Some(Shape::Struct {
                    name,
                    fields: shapes,
                })
            }
            scalar => Some(Shape::Scalar(connect_type(scalar))),
        })
    }

    /// The elements of an array have one schema. That of objects has the fields of all of them.
    fn element_shape(&self, name: &str, elements: &[Node<'_>]) -> Result<Shape, String> {
        let mut common: Option<Shape> = None;
        for element in elements
            .iter()
            .filter(|element| element.kind != NodeKind::Null)
        {
            let is_object = matches!(element.kind, NodeKind::Object(_));
            let Some(shape) = self.shape(if is_object { name } else { "" }, element)? else {
                continue;
            };
            common = Some(match common {
                None => shape,
                Some(common) => common.merged(shape)?,
            });
        }
        let nulls = self.keeps_nulls.then_some(Shape::Scalar(NULLS));
        common
            .or(nulls)
            .ok_or_else(|| format!("the array `{name}` has no element with a type"))
    }
}

impl Shape {
    fn merged(self, other: Self) -> Result<Self, String> {
        match (self, other) {
            (Self::Struct { name, mut fields }, Self::Struct { fields: others, .. }) => {
                for (field, shape) in others {
                    match fields.iter_mut().find(|(known, _)| *known == field) {
                        Some((_, known)) if *known == Self::Scalar(NULLS) => *known = shape,
                        Some(_) => {}
                        None => fields.push((field, shape)),
                    }
                }
                Ok(Self::Struct { name, fields })
            }
            (shape, other) if shape == other => Ok(shape),
            _ => Err("the elements of an array have different types".to_owned()),
        }
    }

    /// Writes the fields of the schema only.
    fn write(&self, node: &Node<'_>, written: &mut String) -> Result<(), String> {
        match (self, &node.kind) {
            (_, NodeKind::Null) => written.push_str("null"),
            (Self::Array(shape), NodeKind::Array(elements)) => {
                written.push('[');
                for (index, element) in elements.iter().enumerate() {
                    written.push_str(if index == 0 { "" } else { "," });
                    shape.write(element, written)?;
                }
                written.push(']');
            }
            (Self::Struct { fields, .. }, NodeKind::Object(nodes)) => {
                written.push('{');
                for (index, (field, shape)) in fields.iter().enumerate() {
                    written.push_str(if index == 0 { "" } else { "," });
                    written.push_str(&quoted(field));
                    written.push(':');
                    match nodes
                        .iter()
                        .rev()
                        .find(|(name, _)| unquoted(name) == *field)
                    {
                        Some((_, node)) => shape.write(node, written)?,
                        None => written.push_str("null"),
                    }
                }
                written.push('}');
            }
            (Self::Scalar(name), kind) if *name == connect_type(kind) => {
                written.push_str(node.text)
            }
            _ => return Err("the elements of an array have different types".to_owned()),
        }
        Ok(())
    }

    fn schema(&self) -> Value {
        match self {
            Self::Scalar(name) => json!({"type": name, "optional": true}),
            Self::Array(shape) => {
                json!({"type": "array", "items": shape.schema(), "optional": true})
            }
            Self::Struct { name, fields } => {
                let fields = fields
                    .iter()
                    .map(|(name, shape)| named(shape.schema(), name));
                let fields: Vec<_> = fields.collect();
                json!({"type": "struct", "fields": fields, "optional": true, "name": name})
            }
        }
    }
}
