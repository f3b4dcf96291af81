//! Which schemas the registry accepts, and which of them are equal.

use flotilla_types::SchemaType::{Avro, Json, Protobuf};
use flotilla_types::{SchemaId, SchemaType};
use serde_json::{Value, json};

use crate::{Framed, ResolvedForm, Schema, prefix};

fn parse(schema_type: SchemaType, schema: &Value) -> Schema {
    Schema::parse(schema_type, &schema.to_string(), &[]).unwrap()
}

fn validate(schema: &Schema, body: &str) -> Result<(), String> {
    let payload = [&prefix(SchemaId::new(1))[..], body.as_bytes()].concat();
    let framed = Framed::parse(&payload, None).unwrap();
    schema.validate(&framed).map_err(|error| error.to_string())
}

fn form(schema_type: SchemaType, schema: &Value, money: &Value) -> ResolvedForm {
    let money = money.to_string();
    let references = [("Money", money.as_str())];
    let references = &references[..usize::from(money != "null")];
    let parsed = Schema::parse(schema_type, &schema.to_string(), references);
    parsed.unwrap().resolved_form(references)
}

fn order(total: &Value) -> Value {
    json!({"type": "record", "name": "Order", "fields": [{"name": "total", "type": total}]})
}

#[test]
fn referenced_type_equals_the_type_written_out() {
    let money = |size| json!({"type": "fixed", "name": "Money", "size": size});
    let inlined = form(Avro, &order(&json!(["null", money(8)])), &Value::Null);
    for name in [json!("Money"), json!({"type": "Money"})] {
        let referring = order(&json!(["null", name]));
        assert_eq!(form(Avro, &referring, &money(8)), inlined);
        assert_ne!(form(Avro, &referring, &money(9)), inlined);
    }
    parse(Avro, &order(&json!(["null", {"type": "Order"}])));

    let money = json!({"type": "integer"});
    let referring = json!({"items": {"$ref": "Money"}});
    let inlined = form(Json, &json!({"items": money}), &Value::Null);
    assert_eq!(form(Json, &referring, &money), inlined);
    assert!(!form(Json, &referring, &json!({"items": {"$ref": "#"}})).includes_references);
}

#[test]
fn json_schema_validates_despite_parts_without_effect() {
    let draft4 = "http://json-schema.org/draft-04/schema#";
    for schema in [
        json!({"items": {"type": "integer", "description": "a".repeat(100_000)}}),
        json!({"items": {"type": "integer", "examples": 1}}),
        json!({"$schema": draft4, "items": {"type": "integer"}, "required": []}),
    ] {
        let schema = parse(Json, &schema);
        assert!(schema.needs_format_level_4() && schema.own_warnings().is_empty());
        assert_eq!(validate(&schema, "[1]"), Ok(()));
        assert!(validate(&schema, "[true]").is_err());
    }
}

