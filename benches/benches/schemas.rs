//! Schemas and payloads that are designed to be as expensive as possible. A refusal counts like any other result.

use criterion::{Criterion, criterion_group, criterion_main};
use flotilla_schema::limits::SCHEMA_UNEVALUATED_DEPTH_MAX;
use flotilla_schema::{Schema, check_compatible};
use flotilla_types::SchemaCompatibility;
use serde_json::{Map, Value, json};

const MIB: usize = 1 << 20;

fn large_payloads(criterion: &mut Criterion) {
    let unique = json!({"uniqueItems": true});
    let trees = format!("[{}]", trees(MIB / 30).join(","));
    let integers = json!(Vec::from_iter((0..50_000).map(|i| u64::MAX - i)));
    let objects = json!(Vec::from_iter((0..40_000).map(|i| json!({"a": 1, "b": i}))));
    validate(criterion, "uniqueItems, trees", &unique, &trees);
    validate(
        criterion,
        "uniqueItems, integers",
        &unique,
        &integers.to_string(),
    );
    validate(
        criterion,
        "uniqueItems, objects",
        &unique,
        &objects.to_string(),
    );

    let strings = json!({"items": {"type": "string"}});
    let multiples = json!({"items": {"multipleOf": 1e-9}});
    let listed = json!({"items": {"enum": Vec::from_iter(0..9_990)}});
    let many = json!({"items": {"allOf": vec![json!({"minimum": 0}); 4_990]}});
    for (name, schema, item, bytes) in [
        ("wrong items of 1 MiB", &strings, "1", MIB),
        ("wrong items of 64 KiB", &strings, "1", 65_000),
        ("objects of 8 MiB", &json!(true), "{\"\":0}", 8 * MIB),
        ("multipleOf 1e-9, 1 MiB", &multiples, "1e300", MIB),
        ("enum of 9,990, 200,000 items", &listed, "9989", MIB),
        ("allOf of 4,990, 500,000 items", &many, "1", MIB),
    ] {
        validate(criterion, name, schema, &repeated(item, bytes));
    }
}

fn patterns(criterion: &mut Criterion) {
    let text = json!("aaab".repeat(MIB / 4)).to_string();
    for pattern in [
        "^\\p{L}{1,10}$",
        "\\p{L}{1,10}\\d",
        "[a-z]{1,990}\\d",
        "(a|b|ab){1,990}\\d",
        "(a|b)*a(a|b){100}[cd]",
        "^(\\w|\\d)*x$",
        "(a?){300}a{300}$",
        "(.*)(.*)(.*)z$",
    ] {
        let schema = json!({ "pattern": pattern });
        validate(criterion, &format!("pattern {pattern}"), &schema, &text);
    }
    let heavy = (0..8).map(|i| json!({"pattern": format!("^{i}\\p{{L}}{{1,10}}")}));
    let light = (0..200).map(|i| json!({"pattern": format!("^{i}[a-z]+$")}));
    parse(
        criterion,
        "8 heavy patterns",
        &json!({ "allOf": Vec::from_iter(heavy) }),
    );
    parse(
        criterion,
        "200 light patterns",
        &json!({ "allOf": Vec::from_iter(light) }),
    );
}

fn nested_schemas(criterion: &mut Criterion) {
    let members = (0..40_000).map(|i| (format!("k{i}"), 1.into()));
    let wide = json!(Map::from_iter(members)).to_string();
    let mut unevaluated = json!({"properties": {"a": {}}});
    for depth in 1..=SCHEMA_UNEVALUATED_DEPTH_MAX {
        unevaluated = json!({"anyOf": [unevaluated], "unevaluatedProperties": false});
        validate(
            criterion,
            &format!("unevaluated, {depth} deep"),
            &unevaluated,
            &wide,
        );
    }

    let mut conditions = json!({"properties": {"a": {"type": "string"}}});
    for _ in 0..7 {
        conditions = json!({"if": conditions, "then": conditions, "else": conditions});
    }
    let schema = json!({ "items": conditions });
    validate(
        criterion,
        "if of if, 7 deep",
        &schema,
        &repeated("{\"a\":1}", 10_000),
    );

    let mut choices = json!({"type": "string"});
    for _ in 0..14 {
        choices = json!({"oneOf": [choices]});
    }
    let schema = json!({ "items": choices });
    validate(
        criterion,
        "oneOf of oneOf, 14 deep",
        &schema,
        &repeated("1", 60_000),
    );
}

fn large_schemas(criterion: &mut Criterion) {
    let object = |i| json!({"type": "object", "properties": {"a": {"minimum": i}}});
    let properties = (0..1_600).map(|i| (format!("p{i}"), object(i)));
    let older = json!({ "properties": Map::from_iter(properties) });
    parse(criterion, "10,000 values", &older);

    let older = older.to_string();
    let newer = older.replace("\"p1599\"", "\"q\"");
    let [older, newer] = [older, newer].map(|text| Schema::parse(&text).expect("it is valid"));
    criterion.bench_function("schema/compare/10,000 values", |bencher| {
        bencher.iter(|| check_compatible(SchemaCompatibility::Full, &older, &newer).is_ok());
    });
}

fn validate(criterion: &mut Criterion, name: &str, schema: &Value, payload: &str) {
    let schema = Schema::parse(&schema.to_string()).expect("it is within the limits");
    criterion.bench_function(&format!("schema/validate/{name}"), |bencher| {
        bencher.iter(|| schema.validate(payload.as_bytes()).is_ok());
    });
}

fn parse(criterion: &mut Criterion, name: &str, schema: &Value) {
    let text = schema.to_string();
    criterion.bench_function(&format!("schema/parse/{name}"), |bencher| {
        bencher.iter(|| Schema::parse(&text).is_ok());
    });
}

/// An array of about this size.
fn repeated(item: &str, bytes: usize) -> String {
    format!("[{}]", vec![item; bytes / (item.len() + 1)].join(","))
}

/// Different trees of empty arrays, which have similar hashes.
fn trees(count: usize) -> Vec<String> {
    let mut trees = vec!["[]".to_owned()];
    for parent in 0..count / 2 {
        trees.push(format!("[{}]", trees[parent]));
        trees.push(format!("[[],{}]", trees[parent]));
    }
    trees
}

criterion_group! {
    name = benches;
    // A single run can take seconds.
    config = Criterion::default().sample_size(10);
    targets = large_payloads, patterns, nested_schemas, large_schemas
}
criterion_main!(benches);
