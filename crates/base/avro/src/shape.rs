//! Finds what the JSON of a value has at a path, from the schema alone.

use std::collections::{BTreeMap, HashSet};

use flotilla_json::{Coverage, Form, Shape, Step};

use crate::types::{Kind, Type, TypeId, Types};

/// A value of one type that is not a union.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Value {
    Plain(TypeId),
    /// An object whose only field has the name of this branch.
    Wrapped(TypeId),
}

/// The shape for each branch of `root`, by its name. The path can begin with the wrapper of a branch, or leave it out.
pub(crate) fn shapes(types: &Types, root: TypeId, path: &[Step]) -> BTreeMap<String, Shape> {
    let mut shapes = BTreeMap::new();
    for branch in values_of(types, root) {
        let (Value::Plain(id) | Value::Wrapped(id)) = branch;
        let name = types[id].kind.label();
        let names_wrapper = matches!(path.first(), Some(Step::Field(field)) if field == name);
        let start = if names_wrapper {
            branch
        } else {
            Value::Plain(id)
        };
        shapes.insert(name.to_owned(), shape_at(types, start, path));
    }
    shapes
}

fn shape_at(types: &Types, start: Value, path: &[Step]) -> Shape {
    let mut shape = Shape::default();
    let mut values = HashSet::from([start]);
    for step in path {
        let mut inner = HashSet::new();
        for value in values {
            let found = follow(types, value, step, &mut shape);
            shape.found_step_count += usize::from(!found.is_empty());
            inner.extend(found);
        }
        values = inner;
    }
    for value in values {
        match value {
            Value::Plain(id) => describe(types, &types[id], &mut shape),
            Value::Wrapped(_) => shape.forms.extend([Form::Object]),
        }
    }
    shape
}

fn follow(types: &Types, value: Value, step: &Step, shape: &mut Shape) -> Vec<Value> {
    let id = match (value, step) {
        (Value::Wrapped(id), Step::Field(name)) if name == types[id].kind.label() => {
            return vec![Value::Plain(id)];
        }
        (Value::Wrapped(_), _) => return Vec::new(),
        (Value::Plain(id), _) => id,
    };
    match (&types[id].kind, step) {
        (Kind::Record(record), Step::Field(name)) => match record.positions.get(name) {
            Some(&position) => values_of(types, record.fields[position].type_id),
            None => Vec::new(),
        },
        (Kind::Map(inner), Step::Field(_)) | (Kind::Array(inner), Step::Item) => {
            values_of(types, *inner)
        }
        // A loop over an object sees its keys.
        (Kind::Record(_) | Kind::Map(_), Step::Item) => {
            shape.widen(Coverage::Unknown);
            Vec::new()
        }
        _ => Vec::new(),
    }
}

fn values_of(types: &Types, id: TypeId) -> Vec<Value> {
    let Kind::Union(branches) = &types[id].kind else {
        return vec![Value::Plain(id)];
    };
    let value = |(index, branch): (usize, &TypeId)| {
        if types[id].wraps(index) {
            Value::Wrapped(*branch)
        } else {
            Value::Plain(*branch)
        }
    };
    branches.iter().enumerate().map(value).collect()
}

fn describe(types: &Types, current: &Type, shape: &mut Shape) {
    let form = match &current.kind {
        Kind::Null | Kind::Union(_) => return,
        Kind::Boolean => Form::Boolean,
        Kind::Int | Kind::Long => logical_type(current).map_or(Form::Integer, Form::Measure),
        Kind::Float | Kind::Double => Form::Fraction,
        Kind::Bytes | Kind::Fixed(_) => match current.decimal {
            Some(decimal) if decimal.scale == 0 => Form::Integer,
            Some(_) => Form::Fraction,
            None => Form::Base64,
        },
        Kind::String => Form::Text,
        Kind::Enum(enumeration) => {
            shape.symbols.extend(enumeration.symbols.iter().cloned());
            Form::Symbol
        }
        Kind::Array(_) => Form::List,
        Kind::Record(record) if record.is_variable_scale_decimal(types) => Form::Fraction,
        Kind::Record(_) | Kind::Map(_) => Form::Object,
    };
    shape.forms.insert(form);
}

/// Kafka Connect names its own logical types in another property.
fn logical_type(current: &Type) -> Option<String> {
    let property = |wanted: &str| current.properties.iter().find(|(name, _)| name == wanted);
    let (_, json) = property("logicalType").or_else(|| property("connect.name"))?;
    Some(json.trim_matches('"').to_owned())
}
