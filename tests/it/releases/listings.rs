//! Writes interfaces as sets of lines, so that a compatible change only adds lines.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use prost_types::{DescriptorProto, EnumDescriptorProto};
use serde_json::{Value, json};

pub(super) type Listing = BTreeSet<String>;

/// Keys of an OpenAPI document that only people read.
const PROSE: [&str; 5] = ["description", "example", "examples", "info", "summary"];

/// The messages, enums and calls of all files in the `proto` directory, with their files.
pub(super) fn proto(directory: &Path) -> Listing {
    let packages = ["flotilla/v1", "flotilla/internal/v1"];
    let files = packages.map(|package| fs::read_dir(directory.join(package)).unwrap());
    let files = files.into_iter().flatten().map(|file| file.unwrap().path());
    let files = files.filter(|path| path.extension().is_some_and(|ending| ending == "proto"));
    let mut lines = Listing::new();
    for file in protox::compile(files, [directory]).unwrap().file {
        let Some(name) = file.name().strip_prefix("flotilla/") else {
            continue;
        };
        let scope = format!("{name} {}", file.package());
        add_types(&mut lines, &scope, &file.message_type, &file.enum_type);
        for service in &file.service {
            for call in &service.method {
                let stream = |is_stream| if is_stream { "stream " } else { "" };
                lines.insert(format!(
                    "{scope}.{}/{}({}{}) returns ({}{})",
                    service.name(),
                    call.name(),
                    stream(call.client_streaming()),
                    call.input_type(),
                    stream(call.server_streaming()),
                    call.output_type(),
                ));
            }
        }
    }
    lines
}

fn add_types(
    lines: &mut Listing,
    scope: &str,
    messages: &[DescriptorProto],
    enums: &[EnumDescriptorProto],
) {
    for message in messages {
        let scope = format!("{scope}.{}", message.name());
        for field in &message.field {
            let oneof = field
                .oneof_index
                .map(|index| &message.oneof_decl[index as usize]);
            let oneof = oneof.map(|oneof| format!(" in {}", oneof.name()));
            lines.insert(format!(
                "{scope}.{} = {} {:?} {:?}{}{}",
                field.name(),
                field.number(),
                field.label(),
                field.r#type(),
                field.type_name(),
                oneof.unwrap_or_default(),
            ));
        }
        add_types(lines, &scope, &message.nested_type, &message.enum_type);
        lines.insert(scope);
    }
    for definition in enums {
        for value in &definition.value {
            let (name, number) = (value.name(), value.number());
            lines.insert(format!("{scope}.{}.{name} = {number}", definition.name()));
        }
    }
}

/// Every value of an OpenAPI document, except for prose. The required parameters of an operation are one line, and so are
/// the required properties of each schema that requests use, because one more would break callers.
pub(super) fn openapi(document: &Value) -> Listing {
    let mut lines = Listing::new();
    add_definitions(&mut lines, "", document);
    let mut request_schemas = BTreeSet::new();
    for (path, operations) in document["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            let parameters = operation["parameters"].as_array().into_iter().flatten();
            let required = parameters.filter(|parameter| parameter["required"] == true);
            let names: BTreeSet<_> = required
                .map(|parameter| parameter["name"].as_str().unwrap())
                .collect();
            lines.insert(format!("{method} {path} requires {names:?}"));
            collect_references(document, &operation["requestBody"], &mut request_schemas);
        }
    }
    for pointer in request_schemas {
        let required = &document.pointer(pointer).unwrap()["required"];
        lines.insert(format!("{pointer} requires {required}"));
    }
    lines
}

fn add_definitions(lines: &mut Listing, path: &str, value: &Value) {
    match value {
        Value::Object(members) => {
            let has_field_names = path.ends_with(" properties");
            for (key, member) in members {
                if has_field_names || !PROSE.contains(&key.as_str()) {
                    add_definitions(lines, format!("{path} {key}").trim_start(), member);
                } else {
                    // Responses and properties can consist of prose alone.
                    lines.extend((members.len() == 1).then(|| path.to_owned()));
                }
            }
        }
        Value::Array(items) => {
            for item in items {
                let name = item["name"].as_str().unwrap_or_default();
                add_definitions(lines, &format!("{path}[{name}]"), item);
            }
        }
        _ => drop(lines.insert(format!("{path} = {value}"))),
    }
}

fn collect_references<'a>(document: &'a Value, value: &'a Value, found: &mut BTreeSet<&'a str>) {
    if let Some(pointer) = value["$ref"]
        .as_str()
        .and_then(|target| target.strip_prefix('#'))
        && found.insert(pointer)
    {
        collect_references(document, document.pointer(pointer).unwrap(), found);
    }
    let members = value
        .as_object()
        .into_iter()
        .flat_map(|members| members.values());
    for inner in members.chain(value.as_array().into_iter().flatten()) {
        collect_references(document, inner, found);
    }
}

/// Adds the path of each field of a JSON value, and its type unless it is null.
pub(super) fn add_shape(lines: &mut Listing, path: &str, value: &Value) {
    lines.insert(path.to_owned());
    let kind = match value {
        Value::Null => return,
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(items) => {
            for item in items {
                add_shape(lines, &format!("{path}[]"), item);
            }
            "array"
        }
        Value::Object(members) => {
            for (key, member) in members {
                add_shape(lines, &format!("{path}.{key}"), member);
            }
            "object"
        }
    };
    lines.insert(format!("{path} {kind}"));
}

#[test]
fn only_compatible_changes_keep_all_lines_of_an_openapi_document() {
    let released = json!({
        "paths": {"/topics": {"post": {
            "summary": "Create",
            "parameters": [{"name": "wait", "required": false}],
            "requestBody": {"$ref": "#/schemas/Topic"},
        }}},
        "schemas": {"Topic": {"required": ["name"], "properties": {"description": {"type": "string"}}}},
    });
    let is_compatible = |pointer: &str, value: Value| {
        let mut changed = released.clone();
        *changed.pointer_mut(pointer).unwrap() = value;
        openapi(&released).is_subset(&openapi(&changed))
    };
    let parameters = |required| json!([{"name": "new", "required": required}, {"name": "wait", "required": false}]);
    assert!(is_compatible("/paths/~1topics/post/summary", json!("Add")));
    assert!(is_compatible(
        "/paths/~1topics/post/parameters",
        parameters(false)
    ));
    assert!(!is_compatible(
        "/paths/~1topics/post/parameters",
        parameters(true)
    ));
    assert!(!is_compatible(
        "/schemas/Topic/required",
        json!(["name", "owner"])
    ));
    assert!(!is_compatible(
        "/schemas/Topic/properties/description/type",
        json!("integer")
    ));
}

#[test]
fn removed_and_retyped_fields_change_the_shape() {
    let shape = |value: Value| {
        let mut lines = Listing::new();
        add_shape(&mut lines, "$", &value);
        lines
    };
    let released = shape(json!([{"id": 1, "leader": null}]));
    assert!(released.is_subset(&shape(json!([{"id": 2, "leader": 1, "zone": "a"}]))));
    assert!(!released.is_subset(&shape(json!([{"id": "1", "leader": null}]))));
    assert!(!released.is_subset(&shape(json!([{"id": 1}]))));
}
