//! Refuses the features of Confluent's registry that this one does not have. Ignoring them could lose a rule that
//! protects data.

use axum::extract::Request;
use serde_json::value::RawValue;

use super::errors::{Number, RegistryError};
use crate::problem::{Problem, ProblemCode};

/// The text of a field that is only checked for being empty. It takes no more memory than the request.
pub(super) type UnsupportedField = Option<Box<RawValue>>;

/// Serializers ask for associations first. After the status 404, they derive the subject from the topic.
pub(super) async fn route_not_found(request: Request) -> Problem {
    let path = request.uri().path();
    let segments: Vec<_> = path.split('/').skip(1).take(5).collect();
    let feature = match segments.as_slice() {
        ["associations" | "associations:batch", ..] => Some("associations"),
        ["contexts", ..] => Some("contexts"),
        ["dek-registry", ..] => Some("encryption keys"),
        ["exporters", ..] => Some("exporters"),
        ["catalog", ..] | ["subjects", _, "versions", _, "tags"] => Some("tags"),
        _ => None,
    };
    let cause = match feature {
        Some(feature) => not_supported(feature),
        None if path.contains("//") => {
            "the path has two slashes in a row: remove the last slash from the URL of the registry"
                .to_owned()
        }
        None => {
            "the schema registry has no such path; a slash in the name of a subject is written %2F"
                .to_owned()
        }
    };
    let detail = format!("{} {path}: {cause}", request.method());
    Problem::new(ProblemCode::RouteNotFound, detail)
}

pub(super) fn refuse_parameter(name: &str) -> Result<(), RegistryError> {
    match name {
        "findTags" => Err(refusal("tags", name)),
        "ruleType" => Err(refusal("rule sets", name)),
        "associationType" | "lifecycle" | "resourceType" => Err(refusal("associations", name)),
        _ => Ok(()),
    }
}

/// Takes the value, the name and the feature of each field.
pub(super) fn refuse_fields(
    fields: &[(&UnsupportedField, &str, &str)],
) -> Result<(), RegistryError> {
    for (value, name, feature) in fields {
        if value.as_ref().is_some_and(|value| !is_empty(value.get())) {
            return Err(refusal(feature, name));
        }
    }
    Ok(())
}

pub(super) fn refusal(feature: &str, name: &str) -> RegistryError {
    let message = format!("{}: remove {name} from the request", not_supported(feature));
    RegistryError::new(Number::NotPermitted, message)
}

fn not_supported(feature: &str) -> String {
    format!("Flotilla's schema registry does not support {feature}")
}

/// Some clients send all fields of their types, as in `{"tags":{},"sensitive":null}`.
fn is_empty(json: &str) -> bool {
    /// A longer value is not parsed.
    const BYTES_MAX: usize = 1_024;

    fn has_no_content(value: &serde_json::Value) -> bool {
        match value {
            serde_json::Value::Null | serde_json::Value::Bool(false) => true,
            serde_json::Value::Bool(true) | serde_json::Value::Number(_) => false,
            serde_json::Value::String(text) => text.is_empty(),
            serde_json::Value::Array(items) => items.is_empty(),
            serde_json::Value::Object(fields) => fields.values().all(has_no_content),
        }
    }
    json.len() <= BYTES_MAX && serde_json::from_str(json).is_ok_and(|value| has_no_content(&value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_without_content_are_empty() {
        for empty in [
            "{}",
            "[]",
            "false",
            r#""""#,
            r#"{"tags":{},"sensitive":null}"#,
        ] {
            assert!(is_empty(empty), "{empty}");
        }
        for other in [
            "true",
            "[{}]",
            r#""a""#,
            r#"{"properties":{"owner":"shop"}}"#,
        ] {
            assert!(!is_empty(other), "{other}");
        }
    }
}