#[test]
fn reference_of_another_draft_validates_only_if_it_means_the_same() {
    let root = r#"{"$schema":"http://json-schema.org/draft-07/schema#","$ref":"a"}"#;
    let with = |keywords| {
        let text =
            format!(r#"{{"$schema":"https://json-schema.org/draft/2020-12/schema",{keywords}}}"#);
        Schema::parse(Json, root, &[("a", &text)]).unwrap()
    };
    let plain = with(r#""items":{"type":"integer"}"#);
    assert!(validate(&plain, "[1]").is_ok() && validate(&plain, "[true]").is_err());
    assert!(
        with(r#""prefixItems":[{"type":"integer"}]"#)
            .limitation()
            .is_some()
    );
}

#[test]
fn schema_with_a_pattern_that_cannot_run_is_still_compared() {
    for pattern in [r"^(?!\s*$).+", r"^[\p{L} ]{1,30}$", r"^[\w-.]+$"] {
        let with = |states: Value| {
            let name = json!({"type": "string", "pattern": pattern});
            let properties =
                json!({"name": {"$ref": "#/definitions/name"}, "state": {"enum": states}});
            parse(
                Json,
                &json!({"properties": properties, "definitions": {"name": name}}),
            )
        };
        let old = with(json!([1]));
        let new = with(json!([1, 2]));
        assert!(
            validate(&old, "{}")
                .unwrap_err()
                .contains("regular expression")
        );
        assert_eq!(new.incompatibilities(&old), [""; 0]);
        assert_eq!(old.incompatibilities(&new).len(), 1);
    }
}

#[test]
fn schema_beyond_a_limit_is_stored_and_an_invalid_one_only_imported() {
    let long = "a".repeat(70_000);
    for (schema_type, beyond, invalid) in [
        (
            Json,
            json!({"const": long}).to_string(),
            r#"{"pattern":"("}"#,
        ),
        (
            Avro,
            json!({"type": "fixed", "name": long, "size": 1}).to_string(),
            r#""Missing""#,
        ),
        (
            Protobuf,
            format!("message {long} {{}}"),
            "message M { optional Missing m = 1; }",
        ),
    ] {
        assert!(Schema::parse(schema_type, invalid, &[]).is_err());
        let imported = Schema::parse_stored(schema_type, invalid, &[]).unwrap();
        let stored = Schema::parse(schema_type, &beyond, &[]).unwrap();
        assert_eq!(stored.canonical_text(), beyond);
        for schema in [stored, imported] {
            assert!(schema.limitation().is_some() && schema.incomparability().is_some());
            assert!(validate(&schema, "1").unwrap_err().contains("cannot check"));
            let framed = Framed::parse(b"\0\0\0\0\x011", None).unwrap();
            assert_eq!(schema.to_json(&framed, 9).is_ok(), schema_type == Json);
        }
    }
    let huge = json!({"title": "a".repeat(1 << 20)}).to_string();
    let error = Schema::parse_stored(Json, &huge, &[]).unwrap_err();
    assert!(error.to_string().contains("maximum is 1048576"), "{error}");
}

#[test]
fn new_property_is_compatible_unless_a_pattern_gives_it_another_type() {
    let with = |properties: Value| {
        let patterns = json!({"^x-": {"type": "string"}});
        parse(
            Json,
            &json!({"additionalProperties": false, "patternProperties": patterns, "properties": properties}),
        )
    };
    let reads = |reader: &Schema, writer: &Schema| reader.incompatibilities(writer).is_empty();
    let old = with(json!({}));
    let plain = with(json!({"note": {"type": "integer"}}));
    let matched = with(json!({"x-note": {"type": "string", "maxLength": 3}}));
    assert!(reads(&plain, &old) && !reads(&old, &plain));
    assert!(!reads(&matched, &old) && reads(&old, &matched));
}

#[test]
fn avro_warns_of_changed_units_and_ignored_decimals() {
    let with = |logical_type| {
        parse(
            Avro,
            &order(&json!({"type": "long", "logicalType": logical_type})),
        )
    };
    let millis = with("timestamp-millis");
    assert!(with("timestamp-micros").warnings(&millis)[0].contains("Order.total"));
    assert_eq!(millis.warnings(&millis), [""; 0]);
    let decimal = |precision: Value| {
        parse(
            Avro,
            &json!({"type": "bytes", "logicalType": "decimal", "precision": precision}),
        )
    };
    assert!(decimal(json!("9")).own_warnings()[0].contains("counts as bytes"));
    assert_eq!(decimal(json!(9)).own_warnings(), [""; 0]);
}

#[test]
fn avro_encodes_whole_numbers_and_times_without_rounding() {
    for (base, logical_type, written, expected) in [
        ("long", "", "12.0", Some("12")),
        ("long", "", "9007199254740993.0", Some("9007199254740993")),
        ("long", "", "12.5", None),
        ("int", "", "3e9", None),
        ("int", "date", r#""1970-01-03""#, Some("2")),
        (
            "long",
            "timestamp-millis",
            r#""1970-01-01T01:00:01.5+01:00""#,
            Some("1500"),
        ),
        (
            "long",
            "timestamp-micros",
            r#""1969-12-31T23:59:59.999999Z""#,
            Some("-1"),
        ),
        (
            "long",
            "timestamp-millis",
            r#""1970-01-01T00:00:00.0001Z""#,
            None,
        ),
        (
            "long",
            "local-timestamp-millis",
            r#""1970-01-01T00:00:02""#,
            Some("2000"),
        ),
    ] {
        let schema = parse(
            Avro,
            &json!(["null", {"type": base, "logicalType": logical_type}]),
        );
        let encode = |json: &str| schema.from_json(SchemaId::new(1), json.as_bytes());
        let expected = expected.map(|number| encode(number).unwrap());
        assert_eq!(encode(written).ok(), expected, "{written}");
    }
}
