//! Rewrites a schema of the registry that Confluent's registry accepts, so that it passes the checks of this crate.
//!
//! The rewritten schema accepts the same values.

use std::collections::HashSet;

use serde_json::Value;

use crate::draft::Draft;
use crate::keywords::Keyword;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Strictness {
    Strict,
    /// The schema is rewritten, and can have regular expressions that cannot run.
    Relaxed,
}

/// Removes the texts for people, which make real schemas large, and what `required` repeats or leaves empty.
pub(crate) fn remove_ineffective(schema: &mut Value) {
    let Value::Object(keywords) = schema else {
        return;
    };
    keywords.retain(|name, value| match (name.as_str(), value) {
        ("title" | "description" | "$comment", Value::String(_)) | ("examples", _) => false,
        ("required", Value::Array(names)) => {
            let mut known = HashSet::new();
            names.retain(|name| known.insert(name.to_string()));
            !names.is_empty()
        }
        _ => true,
    });
    for (name, value) in keywords {
        // This draft has every keyword with schemas, except for `prefixItems`.
        match (Keyword::of(name, Draft::Draft201909), value) {
            (Keyword::Schemas | Keyword::SchemaOrSchemas, Value::Array(schemas)) => {
                schemas.iter_mut().for_each(remove_ineffective);
            }
            (_, Value::Array(schemas)) if name == "prefixItems" => {
                schemas.iter_mut().for_each(remove_ineffective);
            }
            (Keyword::Schema | Keyword::UnusedSchema | Keyword::SchemaOrSchemas, schema) => {
                remove_ineffective(schema);
            }
            (
                Keyword::SchemaMap
                | Keyword::PatternMap
                | Keyword::Dependencies
                | Keyword::UnusedSchemaMap,
                Value::Object(schemas),
            ) => schemas.values_mut().for_each(remove_ineffective),
            _ => {}
        }
    }
}

/// Removes the draft that a referenced schema names, if the schema means the same in `draft`.
pub(crate) fn adopt_draft(schema: &mut Value, draft: Draft) {
    if Draft::of(schema).is_ok_and(|own| has_one_meaning(schema, [own, draft]))
        && let Value::Object(keywords) = schema
    {
        keywords.remove("$schema");
    }
}

/// A copy for the meta-schema, which accepts fewer regular expressions and URIs than other validators do.
pub(crate) fn without_formatted_texts(value: &Value) -> Value {
    let members = match value {
        Value::Array(items) => return items.iter().map(without_formatted_texts).collect(),
        Value::Object(members) => members,
        scalar => return scalar.clone(),
    };
    let copies = members.iter().map(|(name, inner)| {
        let copy = match (name.as_str(), inner) {
            ("pattern" | "$ref" | "$id", Value::String(_)) => Value::from(""),
            ("patternProperties", Value::Object(schemas)) => {
                let numbered = schemas.values().map(without_formatted_texts).enumerate();
                numbered
                    .map(|(index, schema)| (index.to_string(), schema))
                    .collect()
            }
            _ => without_formatted_texts(inner),
        };
        (name.clone(), copy)
    });
    copies.collect()
}

/// Every key counts as a keyword, because a reference can lead anywhere.
fn has_one_meaning(value: &Value, drafts: [Draft; 2]) -> bool {
    let are_apart_after = |last: Draft| (drafts[0] <= last) != (drafts[1] <= last);
    let keywords = match value {
        Value::Array(items) => return items.iter().all(|item| has_one_meaning(item, drafts)),
        Value::Object(keywords) => keywords,
        _ => return true,
    };
    let has_effect = |name: &str| {
        let kinds = drafts.map(|draft| Keyword::of(name, draft));
        kinds.iter().any(|kind| {
            !matches!(
                kind,
                Keyword::Annotation | Keyword::Dialect | Keyword::UnusedSchemaMap
            )
        })
    };
    keywords.iter().all(|(name, inner)| {
        let differs = match name.as_str() {
            "$defs" => false,
            "$ref" => {
                are_apart_after(Draft::Draft7)
                    && keywords
                        .keys()
                        .any(|other| other != name && has_effect(other))
            }
            "exclusiveMinimum" | "exclusiveMaximum" => are_apart_after(Draft::Draft4),
            "items" => inner.is_array() && are_apart_after(Draft::Draft201909),
            "unevaluatedItems" => drafts[0] != drafts[1],
            _ => Keyword::of(name, drafts[0]) != Keyword::of(name, drafts[1]),
        };
        !differs && has_one_meaning(inner, drafts)
    })
}
