//! Finds what a JSON Schema declares at a path. It follows `$ref` only within the document.

use std::collections::HashSet;

use flotilla_json::{Coverage, Form, Shape, Step};
use serde_json::Value;

/// The keywords whose subschemas describe the same value.
const COMBINATIONS: [&str; 3] = ["allOf", "anyOf", "oneOf"];
const CONDITIONALS: [&str; 2] = ["then", "else"];

pub(crate) fn shape_at(root: &Value, path: &[Step]) -> Shape {
    let mut shape = Shape::default();
    let mut schemas = with_subschemas(root, vec![root], &mut shape);
    for step in path {
        let inner: Vec<_> = schemas
            .iter()
            .filter_map(|schema| follow(schema, step, &mut shape))
            .collect();
        if inner.is_empty() && schemas.iter().any(|schema| allows_more(schema, step)) {
            shape.widen(Coverage::Open);
        }
        schemas = with_subschemas(root, inner, &mut shape);
    }
    for schema in &schemas {
        describe(schema, &mut shape);
    }
    if shape.forms.is_empty() && !schemas.is_empty() {
        shape.widen(Coverage::Unknown);
    }
    shape
}

/// Each schema occurs once, so cycles end.
fn with_subschemas<'a>(
    root: &'a Value,
    mut pending: Vec<&'a Value>,
    shape: &mut Shape,
) -> Vec<&'a Value> {
    let mut visited = HashSet::new();
    let mut found = Vec::new();
    while let Some(schema) = pending.pop() {
        if *schema == Value::Bool(false) || !visited.insert(std::ptr::from_ref(schema)) {
            continue;
        }
        found.push(schema);
        if let Some(reference) = schema["$ref"].as_str() {
            let pointer = reference.strip_prefix('#');
            match pointer.and_then(|pointer| root.pointer(pointer)) {
                Some(target) => pending.push(target),
                None => shape.widen(Coverage::Unknown),
            }
        }
        for keyword in COMBINATIONS {
            pending.extend(schema[keyword].as_array().into_iter().flatten());
        }
        pending.extend(CONDITIONALS.iter().filter_map(|name| schema.get(name)));
    }
    found
}

fn follow<'a>(schema: &'a Value, step: &Step, shape: &mut Shape) -> Option<&'a Value> {
    let (declared, others, unsupported) = match step {
        Step::Field(name) => (
            schema["properties"].get(name),
            "additionalProperties",
            "patternProperties",
        ),
        Step::Item => (None, "items", "prefixItems"),
    };
    if declared.is_some() {
        return declared;
    }
    if schema.get(unsupported).is_some() || schema[others].is_array() {
        shape.widen(Coverage::Unknown);
    }
    schema.get(others).filter(|others| others.is_object())
}

/// Whether a value with this schema can have a place that the schema does not declare.
fn allows_more(schema: &Value, step: &Step) -> bool {
    let types = type_names(schema);
    let only_combines = types.is_empty()
        && schema.get("properties").is_none()
        && COMBINATIONS
            .iter()
            .chain(&["$ref"])
            .any(|keyword| schema.get(keyword).is_some());
    let allows = |name| !only_combines && (types.is_empty() || types.contains(&name));
    match step {
        Step::Field(_) => allows("object") && schema["additionalProperties"] != Value::Bool(false),
        Step::Item => allows("array") || allows("object"),
    }
}

fn describe(schema: &Value, shape: &mut Shape) {
    let members = schema["enum"].as_array().into_iter().flatten();
    let members: Vec<_> = members.chain(schema.get("const")).collect();
    let is_enum = !members.is_empty() && members.iter().all(|member| member.is_string());
    if is_enum {
        let symbols = members.iter().filter_map(|member| member.as_str());
        shape.symbols.extend(symbols.map(str::to_owned));
        shape.forms.insert(Form::Symbol);
        return;
    }
    for name in type_names(schema) {
        shape.forms.extend(match name {
            "array" => Some(Form::List),
            "boolean" => Some(Form::Boolean),
            "integer" => Some(Form::Integer),
            "number" => Some(Form::Fraction),
            "object" => Some(Form::Object),
            "string" => Some(Form::Text),
            _ => None,
        });
    }
}

fn type_names(schema: &Value) -> Vec<&str> {
    match &schema["type"] {
        Value::String(name) => vec![name],
        Value::Array(names) => names.iter().filter_map(Value::as_str).collect(),
        _ => Vec::new(),
    }
}
