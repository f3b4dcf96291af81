//! Compares the results of chains with those that Kafka Connect and Debezium have, as recorded in `tests/transformations`.

use bytes::Bytes;
use flotilla_cdc_config::{AvroOptions, ConnectorSettings, NameAdjustment, Properties};
use flotilla_transforms::{AvroSchema, Encoding, Encodings, Record, Transformer};
use proptest::prelude::*;
use serde_json::Value;

const CHAINS: &str = include_str!("../../../transformations/chains.txt");
const RECORDS: &str = include_str!("../../../transformations/records.tsv");
const RESULTS: &str = include_str!("../../../transformations/results.tsv");
const PAYLOAD: &str = ",\"payload\":";

/// The title and the other lines of each chain.
fn chains() -> impl Iterator<Item = (&'static str, &'static str)> {
    let blocks = CHAINS.split("\n\n").filter(|block| !block.starts_with('#'));
    blocks.map(|block| block.split_once('\n').unwrap())
}

fn transformer(lines: &str) -> Transformer {
    let mut properties = Properties::new();
    let mut add = |name: String, value: &str| {
        let known: &mut String = properties.entry(name).or_default();
        known.extend([if known.is_empty() { "" } else { "," }, value]);
    };
    add("connector.class".to_owned(), "PostgresConnector");
    add("database.url".to_owned(), "postgres://user@host/db");
    add("topic.prefix".to_owned(), "shop");
    for line in lines.lines() {
        let mut words = line.split(' ');
        let mut prefix = words.next().unwrap().to_owned();
        if prefix.ends_with("converter") {
            add(prefix.clone(), words.next().unwrap());
        } else {
            let name = words.next().unwrap();
            add(prefix.clone(), name);
            prefix = format!("{prefix}.{name}");
            add(format!("{prefix}.type"), words.next().unwrap());
        }
        for (option, value) in words.map(|word| word.split_once('=').unwrap()) {
            add(format!("{prefix}.{option}"), value);
        }
    }
    let parsed = ConnectorSettings::parse("shop", &properties);
    let parsed = parsed.unwrap_or_else(|error| panic!("{lines}: {error}"));
    Transformer::new(parsed.settings.chain.expect(lines))
}

fn record(name: &str) -> (Record, Encodings) {
    let mut lines = RECORDS.lines().map(|line| Vec::from_iter(line.split('\t')));
    let parts = lines.find(|parts| parts[0] == name).unwrap();
    let bytes = |text: &'static str| (text != "-").then(|| Bytes::from(text));
    let record = Record {
        topic: parts[1].to_owned(),
        key: bytes(parts[2]),
        value: bytes(parts[3]),
        headers: Vec::new(),
        partition: parts[4].parse().ok(),
        timestamp_ms: parts[5].parse().ok(),
        ..Record::default()
    };
    let encoding = match name.starts_with("json") {
        true => Encoding::Schemaless,
        false => Encoding::WithSchema,
    };
    (
        record,
        Encodings {
            key: encoding,
            value: encoding,
        },
    )
}

fn text(bytes: Option<&Bytes>) -> String {
    let text = bytes.map_or("-", |bytes| std::str::from_utf8(bytes).unwrap());
    text.replace('\n', "¶").replace('\u{1f}', "¤")
}

/// As in `results.tsv`, which leaves out a schema that is the same as in the line before.
fn columns(record: &Record, schemas: &mut [String; 2]) -> Vec<String> {
    let mut columns = vec![record.topic.clone()];
    let parts = [
        (&record.key, &record.avro.key),
        (&record.value, &record.avro.value),
    ];
    for ((part, avro), former) in parts.into_iter().zip(schemas) {
        let text = match (part, avro) {
            (Some(body), Some(schema)) => {
                let digits = String::from_iter(body.iter().map(|byte| format!("{byte:02x}")));
                format!("{}{PAYLOAD}{digits}", schema.text())
            }
            _ => text(part.as_ref()),
        };
        let (schema, payload) = text.split_at(text.find(PAYLOAD).unwrap_or(0));
        let is_repeated = !schema.is_empty() && schema == former && !schema.ends_with("null");
        columns.push(format!(
            "{}{payload}",
            if is_repeated { "…" } else { schema }
        ));
        *former = schema.to_owned();
    }
    let headers = record.headers.iter();
    columns.extend(headers.map(|(name, value)| format!("{name}={}", text(value.as_ref()))));
    columns
}

/// Confluent's converter and its port by Apicurio write the properties of a decimal in different orders.
fn with_sorted_schema(column: &str) -> (Option<Value>, &str) {
    let parts = column.split_once(PAYLOAD);
    match parts.and_then(|(schema, body)| Some((serde_json::from_str(schema).ok()?, body))) {
        Some((schema, body)) => (Some(schema), body),
        None => (None, column),
    }
}

/// Java orders fields without a schema by their hashes, and Java 17 writes some floats with one digit more than they need.
fn is_equivalent(found: &Value, expected: &Value, precision: f64) -> bool {
    match (found, expected) {
        (Value::Object(found), Value::Object(expected)) => {
            let is_found = |(name, expected): (&String, &Value)| {
                found
                    .get(name)
                    .is_some_and(|found| is_equivalent(found, expected, precision))
            };
            found.len() == expected.len() && expected.iter().all(is_found)
        }
        _ if found.is_f64() && expected.is_f64() => {
            let [found, expected] = [found, expected].map(|number| number.as_f64().unwrap());
            (found - expected).abs() <= expected.abs() * precision
        }
        _ => found == expected,
    }
}

