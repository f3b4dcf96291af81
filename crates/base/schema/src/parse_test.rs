//! Valid schemas, and refused ones with the pointer in the error.

use serde_json::{Value, json};

use crate::limits::{
    SCHEMA_BYTES_MAX, SCHEMA_DEPTH_MAX, SCHEMA_NODES_MAX, SCHEMA_PATTERN_BYTES_MAX,
    SCHEMA_PATTERNS_MAX,
};
use crate::{Schema, SchemaError};

const DRAFT_7: &str = "http://json-schema.org/draft-07/schema#";
const DRAFT_2019: &str = "https://json-schema.org/draft/2019-09/schema";
const DRAFT_2020: &str = "https://json-schema.org/draft/2020-12/schema";

fn error(schema: &Value) -> SchemaError {
    Schema::parse(&schema.to_string()).unwrap_err()
}

fn parse(schema: &Value) -> Schema {
    Schema::parse(&schema.to_string()).unwrap()
}

#[test]
fn a_schema_can_be_shared_between_threads() {
    fn is_shared<T: Send + Sync>() {}
    is_shared::<Schema>();
}

#[test]
fn a_schema_keeps_its_text_and_is_the_same_however_it_is_spaced() {
    let text = "{ \"type\": \"object\",  \"title\": \"a\" }";
    let schema = Schema::parse(text).unwrap();
    assert_eq!(schema.text(), text);
    assert!(schema.same_as(&parse(&json!({"title": "a", "type": "object"}))));
    assert!(!schema.same_as(&parse(&json!({"title": "b", "type": "object"}))));
}

#[test]
fn each_draft_has_its_own_keywords() {
    let tuple_7 = parse(
        &json!({"$schema": DRAFT_7, "items": [{"type": "string"}], "additionalItems": false}),
    );
    let tuple_2019 = parse(
        &json!({"$schema": DRAFT_2019, "items": [{"type": "string"}], "additionalItems": false}),
    );
    let tuple_2020 =
        parse(&json!({"$schema": DRAFT_2020, "prefixItems": [{"type": "string"}], "items": false}));
    let unnamed = parse(&json!({"prefixItems": [{"type": "string"}], "items": false}));
    for schema in [tuple_7, tuple_2019, tuple_2020, unnamed] {
        assert!(schema.validate(b"[\"a\"]").is_ok());
        assert!(schema.validate(b"[1]").is_err());
        assert!(schema.validate(b"[\"a\", 1]").is_err());
    }
    let later = json!({"$schema": DRAFT_7, "dependentRequired": {"a": ["b"]}});
    assert!(parse(&later).validate(b"{\"a\": 1}").is_ok());
    let of_its_draft = json!({"$schema": DRAFT_2019, "dependentRequired": {"a": ["b"]}});
    assert!(parse(&of_its_draft).validate(b"{\"a\": 1}").is_err());
    for draft in [DRAFT_7, DRAFT_2019, DRAFT_2020] {
        let split = parse(&json!({"$schema": draft, "dependencies": {"a": ["b"]}}));
        assert!(split.validate(b"{\"a\": 1}").is_err(), "{draft}");
    }
}

#[test]
fn draft_is_recognised_in_all_spellings_of_its_uri() {
    for address in [
        "http://json-schema.org/draft-07/schema#",
        "http://json-schema.org/draft-07/schema",
        "https://json-schema.org/draft-07/schema#",
        "https://json-schema.org/draft-07/schema",
    ] {
        let tuple = parse(&json!({"$schema": address, "items": [{"type": "string"}]}));
        assert!(tuple.validate(b"[1]").is_err(), "{address}");
    }
    parse(&json!({"$schema": "http://json-schema.org/draft/2020-12/schema#"}));
}

#[test]
fn drafts_4_and_6_have_their_own_meaning() {
    let draft_4 = "http://json-schema.org/draft-04/schema#";
    let above = parse(&json!({"$schema": draft_4, "minimum": 1, "exclusiveMinimum": true}));
    assert!(above.validate(b"1").is_err() && above.validate(b"2").is_ok());
    let from = parse(&json!({"$schema": draft_4, "maximum": 1, "exclusiveMaximum": false}));
    assert!(from.validate(b"1").is_ok() && from.validate(b"2").is_err());
    let later = parse(&json!({"$schema": draft_4, "const": 1, "contains": {"const": 1}}));
    assert!(later.validate(b"[2]").is_ok());
    let named = parse(&json!({
        "$schema": draft_4, "definitions": {"a": {"id": "#a", "type": "string"}}, "items": {"$ref": "#a"},
    }));
    assert!(named.validate(b"[1]").is_err());
    let draft_6 = parse(&json!({
        "$schema": "https://json-schema.org/draft-06/schema", "exclusiveMinimum": 1, "if": {}, "then": false,
    }));
    assert!(draft_6.validate(b"1").is_err() && draft_6.validate(b"2").is_ok());
}

