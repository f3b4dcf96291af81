//! Finds what the JSON of a payload has at a path, from the schema alone.

use std::collections::{BTreeMap, HashSet};

use flotilla_json::{Coverage, Form, Shape, Step};

use crate::table::{Field, Kind, Label, MessageId, Table, WellKnown};

#[derive(Clone, Copy)]
enum Value {
    Single(Kind),
    Repeated(Kind),
}

/// The shape for the first message of the file, and for the others at its top level that are no part of a message there.
pub(crate) fn shapes(table: &Table, path: &[Step]) -> BTreeMap<String, Shape> {
    let mut parts = HashSet::new();
    for &id in &table.top_level {
        let fields = table.message(id).fields.iter();
        let messages = fields.filter_map(|field| message_of(table, field));
        parts.extend(messages.filter(|part| *part != id));
    }
    let mut shapes = BTreeMap::new();
    for (index, id) in table.top_level.iter().enumerate() {
        if index == 0 || !parts.contains(id) {
            let name = table.message(*id).full_name.clone();
            shapes.insert(name, shape_at(table, *id, path));
        }
    }
    shapes
}

/// The full names of the messages that a payload can have.
pub(crate) fn message_names(table: &Table) -> Vec<String> {
    let mut names = Vec::new();
    let mut pending = table.top_level.clone();
    while let Some(id) = pending.pop() {
        let message = table.message(id);
        if !message.is_map_entry {
            names.push(message.full_name.clone());
            pending.extend(&message.nested);
        }
    }
    names
}

fn message_of(table: &Table, field: &Field) -> Option<MessageId> {
    match field.kind {
        Kind::Message(id) | Kind::Group(id) => Some(id),
        Kind::Map(entry) => message_of(table, table.map_fields(entry).1),
        _ => None,
    }
}

fn shape_at(table: &Table, root: MessageId, path: &[Step]) -> Shape {
    let mut shape = Shape::default();
    let mut value = unwrapped(table, Kind::Message(root));
    for step in path {
        shape.is_omissible = false;
        match follow(table, value, step, &mut shape) {
            Some(inner) => value = inner,
            None => return shape,
        }
    }
    describe(table, value, &mut shape);
    shape
}

fn follow(table: &Table, value: Value, step: &Step, shape: &mut Shape) -> Option<Value> {
    let id = match (value, step) {
        (Value::Repeated(kind), Step::Item) => return Some(unwrapped(table, kind)),
        (Value::Single(Kind::Map(entry)), Step::Field(_)) => {
            return Some(unwrapped(table, table.map_fields(entry).1.kind));
        }
        (Value::Single(Kind::Message(id) | Kind::Group(id) | Kind::Map(id)), _) => id,
        _ => return None,
    };
    let message = table.message(id);
    match (message.well_known, step) {
        (None, Step::Field(name)) => {
            let field = message.fields.iter().find(|field| field.name == *name)?;
            shape.is_omissible = !field.is_always_shown();
            Some(value_of(table, field))
        }
        // A loop over an object sees its keys.
        (None, Step::Item) | (Some(WellKnown::Value), _) => {
            shape.widen(Coverage::Unknown);
            None
        }
        (Some(_), _) => None,
    }
}

fn value_of(table: &Table, field: &Field) -> Value {
    if field.label == Label::Repeated && !matches!(field.kind, Kind::Map(_)) {
        return Value::Repeated(field.kind);
    }
    unwrapped(table, field.kind)
}

fn unwrapped(table: &Table, kind: Kind) -> Value {
    if let Kind::Message(id) = kind
        && table.message(id).well_known == Some(WellKnown::Wrapper)
    {
        return value_of(table, &table.message(id).fields[0]);
    }
    Value::Single(kind)
}

fn describe(table: &Table, value: Value, shape: &mut Shape) {
    let form = match value {
        Value::Repeated(_) => Form::List,
        Value::Single(Kind::Bool) => Form::Boolean,
        Value::Single(Kind::Double | Kind::Float) => Form::Fraction,
        Value::Single(Kind::String) => Form::Text,
        Value::Single(Kind::Bytes) => Form::Base64,
        Value::Single(Kind::Enum(id)) => {
            let names = table.enumeration(id).names.values();
            shape.symbols.extend(names.cloned());
            Form::Symbol
        }
        Value::Single(Kind::Message(id) | Kind::Group(id) | Kind::Map(id)) => {
            match table.message(id).well_known {
                Some(WellKnown::Timestamp | WellKnown::Duration) => Form::Text,
                Some(WellKnown::Decimal) => Form::Fraction,
                Some(WellKnown::Value) => return shape.widen(Coverage::Unknown),
                Some(WellKnown::Wrapper) | None => Form::Object,
            }
        }
        Value::Single(_) => Form::Integer,
    };
    shape.forms.insert(form);
}