#[test]
fn results_are_equal_to_those_of_kafka_connect() {
    let mut results = RESULTS.lines();
    let mut differences = Vec::new();
    for (title, lines) in chains() {
        let (chain, names) = title.split_once(": ").unwrap();
        assert_eq!(
            results.next(),
            Some(chain),
            "run `make reference-transformations`"
        );
        let (mut transformer, mut schemas) = (transformer(lines), <[String; 2]>::default());
        for name in names.split(' ') {
            let expected = Vec::from_iter(results.next().unwrap().split('\t').skip(2));
            let (record, encodings) = record(name);
            let result = transformer.apply(record, encodings);
            let found = match &result {
                Ok(Some(record)) => columns(record, &mut schemas),
                Ok(None) => vec!["dropped".to_owned()],
                Err(_) => vec!["error".to_owned()],
            };
            let precision = match chain {
                "cast to float32" => Some(f64::from(f32::EPSILON)),
                "cast to float64" => Some(2.0 * f64::EPSILON),
                _ => (encodings.value == Encoding::Schemaless).then_some(0.0),
            };
            let is_equal = |(found, expected): (&String, &&str)| match (
                precision,
                serde_json::from_str(found),
                serde_json::from_str(expected),
            ) {
                (Some(precision), Ok(found), Ok(expected)) => {
                    is_equivalent(&found, &expected, precision)
                }
                _ if chain.starts_with("avro") => {
                    with_sorted_schema(found) == with_sorted_schema(expected)
                }
                _ => found == expected,
            };
            if found.len() != expected.len() || !found.iter().zip(&expected).all(is_equal) {
                let (found, expected) = (found.join(" "), expected.join(" "));
                let error = result
                    .err()
                    .map(|error| error.to_string())
                    .unwrap_or_default();
                differences.push(format!("{chain}, {name}:\n  {found} {error}\n  {expected}"));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn records_cannot_grow_without_limit() {
    let apply = |lines: &str, value: String| {
        let (mut record, encodings) = record("json");
        record.value = Some(value.into());
        transformer(lines)
            .apply(record, encodings)
            .unwrap_err()
            .to_string()
    };
    let deep = format!("{}1{}", "{\"a\":".repeat(100), "}".repeat(100));
    assert!(apply("transforms t Flatten$Value", deep).contains("64 deep"));
    let (long, names) = ("x".repeat(100_000), vec!["a"; 200].join(","));
    let wide = format!("{{\"{long}\":{{{}}}}}", vec!["\"a\":1"; 200].join(","));
    assert!(apply("transforms t Flatten$Value", wide).contains("16 MiB"));
    let half = vec!["a"; 100].join(",");
    let copy = format!("HeaderFrom$Value fields={half} headers={half} operation=copy");
    let headers = format!("transforms t {copy}\ntransforms u {copy}");
    for lines in [headers, format!("transforms t ValueToKey fields={names}")] {
        assert!(apply(&lines, format!("{{\"a\":\"{long}\"}}")).contains("16 MiB"));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    /// The steps of the recorded chains, in any order.
    #[test]
    fn any_chain_writes_json_or_fails_without_naming_a_value(picks: [prop::sample::Index; 3]) {
        let lines = chains().flat_map(|(_, lines)| lines.lines());
        let steps = Vec::from_iter(lines.filter(|line| line.starts_with("transforms") && !line.contains("predicate")));
        let picked = picks.iter().enumerate().map(|(place, pick)| {
            let step = pick.get(&steps).splitn(3, ' ').last().unwrap();
            format!("transforms t{place} {step}\n")
        });
        let mut transformer = transformer(&(String::from_iter(picked) + "transforms last Flatten$Key"));
        for name in RECORDS.lines().filter_map(|line| line.split('\t').next()) {
            let (record, encodings) = record(name);
            match transformer.apply(record, encodings) {
                Ok(record) => {
                    for part in record.into_iter().flat_map(|record| [record.key, record.value]).flatten() {
                        prop_assert!(serde_json::from_slice::<Value>(&part).is_ok(), "{:?}", part);
                    }
                }
                Err(error) => prop_assert!(!error.to_string().contains(['ü', '7']), "{}", error),
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn avro_is_valid_or_refused_for_any_payload(text in "[\\x00-\\x22a\\\\ü🙂]{0,80}", number: i64, cut: prop::sample::Index) {
        let fields = r#"{"type":"string","field":"text"},{"type":"array","items":{"type":"int64"},"field":"values"}"#;
        let options = AvroOptions { has_metadata: true, null_is_default: true, schema_names: NameAdjustment::Underscore };
        let schema = AvroSchema::of_json(&format!(r#"{{"type":"struct","fields":[{fields}]}}"#), options).unwrap();
        let payload = serde_json::json!({"text": text, "values": vec![number; text.len()]});
        let json = payload.to_string();
        let decoded = schema.parsed().unwrap().to_json(&schema.encode(json.as_bytes()).unwrap(), 1 << 20).unwrap();
        prop_assert_eq!(serde_json::from_str::<Value>(&decoded).unwrap(), payload);
        prop_assert!(schema.encode(&json.as_bytes()[..cut.index(json.len())]).is_err());
    }
}