#[test]
fn schemas_that_the_first_release_reads_are_identified() {
    for schema in [
        json!(true),
        json!({"$schema": DRAFT_7, "properties": {"$ref": {"type": "string"}}, "format": "email"}),
        json!({"$schema": "https://json-schema.org/draft/2020-12/schema#", "$defs": {"a": {}}}),
        json!({"x-format-assertion": false}),
    ] {
        assert!(parse(&schema).is_read_at_first(), "{schema}");
    }
    for schema in [
        json!({"$schema": "https://json-schema.org/draft-07/schema#"}),
        json!({"$schema": "http://json-schema.org/draft-04/schema#"}),
        json!({"$schema": "http://json-schema.org/draft-06/schema#"}),
        json!({"$defs": {"a": {}, "b": {"$ref": "#/$defs/a"}}}),
        json!({"x-format-assertion": true}),
    ] {
        assert!(!parse(&schema).is_read_at_first(), "{schema}");
    }
}

#[test]
fn new_schema_with_duplicate_keys_is_refused() {
    let text = "{\n \"properties\": {\"a\": {\"type\": \"string\",\n \"type\": \"number\"}}}";
    let taken = Schema::parse(text).unwrap();
    let refused = taken.check_new().unwrap_err();
    assert_eq!(
        refused.to_string(),
        "duplicate key at /properties/a/type, again in line 3: remove one of them"
    );
    // A schema that was accepted earlier still validates in the same way.
    assert!(taken.validate(b"{\"a\": 1}").is_ok());
    assert_eq!(parse(&json!({"type": "string"})).check_new(), Ok(()));
}

#[test]
fn invalid_keyword_value_is_refused_with_the_expected_one() {
    for (schema, expected) in [
        (
            json!({"properties": {"total": {"type": "float"}}}),
            "not a JSON Schema at /properties/total/type: invalid value \"float\" for type: use \
             \"number\"; the types are array, boolean, integer, null, number, object, string",
        ),
        (
            json!({"type": ["string", "colour"]}),
            "not a JSON Schema at /type: invalid value [\"string\",\"colour\"] for type: the types are \
             array, boolean, integer, null, number, object, string",
        ),
        (
            json!({"properties": {"type": {"required": true}}}),
            "not a JSON Schema at /properties/type/required: invalid value true for required: a list of \
             names, in the schema that has the properties",
        ),
        (
            json!({"minimum": 1, "exclusiveMinimum": true}),
            "not a JSON Schema at /exclusiveMinimum: invalid value true for exclusiveMinimum: the \
             number itself; true and false belong to draft 4, which $schema has to name",
        ),
        (
            json!({"items": [{"type": "string"}]}),
            "not a JSON Schema at /items: invalid value [{\"type\":\"string\"}] for items: one schema for \
             all items; a list of schemas belongs under prefixItems",
        ),
        (
            json!({"properties": {"a": "string"}}),
            "not a JSON Schema at /properties/a: a schema is an object, or true or false",
        ),
    ] {
        assert_eq!(error(&schema).to_string(), expected);
    }
}

#[test]
fn unknown_draft_is_refused_with_the_supported_ones() {
    for found in [
        "http://json-schema.org/draft-03/schema#",
        "http://json-schema.org/draft-07/hyper-schema#",
        "http://json-schema.org/schema#",
        "https://example.org/meta",
        "https://json-schema.org/draft/next/schema",
        "",
    ] {
        let refused = error(&json!({"$schema": found}));
        assert!(matches!(&refused, SchemaError::UnknownDraft { found: f, .. } if f == found));
        assert!(refused.to_string().contains(DRAFT_2020), "{refused}");
    }
    assert!(matches!(
        error(&json!({"$schema": 7})),
        SchemaError::UnknownDraft { .. }
    ));
}

#[test]
fn nested_draft_must_equal_the_outer_one() {
    let other = json!({"properties": {"a": {"$schema": DRAFT_7}}});
    assert!(matches!(
        error(&other),
        SchemaError::UnknownDraft { pointer, .. } if pointer == "/properties/a/$schema"
    ));
    parse(&json!({"properties": {"a": {"$schema": DRAFT_2020, "$id": "urn:a"}}}));
}

