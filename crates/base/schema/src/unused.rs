//! Finds parts of a schema that have no effect: unknown keywords, and documents that are not schemas.
//!
//! According to the standard, unknown keywords are annotations. They are therefore not errors, and schemas with
//! custom annotations must be accepted. Only keywords that look like a mistake cause a warning.

use std::fmt;

use serde_json::{Map, Value};

use crate::bounded_text::bounded;
use crate::document::Document;
use crate::draft::Draft;
use crate::keywords::Keyword;
use crate::limits::VIOLATIONS_MAX;
use crate::pointer::{DisplayPointer, join};
use crate::subschemas::subschemas;

/// A part of a schema that has no effect, probably by mistake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// JSON pointer into the schema.
    pub pointer: String,
    pub message: String,
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", DisplayPointer(&self.pointer), self.message)
    }
}

/// The keywords of all drafts that affect validation.
const CHECKING: [&str; 43] = [
    "$dynamicRef",
    "$recursiveRef",
    "$ref",
    "additionalItems",
    "additionalProperties",
    "allOf",
    "anyOf",
    "const",
    "contains",
    "dependencies",
    "dependentRequired",
    "dependentSchemas",
    "else",
    "enum",
    "exclusiveMaximum",
    "exclusiveMinimum",
    "if",
    "items",
    "maxContains",
    "maxItems",
    "maxLength",
    "maxProperties",
    "maximum",
    "minContains",
    "minItems",
    "minLength",
    "minProperties",
    "minimum",
    "multipleOf",
    "not",
    "oneOf",
    "pattern",
    "patternProperties",
    "prefixItems",
    "properties",
    "propertyNames",
    "required",
    "then",
    "type",
    "unevaluatedItems",
    "unevaluatedProperties",
    "uniqueItems",
    "$defs",
];

/// Keywords that only describe a schema. They are not misspellings of other keywords.
const DESCRIBING: [&str; 26] = [
    "$anchor",
    "$comment",
    "$dynamicAnchor",
    "$id",
    "$recursiveAnchor",
    "$schema",
    "contentEncoding",
    "contentMediaType",
    "contentSchema",
    "default",
    "definitions",
    "deprecated",
    "description",
    "discriminator",
    "example",
    "examples",
    "externalDocs",
    "format",
    "id",
    "nullable",
    "readOnly",
    "tags",
    "title",
    "version",
    "writeOnly",
    "xml",
];

/// Finds parts of `schema` that have no effect, at most `VIOLATIONS_MAX`.
pub(crate) fn find(schema: &Value, document: &Document) -> Vec<Warning> {
    let mut warnings = Vec::new();
    if let Value::Object(keywords) = schema
        && document.root.as_object().is_some_and(Map::is_empty)
        && let Some(message) = vain_document(keywords)
    {
        let pointer = String::new();
        warnings.push(Warning { pointer, message });
        return warnings;
    }
    find_inside(schema, "", document.draft, &mut warnings);
    warnings.truncate(VIOLATIONS_MAX);
    warnings
}

fn find_inside(schema: &Value, at: &str, draft: Draft, warnings: &mut Vec<Warning>) {
    if warnings.len() >= VIOLATIONS_MAX {
        return;
    }
    for keyword in schema.as_object().into_iter().flat_map(Map::keys) {
        if let Some(message) = vain_keyword(keyword, draft) {
            let pointer = join(at, keyword);
            warnings.push(Warning { pointer, message });
        }
    }
    for inner in subschemas(schema, at, draft) {
        find_inside(inner.schema, &inner.at, draft, warnings);
    }
}

/// The warning for a schema that accepts everything, probably by mistake. A schema with only descriptions causes no
/// warning.
fn vain_document(keywords: &Map<String, Value>) -> Option<String> {
    const CHECKS_NOTHING: &str = "the schema accepts every JSON value";
    let schemas = ["/components/schemas", "/definitions", "/$defs"];
    let has_key = |key: &str| keywords.contains_key(key);
    let kind = [
        ("openapi", "an OpenAPI document"),
        ("swagger", "an OpenAPI document"),
        ("asyncapi", "an AsyncAPI document"),
    ]
    .into_iter()
    .find(|(key, _)| has_key(key));
    let example = schemas.into_iter().find_map(|place| {
        let mut steps = place.split('/').skip(1);
        let first = keywords.get(steps.next()?)?;
        let schemas = steps.try_fold(first, |value, step| value.get(step))?;
        let name = schemas.as_object()?.keys().next()?;
        Some(join(place, name))
    });
    match (kind, example) {
        (Some((_, kind)), Some(example)) => Some(format!(
            "{CHECKS_NOTHING}: it is {kind}; register only the schema of the records, like the one at {}",
            bounded(example)
        )),
        (Some((_, kind)), None) => Some(format!(
            "{CHECKS_NOTHING}: it is {kind}; register only the schema of the records"
        )),
        (None, Some(example)) => Some(format!(
            "{CHECKS_NOTHING}: it only defines others; add \"$ref\": {:?}",
            bounded(format!("#{example}"))
        )),
        (None, None) => {
            let unknown = keywords.keys().find(|keyword| !is_note(keyword))?;
            Some(match meant(unknown) {
                Some(meant) => format!(
                    "{CHECKS_NOTHING}: {:?} is not a keyword; did you mean {meant:?}?",
                    bounded(unknown)
                ),
                None => format!("{CHECKS_NOTHING}: {:?} is not a keyword", bounded(unknown)),
            })
        }
    }
}

