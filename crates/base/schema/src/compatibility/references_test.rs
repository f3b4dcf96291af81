//! References do not change the result of a comparison, and types may be recursive.

use flotilla_types::SchemaCompatibility;
use proptest::prelude::*;
use serde_json::{Map, Value, json};

use super::check_compatible;
use super::follows_test::{changed, runner, schema};
use crate::Schema;

use SchemaCompatibility::{Backward, Forward, Full};

fn parse(schema: &Value) -> Schema {
    Schema::parse(&schema.to_string()).unwrap()
}

fn found(mode: SchemaCompatibility, older: &Value, newer: &Value) -> Vec<String> {
    let checked = check_compatible(mode, &parse(older), &parse(newer));
    let found = checked.err().into_iter().flat_map(|found| found.0);
    found.map(|one| one.to_string()).collect()
}

/// The same schema with a definition for every schema inside it.
fn defined_apart(schema: &Value) -> Value {
    let mut definitions = Map::new();
    let mut apart = without_inner(schema, &mut definitions);
    if let Value::Object(keywords) = &mut apart {
        keywords.insert("$defs".to_owned(), Value::Object(definitions));
    }
    apart
}

fn without_inner(schema: &Value, definitions: &mut Map<String, Value>) -> Value {
    let mut apart = schema.clone();
    let mut define = |schema: &mut Value| {
        let inner = without_inner(schema, definitions);
        let name = definitions.len().to_string();
        *schema = json!({ "$ref": format!("#/$defs/{name}") });
        definitions.insert(name, inner);
    };
    for (keyword, value) in apart.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), value) {
            ("properties", Value::Object(schemas)) => schemas.values_mut().for_each(&mut define),
            ("anyOf" | "oneOf" | "allOf" | "prefixItems", Value::Array(schemas)) => {
                schemas.iter_mut().for_each(&mut define);
            }
            ("items" | "additionalProperties" | "if" | "then", schema) => define(schema),
            _ => {}
        }
    }
    apart
}

#[test]
fn location_of_a_definition_does_not_affect_compatibility() {
    let pair = schema().prop_flat_map(|older| (Just(older.clone()), changed(&older)));
    let mut runner = runner(500);
    let outcome = runner.run(&pair, |(older, newer)| {
        let in_place = found(Backward, &older, &newer).is_empty();
        let apart = defined_apart(&newer);
        prop_assert_eq!(found(Backward, &older, &apart).is_empty(), in_place);
        prop_assert_eq!(
            found(Backward, &defined_apart(&older), &apart).is_empty(),
            in_place
        );
        Ok(())
    });
    outcome.unwrap_or_else(|error| panic!("{error}\n{runner}"));
}

fn tree(value: &Value) -> Value {
    json!({
        "$defs": {"node": {
            "type": "object", "required": ["value"],
            "properties": {"value": value, "children": {"items": {"$ref": "#/$defs/node"}}},
        }},
        "$ref": "#/$defs/node",
    })
}

#[test]
fn types_that_refer_to_themselves_are_compared() {
    let (narrow, wide) = (
        tree(&json!({"type": "integer"})),
        tree(&json!({"type": "number"})),
    );
    assert_eq!(found(Full, &narrow, &narrow), [""; 0]);
    assert_eq!(found(Backward, &narrow, &wide), [""; 0]);
    assert_eq!(
        found(Forward, &narrow, &wide),
        [
            "/$defs/node/properties/value/type: the older schema accepts integer, but the newer allows number"
        ]
    );
    let mut grown = wide.clone();
    grown["$defs"]["node"]["properties"]["note"] = json!({"type": "string"});
    assert_eq!(found(Full, &wide, &grown), [""; 0]);
    grown["$defs"]["node"]["required"] = json!(["value", "note"]);
    assert_eq!(
        found(Backward, &wide, &grown),
        ["/$defs/node/required: the newer schema requires \"note\", but the older does not"]
    );
    // The same type, unrolled once.
    let mut unrolled = wide.clone();
    unrolled["$ref"] = json!(null);
    let node = unrolled["$defs"]["node"].clone();
    let mut unrolled = node.clone();
    unrolled["$defs"] = json!({ "node": node });
    assert_eq!(found(Full, &wide, &unrolled), [""; 0]);
}

/// Expressions as compilers write them: one type is made of the others.
fn expressions(operators: &[&str], literal: &str) -> Value {
    let expression = json!({"$ref": "#/$defs/expression"});
    let operators = operators.iter().map(|operator| {
        json!({
            "type": "object", "required": ["kind"], "additionalProperties": false,
            "properties": {"kind": {"const": operator}, "left": expression, "right": expression},
        })
    });
    let literal = json!({"type": literal});
    let all: Vec<_> = operators.chain([literal]).collect();
    json!({"$defs": {"expression": {"oneOf": all}}, "properties": {"filter": expression}})
}

#[test]
fn variant_may_be_added_to_a_recursive_type() {
    let two = expressions(&["and", "or"], "string");
    let three = expressions(&["and", "or", "xor"], "string");
    assert_eq!(found(Backward, &two, &three), [""; 0]);
    assert!(!found(Forward, &two, &three).is_empty());
    assert!(!found(Backward, &two, &expressions(&["and", "or"], "number")).is_empty());
}

#[test]
fn mutually_recursive_types_are_compared_in_time() {
    let types = |count: usize, last: &str| {
        let definitions = (0..count).map(|i| {
            let properties =
                (0..count).map(|j| (format!("p{j}"), json!({"$ref": format!("#/$defs/{j}")})));
            let mut properties: Map<_, _> = properties.collect();
            properties.insert("own".to_owned(), json!({"type": last, "maxLength": i}));
            (i.to_string(), json!({ "properties": properties }))
        });
        json!({"$defs": definitions.collect::<Map<_, _>>(), "$ref": "#/$defs/0"})
    };
    assert_eq!(
        found(Backward, &types(20, "integer"), &types(20, "number")),
        [""; 0]
    );
    assert!(!found(Forward, &types(20, "integer"), &types(20, "number")).is_empty());
}
