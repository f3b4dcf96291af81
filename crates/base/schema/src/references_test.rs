//! References within a schema: their meaning and their cost.

use serde_json::{Map, Value, json};

use crate::limits::{SCHEMA_REFERENCES_DEPTH_MAX, VIOLATIONS_MAX};
use crate::{Schema, SchemaError};

const DRAFT_7: &str = "http://json-schema.org/draft-07/schema#";
const DRAFT_2019: &str = "https://json-schema.org/draft/2019-09/schema";

fn parse(schema: &Value) -> Schema {
    Schema::parse(&schema.to_string()).unwrap()
}

fn error(schema: &Value) -> SchemaError {
    Schema::parse(&schema.to_string()).unwrap_err()
}

fn accepts(schema: &Schema, payload: &Value) -> bool {
    schema.validate(payload.to_string().as_bytes()).is_ok()
}

fn to(name: impl std::fmt::Display) -> Value {
    json!({ "$ref": format!("#/$defs/{name}") })
}

/// `count` definitions, each made of the number of the next one. The last is `last`.
fn chain(count: usize, link: impl Fn(usize) -> Value, last: Value) -> Value {
    let links = (0..count).map(|i| (i.to_string(), link(i + 1)));
    let definitions: Map<_, _> = links.chain([(count.to_string(), last)]).collect();
    json!({"$defs": definitions, "$ref": "#/$defs/0"})
}