#[test]
fn a_schema_with_a_vocabulary_of_its_own_is_refused() {
    let schema = json!({"$vocabulary": {"https://json-schema.org/draft/2020-12/vocab/core": true}});
    assert!(matches!(
        error(&schema),
        SchemaError::UnknownDraft { pointer, .. } if pointer == "/$vocabulary"
    ));
}

#[test]
fn reference_keywords_in_data_are_allowed() {
    let data = json!({"$ref": "http://127.0.0.1:1/never-fetched"});
    let schema = parse(&json!({
        "properties": {"$ref": {"type": "string"}, "$id": {"type": "string"}},
        "required": ["$ref"],
        "const": data,
        "enum": [data],
        "default": data,
        "examples": [data],
        "x-anything": data,
    }));
    assert!(schema.validate(data.to_string().as_bytes()).is_ok());
    assert!(schema.validate(b"{\"$ref\": 1}").is_err());
}

#[test]
fn keywords_of_other_drafts_hold_data() {
    let remote = json!({"$ref": "https://example.com/never-fetched"});
    parse(&json!({ "additionalItems": remote }));
    parse(&json!({"$schema": DRAFT_7, "prefixItems": [remote], "$defs": {"a": remote}}));
}

#[test]
fn identifiers_and_anchors_do_not_affect_validation() {
    let schema = parse(&json!({
        "$id": "http://127.0.0.1:1/a", "$anchor": "a", "$dynamicAnchor": "b", "$comment": "c",
        "properties": {"a": {"$id": "http://127.0.0.1:1/a", "type": "string"}},
    }));
    assert!(schema.validate(b"{\"a\": 1}").is_err());
}

#[test]
fn meta_schema_violation_is_reported_with_the_first_pointer() {
    for (schema, expected) in [
        (json!({"type": "text"}), "/type"),
        (
            json!({"properties": {"a": {"minLength": -1}}}),
            "/properties/a/minLength",
        ),
        (json!({"properties": 5}), "/properties"),
        (json!({"allOf": []}), "/allOf"),
        (json!({"items": [{}]}), "/items"),
        (json!({"pattern": 5}), "/pattern"),
        (json!({"required": ["a", "a"]}), "/required"),
        (json!({"multipleOf": 0}), "/multipleOf"),
        (
            json!({"$schema": DRAFT_7, "properties": {"a": 5}}),
            "/properties/a",
        ),
        (json!({"$schema": DRAFT_2019, "anyOf": {}}), "/anyOf"),
    ] {
        let SchemaError::NotASchema { pointer, .. } = error(&schema) else {
            panic!("{schema}");
        };
        assert_eq!(pointer, expected);
    }
}

#[test]
fn a_schema_is_an_object_or_a_boolean() {
    assert!(parse(&json!(true)).validate(b"1").is_ok());
    assert!(parse(&json!(false)).validate(b"1").is_err());
    for other in [json!(null), json!(1), json!("a"), json!([])] {
        assert!(
            matches!(error(&other), SchemaError::NotASchema { pointer, .. } if pointer.is_empty())
        );
    }
}

#[test]
fn text_that_is_not_json_is_refused_with_its_line_and_column() {
    let refused = Schema::parse("{\n \"type\": }").unwrap_err();
    assert!(matches!(
        refused,
        SchemaError::NotJson {
            line: 2,
            column: 10,
            ..
        }
    ));
    assert!(Schema::parse("").is_err());
    assert!(Schema::parse("{} {}").is_err());
}

#[test]
fn a_schema_that_is_too_large_is_refused_by_its_length() {
    let bytes = 10 << 20;
    let refused = Schema::parse(&"[".repeat(bytes)).unwrap_err();
    assert_eq!(refused, SchemaError::TooLarge { bytes });
    let padded = format!("{{}}{}", " ".repeat(SCHEMA_BYTES_MAX - 2));
    assert!(Schema::parse(&padded).is_ok());
}

#[test]
fn a_schema_that_is_too_deep_is_refused_with_its_pointer() {
    let nested = |depth: usize| {
        format!(
            "{}{}{}",
            "{\"not\":".repeat(depth - 1),
            "{}",
            "}".repeat(depth - 1)
        )
    };
    assert!(Schema::parse(&nested(SCHEMA_DEPTH_MAX)).is_ok());
    let refused = Schema::parse(&nested(SCHEMA_DEPTH_MAX + 1)).unwrap_err();
    let pointer = "/not".repeat(SCHEMA_DEPTH_MAX);
    assert_eq!(refused, SchemaError::TooDeep { pointer });
    let bottomless = Schema::parse(&"[".repeat(SCHEMA_BYTES_MAX)).unwrap_err();
    assert!(matches!(bottomless, SchemaError::TooDeep { .. }));
}