/// The warning for a keyword that has no effect, probably by mistake.
fn vain_keyword(keyword: &str, draft: Draft) -> Option<String> {
    if Keyword::of(keyword, draft) != Keyword::Annotation || is_note(keyword) {
        return None;
    }
    if CHECKING.contains(&keyword) {
        let checks = |draft: &Draft| Keyword::of(keyword, *draft) != Keyword::Annotation;
        let other = Draft::ALL.into_iter().find(checks)?;
        return Some(format!(
            "{keyword} has no effect in {}, the draft of this schema: it belongs to {}",
            draft.name(),
            other.name()
        ));
    }
    let meant = meant(keyword)?;
    Some(format!(
        "{:?} is not a keyword and has no effect: did you mean {meant:?}?",
        bounded(keyword)
    ))
}

fn is_note(keyword: &str) -> bool {
    keyword.starts_with("x-") || DESCRIBING.contains(&keyword)
}

/// The keyword with a similar spelling, if there is one. Short names are ignored, because they are similar to too
/// many other words.
fn meant(unknown: &str) -> Option<&'static str> {
    let unknown = unknown.to_ascii_lowercase();
    let mistakes_max = if unknown.len() < 6 { 1 } else { 2 };
    let candidates = CHECKING.into_iter().filter(|keyword| keyword.len() > 3);
    let distances = candidates.map(|keyword| {
        let distance = distance(&unknown, &keyword.to_ascii_lowercase());
        (distance, keyword)
    });
    let (distance, keyword) = distances.min()?;
    (distance <= mistakes_max).then_some(keyword)
}

/// The number of letters that are wrong, missing, additional, or swapped with the next one.
fn distance(left: &str, right: &str) -> usize {
    let (left, right) = (left.as_bytes(), right.as_bytes());
    if left.len().abs_diff(right.len()) > 2 {
        return usize::MAX;
    }
    let mut rows = vec![(0..=right.len()).collect::<Vec<_>>()];
    for (i, l) in left.iter().enumerate() {
        let mut row = vec![i + 1];
        for (j, r) in right.iter().enumerate() {
            let replaced = rows[i][j] + usize::from(l != r);
            let mut least = replaced.min(rows[i][j + 1] + 1).min(row[j] + 1);
            if i > 0 && j > 0 && *l == right[j - 1] && left[i - 1] == *r {
                least = least.min(rows[i - 1][j - 1] + 1);
            }
            row.push(least);
        }
        rows.push(row);
    }
    rows[left.len()][right.len()]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::Schema;

    use super::*;

    fn warnings(schema: &Value) -> Vec<String> {
        let schema = Schema::parse(&schema.to_string()).unwrap();
        schema.warnings().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn misspelt_keyword_gets_a_suggestion() {
        for (written, meant) in [
            ("requierd", "required"),
            ("Required", "required"),
            ("propertys", "properties"),
            ("minlength", "minLength"),
            ("item", "items"),
            ("typ", "type"),
        ] {
            let found = warnings(&json!({"properties": {"a": {"type": "string", written: 1}}}));
            assert_eq!(
                found,
                [format!(
                    "/properties/a/{written}: {written:?} is not a keyword and has no effect: \
                     did you mean {meant:?}?"
                )]
            );
        }
    }

    #[test]
    fn keyword_of_another_draft_gets_a_warning() {
        let found = warnings(&json!({
            "$schema": "http://json-schema.org/draft-07/schema#",
            "type": "array", "prefixItems": [{"type": "string"}],
        }));
        assert_eq!(
            found,
            [
                "/prefixItems: prefixItems has no effect in draft 7, the draft of this schema: \
              it belongs to draft 2020-12"
            ]
        );
    }

    #[test]
    fn annotations_and_property_names_get_no_warning() {
        let schema = json!({
            "title": "a", "x-required": true, "example": 1, "nullable": true, "note": "n",
            "type": "object", "properties": {"requierd": {"type": "string"}, "item": {}},
            "default": {"requierd": 1}, "enum": [{"typ": 1}],
        });
        assert_eq!(warnings(&schema), [""; 0]);
        for schema in [json!({}), json!(true), json!({"description": "anything"})] {
            assert_eq!(warnings(&schema), [""; 0]);
        }
    }

    #[test]
    fn document_without_assertions_gets_a_warning() {
        let order = json!({"type": "object"});
        for (document, end) in [
            (
                json!({"openapi": "3.1.0", "components": {"schemas": {"Order": order}}}),
                "it is an OpenAPI document; register only the schema of the records, like the one at \
                 /components/schemas/Order",
            ),
            (
                json!({"asyncapi": "3.0.0"}),
                "it is an AsyncAPI document; register only the schema of the records",
            ),
            (
                json!({"$defs": {"Order": order}}),
                "it only defines others; add \"$ref\": \"#/$defs/Order\"",
            ),
            (
                json!({"requierd": ["a"]}),
                "\"requierd\" is not a keyword; did you mean \"required\"?",
            ),
            (json!({"name": "orders"}), "\"name\" is not a keyword"),
        ] {
            let start = "(root): the schema accepts every JSON value: ";
            assert_eq!(warnings(&document), [format!("{start}{end}")]);
        }
    }
}