#[test]
fn nested_types_are_named_once_and_used_everywhere() {
    let address =
        json!({"type": "object", "properties": {"city": {"type": "string"}}, "required": ["city"]});
    let order = parse(&json!({
        "$defs": {"Address": address},
        "properties": {"ship_to": to("Address"), "bill_to": to("Address")},
    }));
    assert!(accepts(&order, &json!({"ship_to": {"city": "Bern"}})));
    let refused = order.validate(br#"{"ship_to": {"city": 1}, "bill_to": {}}"#);
    let mut found = refused.unwrap_err().0;
    found.sort_by(|left, right| left.pointer.cmp(&right.pointer));
    let found: Vec<_> = found.iter().map(ToString::to_string).collect();
    assert_eq!(
        found,
        [
            "/bill_to required: \"city\" is a required property",
            "/ship_to/city type: 1 is not of type \"string\"",
        ]
    );
}

#[test]
fn references_are_pointers_anchors_and_names_within_the_document() {
    let text = json!({"type": "string"});
    for schema in [
        json!({"definitions": {"a": text}, "items": {"$ref": "#/definitions/a"}}),
        json!({"$schema": DRAFT_7, "definitions": {"a": text}, "items": {"$ref": "#/definitions/a"}}),
        json!({"components": {"schemas": {"a": text}}, "items": {"$ref": "#/components/schemas/a"}}),
        json!({"$defs": {"a b<c,d>": text}, "items": {"$ref": "#/$defs/a b<c,d>"}}),
        json!({"$defs": {"a b": text}, "items": {"$ref": "#/$defs/a%20b"}}),
        json!({"$defs": {"a": {"$anchor": "text", "type": "string"}}, "items": {"$ref": "#text"}}),
        json!({"$defs": {"a": {"$id": "a.json", "type": "string"}}, "items": {"$ref": "a.json"}}),
        json!({"$schema": DRAFT_7, "definitions": {"a": {"$id": "#text", "type": "string"}}, "items": {"$ref": "#text"}}),
        json!({"$defs": {"a": {"$dynamicAnchor": "text", "type": "string"}}, "items": {"$dynamicRef": "#text"}}),
        json!({"prefixItems": [text], "items": {"$ref": "#/prefixItems/0"}}),
    ] {
        let schema = parse(&schema);
        assert!(accepts(&schema, &json!(["a", "b"])), "{schema:?}");
        assert!(!accepts(&schema, &json!(["a", 1])), "{schema:?}");
    }
}

#[test]
fn a_type_may_refer_to_itself_in_what_it_contains() {
    let tree = json!({
        "type": "object", "required": ["value"], "additionalProperties": false,
        "properties": {"value": {"type": "integer"}, "children": {"items": {"$ref": "#"}}},
    });
    let mut older_way = tree.clone();
    older_way["$schema"] = json!(DRAFT_2019);
    older_way["properties"]["children"]["items"] = json!({"$recursiveRef": "#"});
    for schema in [parse(&tree), parse(&older_way)] {
        let grown = |leaf: Value| {
            (0..50).fold(
                leaf,
                |child, value| json!({"value": value, "children": [child]}),
            )
        };
        assert!(accepts(&schema, &grown(json!({"value": 1}))));
        let refused = schema.validate(grown(json!({"value": "a"})).to_string().as_bytes());
        let found = refused.unwrap_err().0;
        assert_eq!(found.len(), 1);
        assert_eq!(
            found[0].pointer,
            format!("{}/value", "/children/0".repeat(50))
        );
    }
}

#[test]
fn siblings_of_a_reference_apply_since_draft_2019() {
    let beside = |draft: &str| json!({"$schema": draft, "definitions": {"a": {}}, "$ref": "#/definitions/a", "maxLength": 1});
    assert!(accepts(&parse(&beside(DRAFT_7)), &json!("ab")));
    assert!(!accepts(&parse(&beside(DRAFT_2019)), &json!("ab")));
}

#[test]
fn referenced_properties_count_as_evaluated() {
    let closed = parse(&json!({
        "$defs": {"base": {"properties": {"id": {"$ref": "#/$defs/id"}}}, "id": {"type": "integer"}},
        "allOf": [{"$ref": "#/$defs/base"}], "properties": {"note": {}}, "unevaluatedProperties": false,
    }));
    assert!(accepts(&closed, &json!({"id": 1, "note": 2})));
    assert!(!accepts(&closed, &json!({"id": "a"})));
    assert!(!accepts(&closed, &json!({"id": 1, "other": 2})));
}

#[test]
fn references_out_of_the_schema_are_refused_with_their_place() {
    for reference in [
        "address.json",
        "https://example.com/address.json",
        "http://json-schema.org/draft-07/schema#",
        "file:///etc/passwd",
        "//127.0.0.1:1/a",
        "address.json#/$defs/a",
    ] {
        for place in ["properties", "$defs"] {
            let refused = error(&json!({place: {"a/b": {"$ref": reference}}}));
            let SchemaError::RemoteReference { pointer, .. } = &refused else {
                panic!("{refused}");
            };
            assert_eq!(pointer, &format!("/{place}/a~1b/$ref"));
            assert!(refused.to_string().contains(reference), "{refused}");
        }
    }
}

#[test]
fn references_to_nothing_or_to_data_are_refused() {
    for reference in ["#/$defs/b", "#b", "#/$defs/a/", "#/%zz"] {
        let refused = error(&json!({"$defs": {"a": {}}, "items": {"$ref": reference}}));
        assert!(
            matches!(&refused, SchemaError::UnknownReference { pointer, .. } if pointer == "/items/$ref"),
            "{reference}: {refused}"
        );
    }
    let to_data = json!({"x-data": {"type": "text"}, "items": {"$ref": "#/x-data"}});
    assert!(
        matches!(error(&to_data), SchemaError::NotASchema { pointer, .. } if pointer == "/x-data/type")
    );
    for target in ["#/title", "#/required", "#/maxLength"] {
        let to_keyword =
            json!({"title": "a", "required": ["a"], "maxLength": 1, "items": {"$ref": target}});
        assert!(
            matches!(error(&to_keyword), SchemaError::NotASchema { .. }),
            "{target}"
        );
    }
    for draft in [DRAFT_7, "http://json-schema.org/draft-04/schema#"] {
        let no_text = json!({"$schema": draft, "items": {"$ref": 1}});
        assert!(matches!(error(&no_text), SchemaError::NotASchema { .. }));
    }
}

#[test]
fn reference_cycles_without_progress_are_refused() {
    for schema in [
        json!({"$ref": "#"}),
        json!({"$defs": {"a": {"not": to("b")}, "b": {"anyOf": [to("a")]}}, "items": to("a")}),
        json!({"$defs": {"a": {"allOf": [to("a")]}}, "$ref": "#/$defs/a", "unevaluatedProperties": false}),
    ] {
        assert!(
            matches!(error(&schema), SchemaError::ReferenceLoop { .. }),
            "{schema}"
        );
    }
}

#[test]
fn expanded_size_of_references_is_limited() {
    let twice = |next: usize| json!({"allOf": [to(next), to(next)]});
    let mut doubling = chain(30, twice, json!({"type": "string"}));
    assert!(matches!(
        error(&doubling),
        SchemaError::TooManyReferences { .. }
    ));
    doubling["unevaluatedItems"] = json!(false);
    assert!(matches!(
        error(&doubling),
        SchemaError::TooManyReferences { .. }
    ));
    let long = |count: usize| {
        chain(
            count,
            |next| json!({"allOf": [to(next)]}),
            json!({"type": "string"}),
        )
    };
    assert!(!accepts(
        &parse(&long(SCHEMA_REFERENCES_DEPTH_MAX - 1)),
        &json!(1)
    ));
    assert!(matches!(
        error(&long(SCHEMA_REFERENCES_DEPTH_MAX)),
        SchemaError::TooManyReferences { .. }
    ));
}

#[test]
fn value_is_validated_once_per_reference_target() {
    let both =
        |next: Value| json!({"allOf": [{"items": next}, {"items": next}], "not": {"const": 1}});
    let recursive = json!({"$defs": {"a": both(to("a"))}, "$ref": "#/$defs/a"});
    let mut unevaluated = recursive.clone();
    unevaluated["$defs"]["a"]["unevaluatedItems"] = json!(false);
    let chained = chain(120, |next| both(to(next)), json!({"not": {"const": 1}}));
    for schema in [recursive, unevaluated, chained] {
        let schema = parse(&schema);
        let nested = |leaf: &str| format!("{}{leaf}{}", "[".repeat(120), "]".repeat(120));
        assert!(schema.validate(nested("2").as_bytes()).is_ok());
        let refused = schema.validate(nested("1").as_bytes()).unwrap_err();
        assert!((1..=VIOLATIONS_MAX).contains(&refused.0.len()));
        if !schema.text().contains("unevaluated") {
            assert_eq!(refused.0[0].pointer, "/0".repeat(120));
        }
    }
}

#[test]
fn deep_payloads_and_long_chains_cause_no_stack_overflow() {
    let last = json!({"items": to(0)});
    let deepest = chain(
        SCHEMA_REFERENCES_DEPTH_MAX - 1,
        |next| json!({"allOf": [to(next)]}),
        last,
    );
    let mut inverted = deepest.clone();
    inverted["$defs"]["0"] = json!({"not": {"not": to(1)}});
    for schema in [deepest, inverted] {
        let schema = parse(&schema);
        let payload = format!("{}{}", "[".repeat(127), "]".repeat(127));
        // How far it gets depends on how the program was compiled.
        if let Err(refused) = schema.validate(payload.as_bytes()) {
            assert!(
                refused.to_string().contains("nested too deeply"),
                "{refused}"
            );
        }
    }
}