#[test]
fn a_schema_with_too_many_values_is_refused() {
    let values = |count: usize| json!({ "enum": (0..count).collect::<Vec<_>>() });
    assert!(Schema::parse(&values(SCHEMA_NODES_MAX - 2).to_string()).is_ok());
    assert_eq!(
        error(&values(SCHEMA_NODES_MAX - 1)),
        SchemaError::TooManyNodes
    );
}

#[test]
fn a_pattern_that_needs_backtracking_is_refused_with_its_pointer_and_why() {
    for pattern in [
        "(?=a)b",
        "(?!a)b",
        "(?<=a)b",
        "(?<!a)b",
        "(a)\\1",
        "(?<n>a)\\k<n>",
    ] {
        let refused = error(&json!({"properties": {"a": {"pattern": pattern}}}));
        let SchemaError::PatternRefused { pointer, message } = refused else {
            panic!("{pattern}: {refused}");
        };
        assert_eq!(pointer, "/properties/a/pattern");
        assert!(message.contains("linear time"), "{message}");
    }
    let as_key = error(&json!({"patternProperties": {"a/(?=b)": {}}}));
    assert!(matches!(
        as_key,
        SchemaError::PatternRefused { pointer, .. } if pointer == "/patternProperties/a~1(?=b)"
    ));
}

#[test]
fn a_pattern_that_does_not_parse_is_refused() {
    for pattern in ["(", "a{2,1}", "[z-a]", "*"] {
        let refused = error(&json!({"pattern": pattern}));
        assert!(
            matches!(refused, SchemaError::PatternRefused { .. }),
            "{pattern}: {refused}"
        );
    }
}

#[test]
fn a_pattern_in_data_is_not_compiled() {
    parse(
        &json!({"properties": {"pattern": {"default": {"pattern": "("}}}, "x-a": {"pattern": "("}}),
    );
}

#[test]
fn patterns_are_those_of_ecma() {
    let digits = parse(&json!({"pattern": "^\\d+$"}));
    assert!(digits.validate("\"12\"".as_bytes()).is_ok());
    assert!(digits.validate("\"١٢\"".as_bytes()).is_err());
}

#[test]
fn patterns_that_are_too_long_too_large_or_too_many_are_refused() {
    let long = json!({"pattern": "a".repeat(SCHEMA_PATTERN_BYTES_MAX + 1)});
    assert!(
        matches!(error(&long), SchemaError::PatternTooLong { pointer } if pointer == "/pattern")
    );
    let large = json!({"pattern": "((a{1000}){1000}){1000}"});
    let SchemaError::PatternRefused { message, .. } = error(&large) else {
        panic!("{}", error(&large));
    };
    assert!(message.contains("bytes"), "{message}");
    let many = |count: usize| {
        let schemas = (0..count).map(|i| json!({"pattern": format!("a{i}b*")}));
        json!({ "allOf": schemas.collect::<Vec<_>>() })
    };
    parse(&many(SCHEMA_PATTERNS_MAX));
    assert!(matches!(
        error(&many(SCHEMA_PATTERNS_MAX + 1)),
        SchemaError::TooManyPatterns { pointer } if pointer == format!("/allOf/{SCHEMA_PATTERNS_MAX}/pattern")
    ));
    let heavy = (0..SCHEMA_PATTERNS_MAX).map(|i| json!({"pattern": format!("^{i}\\p{{L}}{{20}}")}));
    let heavy = json!({ "allOf": heavy.collect::<Vec<_>>() });
    assert!(matches!(
        error(&heavy),
        SchemaError::PatternsTooLarge { .. }
    ));
}

#[test]
fn a_pattern_that_is_used_often_counts_once() {
    let schemas = vec![json!({"pattern": "^a*$"}); SCHEMA_PATTERNS_MAX * 2];
    parse(&json!({ "allOf": schemas }));
}

#[test]
fn errors_name_cause_position_and_remedy() {
    assert_eq!(
        error(&json!({"properties": {"a": {"$ref": "address.json"}}})).to_string(),
        "address.json at /properties/a/$ref is outside of this schema, and nothing is fetched: copy \
         what it refers to into $defs, and refer to it there"
    );
    let message = error(&json!([])).to_string();
    assert_eq!(
        message,
        "not a JSON Schema at (root): a schema is an object, or true or false"
    );
}
