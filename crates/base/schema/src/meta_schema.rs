//! Validates a schema with the meta-schema of its draft, and suggests corrections.

use serde_json::Value;

use crate::SchemaError;
use crate::bounded_text::bounded;
use crate::draft::Draft;
use crate::pointer::join;
use crate::relaxation::{Strictness, without_formatted_texts};
use crate::subschemas::subschemas;

/// Checks the schema at `at`.
pub(crate) fn check(
    schema: &Value,
    draft: Draft,
    at: &str,
    strictness: Strictness,
) -> Result<(), SchemaError> {
    let copy = (strictness == Strictness::Relaxed).then(|| without_formatted_texts(schema));
    let schema = copy.as_ref().unwrap_or(schema);
    let checked = match draft {
        Draft::Draft4 => jsonschema::draft4::meta::validate(schema),
        Draft::Draft6 => jsonschema::draft6::meta::validate(schema),
        Draft::Draft7 => jsonschema::draft7::meta::validate(schema),
        Draft::Draft201909 => jsonschema::draft201909::meta::validate(schema),
        Draft::Draft202012 => jsonschema::draft202012::meta::validate(schema),
    };
    let Err(error) = checked else {
        return Ok(());
    };
    let (pointer, message) = first_error(schema, draft, at).unwrap_or_else(|| {
        let pointer = format!("{at}{}", error.instance_path());
        (pointer, bounded(&error))
    });
    Err(SchemaError::NotASchema { pointer, message })
}

/// The first keyword with an invalid value, and the expected value.
fn first_error(schema: &Value, draft: Draft, at: &str) -> Option<(String, String)> {
    let Value::Object(keywords) = schema else {
        let message = match schema {
            Value::Bool(_) if draft >= Draft::Draft6 => return None,
            _ if draft == Draft::Draft4 => "a schema is an object",
            _ => "a schema is an object, or true or false",
        };
        return Some((at.to_owned(), message.to_owned()));
    };
    let mut found = keywords.iter().filter_map(|(keyword, value)| {
        let expected = expected(keyword, value, draft)?;
        let message = format!("invalid value {} for {keyword}: {expected}", bounded(value));
        Some((join(at, keyword), message))
    });
    found.next().or_else(|| {
        let inner = subschemas(schema, at, draft);
        let mut inner = inner.iter().filter(|inner| !is_list_of_names(inner.schema));
        inner.find_map(|inner| first_error(inner.schema, draft, &inner.at))
    })
}

/// The alternative to a schema in `dependencies`.
fn is_list_of_names(value: &Value) -> bool {
    value.is_array()
}

/// The expected value of `keyword`, if `value` is not valid.
fn expected(keyword: &str, value: &Value, draft: Draft) -> Option<String> {
    let (fits, expected) = match keyword {
        "type" => return expected_type(value),
        "minimum" | "maximum" => (value.is_number(), "a number"),
        "exclusiveMinimum" | "exclusiveMaximum" if draft == Draft::Draft4 => (
            value.is_boolean(),
            "true or false; a number is taken from draft 6 on, which $schema has to name",
        ),
        "exclusiveMinimum" | "exclusiveMaximum" => (
            value.is_number(),
            "the number itself; true and false belong to draft 4, which $schema has to name",
        ),
        "multipleOf" => (
            value.as_f64().is_some_and(|number| number > 0.0),
            "a number greater than 0",
        ),
        "minLength" | "maxLength" | "minItems" | "maxItems" | "minProperties" | "maxProperties"
        | "minContains" | "maxContains" => (
            value.as_f64().is_some_and(|n| n >= 0.0 && n.fract() == 0.0),
            "a whole number, 0 or greater",
        ),
        "pattern" => (value.is_string(), "a regular expression as text"),
        "uniqueItems" => (value.is_boolean(), "true or false"),
        "required" if value.is_boolean() => (
            false,
            "a list of names, in the schema that has the properties",
        ),
        "required" => (are_names(value), "a list of different names"),
        "enum" => (value.is_array(), "a list of values"),
        "allOf" | "anyOf" | "oneOf" | "prefixItems" => (
            value.as_array().is_some_and(|schemas| !schemas.is_empty()),
            "a list with at least one schema",
        ),
        "items" if draft == Draft::Draft202012 => (
            !value.is_array(),
            "one schema for all items; a list of schemas belongs under prefixItems",
        ),
        "properties" | "patternProperties" | "dependentSchemas" | "definitions" | "$defs" => {
            (value.is_object(), "an object with a schema for each name")
        }
        _ => return None,
    };
    (!fits).then(|| expected.to_owned())
}

fn are_names(value: &Value) -> bool {
    value.as_array().is_some_and(|names| {
        let is_first = |(index, name)| !names[..index].contains(name);
        names.iter().all(Value::is_string) && names.iter().enumerate().all(is_first)
    })
}

fn expected_type(value: &Value) -> Option<String> {
    const TYPES: [&str; 7] = [
        "array", "boolean", "integer", "null", "number", "object", "string",
    ];
    let named = match value {
        Value::Array(names) => names.as_slice(),
        name => std::slice::from_ref(name),
    };
    let is_type = |name: &Value| name.as_str().is_some_and(|name| TYPES.contains(&name));
    let Some(unknown) = named.iter().find(|name| !is_type(name)) else {
        let is_list = are_names(value) && !named.is_empty();
        return (value.is_array() && !is_list)
            .then(|| "one type, or a list of different ones".to_owned());
    };
    let all = format!("the types are {}", TYPES.join(", "));
    let meant = unknown.as_str().and_then(|name| {
        Some(
            match name.to_ascii_lowercase().as_str() {
                "float" | "double" | "decimal" | "real" => "\"number\"",
                "int" | "int32" | "int64" | "long" | "short" => "\"integer\"",
                "bool" => "\"boolean\"",
                "str" | "text" | "char" | "varchar" | "uuid" => "\"string\"",
                "date" | "datetime" | "date-time" | "time" | "timestamp" => {
                    "\"string\", with a format such as \"date-time\""
                }
                "list" | "tuple" | "set" => "\"array\"",
                "map" | "dict" | "record" | "struct" => "\"object\"",
                "none" | "nil" => "\"null\"",
                "any" => "no type at all, for any of them",
                lower => {
                    let same = TYPES.iter().find(|name| **name == lower)?;
                    return Some(format!("\"{same}\""));
                }
            }
            .to_owned(),
        )
    });
    Some(match meant {
        Some(meant) => format!("use {meant}; {all}"),
        None => all,
    })
}
