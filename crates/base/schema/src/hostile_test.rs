//! Schemas and payloads that are designed to be as expensive as possible.

use flotilla_types::SchemaCompatibility;
use serde_json::{Value, json};

use crate::limits::{SCHEMA_UNEVALUATED_DEPTH_MAX, VIOLATIONS_MAX};
use crate::{Schema, SchemaError, check_compatible};

fn parse(schema: &Value) -> Schema {
    Schema::parse(&schema.to_string()).unwrap()
}

fn repeated(item: &str, bytes: usize) -> String {
    let count = bytes / (item.len() + 1);
    format!("[{}]", vec![item; count].join(","))
}

/// Different trees of empty arrays, `count` of them.
fn trees(count: usize) -> Vec<String> {
    let mut trees = vec!["[]".to_owned()];
    let mut at = 0;
    while trees.len() < count {
        trees.push(format!("[{}]", trees[at]));
        trees.push(format!("[[],{}]", trees[at]));
        at += 1;
    }
    trees.truncate(count);
    trees
}

fn around_one_another(depth: usize) -> Value {
    (0..depth).fold(
        json!({"properties": {"a": {}}}),
        |inner, _| json!({"anyOf": [inner], "unevaluatedProperties": false}),
    )
}

#[test]
fn deep_payloads_are_refused_without_stack_overflow() {
    let anything = parse(&json!(true));
    for bracket in ["[", "{\"a\":"] {
        let found = anything
            .validate(bracket.repeat(500_000).as_bytes())
            .unwrap_err();
        assert_eq!(found.0[0].keyword, "json");
    }
}

#[test]
fn similar_items_are_distinguished_in_time() {
    let payload = format!("[{}]", trees(20_000).join(","));
    assert!(
        parse(&json!({"uniqueItems": true}))
            .validate(payload.as_bytes())
            .is_ok()
    );
}

#[test]
fn expensive_validations_are_refused_before_they_run() {
    let text = json!("aaab".repeat(100_000)).to_string();
    let many = json!({"items": {"allOf": vec![json!({"minimum": 0}); 2_000]}});
    let behind_references = json!({"items": {"$ref": "#/$defs/a"}, "$defs": {"a": many["items"]}});
    for (schema, payload) in [
        (many, repeated("1", 400_000)),
        (behind_references, repeated("1", 400_000)),
        (
            json!({"items": {"enum": Vec::from_iter(0..9_000)}}),
            repeated("8999", 400_000),
        ),
        (json!({"pattern": "(a|b|ab){1,990}\\d"}), text),
    ] {
        let refused = parse(&schema).validate(payload.as_bytes()).unwrap_err();
        assert!(
            refused.to_string().contains("more than 250000000 steps"),
            "{refused}"
        );
    }
}

#[test]
fn a_violation_is_not_explained_with_a_copy_of_the_payload_for_each_choice() {
    let schema = parse(&json!({"anyOf": vec![json!({"type": "string"}); 2_000]}));
    let keyword = |bytes| {
        let refused = schema.validate(repeated("1", bytes).as_bytes());
        refused.unwrap_err().0.remove(0).keyword
    };
    assert_eq!(keyword(10), "anyOf");
    assert_eq!(keyword(50_000), "schema");
}

#[test]
fn nesting_of_unevaluated_keywords_is_limited() {
    parse(&around_one_another(SCHEMA_UNEVALUATED_DEPTH_MAX));
    let refused = Schema::parse(&around_one_another(SCHEMA_UNEVALUATED_DEPTH_MAX + 1).to_string());
    assert!(matches!(
        refused,
        Err(SchemaError::TooManyUnevaluated { .. })
    ));
}

#[test]
fn nested_choices_are_reported_as_too_complex() {
    let choices = |keyword: &str, offset: usize| {
        let choice = |i: usize| {
            let branches =
                (0..8).map(|j| json!({"minimum": i * 100 + j + offset, "maxLength": i * j}));
            json!({keyword: branches.collect::<Vec<_>>()})
        };
        parse(&json!({ "allOf": (0..40).map(choice).collect::<Vec<_>>() }))
    };
    for keyword in ["anyOf", "oneOf"] {
        let mode = SchemaCompatibility::Full;
        let found = check_compatible(mode, &choices(keyword, 0), &choices(keyword, 1)).unwrap_err();
        assert!(found.0[0].message.contains("too complex"), "{found}");
    }
}

#[test]
fn no_more_incompatibilities_than_the_limit_are_listed() {
    let numbers = |minimum: usize| {
        let properties = (0..100).map(|i| (format!("p{i}"), json!({ "minimum": minimum })));
        parse(&json!({ "properties": properties.collect::<serde_json::Map<_, _>>() }))
    };
    let mode = SchemaCompatibility::Backward;
    let found = check_compatible(mode, &numbers(0), &numbers(1)).unwrap_err();
    assert_eq!(found.0.len(), VIOLATIONS_MAX);
}
