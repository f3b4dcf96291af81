//! Compares events with those that Debezium has written for the same changes of a real database.

#[path = "../../../../../tests/harness/src/cluster/ports.rs"]
#[expect(unreachable_pub, reason = "it belongs to the tests of clusters")]
mod cluster;
#[path = "../../../../../tests/harness/src/postgres.rs"]
#[expect(
    dead_code,
    unreachable_pub,
    reason = "it belongs to the tests of clusters"
)]
mod postgres;
#[path = "recorded_changes_test.rs"]
mod recorded_changes;

use std::collections::{BTreeMap, BTreeSet};

use flotilla_cdc_config::{
    BinaryMode, ConnectorSettings, DecimalMode, EventFormat, IntervalMode, TimeMode,
};
use flotilla_postgres::Session;
use serde_json::{Value, json};

use self::postgres::Postgres;
use self::recorded_changes::{DATABASE, Recording, record};
use super::EventWriter;
use super::writer_test::settings;
use crate::event::Event;

const EVENTS: &str = include_str!("../../tests/debezium/events.json");
const SCHEMAS: &str = include_str!("../../tests/debezium/schemas.json");
/// The statements before this line prepare a case.
const START: &str = "-- The connector starts here.\n";

type Cases = BTreeMap<String, Vec<Value>>;

fn cases() -> Cases {
    let mut file: Value = serde_json::from_str(EVENTS).unwrap();
    serde_json::from_value(file["cases"].take()).unwrap()
}

/// Applies the changes of all cases to one database.
async fn record_cases() -> Recording {
    let postgres = Postgres::start().await;
    let create = format!("CREATE DATABASE {DATABASE}");
    postgres.session().await.execute(&create).await.unwrap();
    let session = Session::connect(&postgres.source(DATABASE)).await.unwrap();
    let names: BTreeSet<_> = cases()
        .into_keys()
        .map(|case| {
            if case.starts_with("type-") {
                "types".to_owned()
            } else {
                case
            }
        })
        .collect();
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/debezium");
    let scripts = names
        .iter()
        .map(|name| std::fs::read_to_string(format!("{directory}/{name}.sql")).unwrap());
    let scripts: Vec<_> = scripts.collect();
    for script in &scripts {
        session
            .execute(script.split(START).next().unwrap())
            .await
            .unwrap();
    }
    let changes = scripts
        .iter()
        .flat_map(|script| script.split(START).nth(1).unwrap().split(";\n"));
    record(&postgres, changes, &["a_snapshot", "b_snapshot"]).await
}

fn debezium(has_schemas: bool) -> ConnectorSettings {
    settings(EventFormat::Debezium {
        key_schemas: has_schemas,
        value_schemas: has_schemas,
    })
}

fn parse(bytes: &Option<bytes::Bytes>) -> Value {
    let text = bytes
        .as_ref()
        .map_or("null", |bytes| std::str::from_utf8(bytes).unwrap());
    let text = text
        .replace(&"x".repeat(2100), "<2100 x>")
        .replace(&"/".repeat(2800), "<2800 />");
    serde_json::from_str(&text).unwrap()
}

/// The event as it is in the file, and its schemas if it has them.
fn reduced(event: &Event, has_schemas: bool) -> (Value, Value, Value) {
    let (mut key, mut value) = (parse(&event.key), parse(&event.value));
    let (mut key_schema, mut value_schema) = (Value::Null, Value::Null);
    if has_schemas {
        if !key.is_null() {
            (key_schema, key) = (key["schema"].take(), key["payload"].take());
        }
        if !value.is_null() {
            (value_schema, value) = (value["schema"].take(), value["payload"].take());
        }
    }
    let is_transaction = event.topic == "shop.transaction";
    let contexts = ["connectorLogicalName", "taskId", "connectorName", "runId"];
    let expected = contexts.map(|name| format!("__debezium.context.{name}"));
    let headers = event.headers.iter().map(|(name, _)| name);
    let headers: Vec<_> = headers
        .filter(|name| !name.starts_with("__flotilla."))
        .collect();
    assert_eq!(
        headers,
        if is_transaction {
            Vec::new()
        } else {
            expected.iter().collect()
        }
    );
    if let Some(value) = value.as_object_mut() {
        for time in ["ts_ms", "ts_us", "ts_ns"] {
            value.remove(time);
        }
        if is_transaction {
            value.remove("id");
        }
        if let Some(source) = value.get_mut("source").and_then(Value::as_object_mut) {
            assert_eq!(source["version"], "3.7.1.Final");
            assert_eq!(
                (&source["connector"], &source["name"]),
                (&json!("postgresql"), &json!("shop"))
            );
            assert_eq!(source["db"], "postgres");
            source.retain(|name, _| matches!(name.as_str(), "snapshot" | "schema" | "table"));
        }
        if let Some(block) = value.get_mut("transaction").and_then(Value::as_object_mut) {
            block.remove("id");
        } else {
            value.remove("transaction");
        }
    }
    let key = if is_transaction { Value::Null } else { key };
    let event = json!({"topic": event.topic, "key": key, "value": value});
    (event, key_schema, value_schema)
}

/// The events of the tables of a case, in the order of the file.
fn events_of(recording: &Recording, settings: ConnectorSettings, expected: &[Value]) -> Vec<Event> {
    let topics: BTreeSet<_> = expected
        .iter()
        .map(|event| event["topic"].as_str().unwrap())
        .collect();
    let is_selected = |table: &str| topics.contains(format!("shop.public.{table}").as_str());
    let mut events = recording.events(&mut EventWriter::new(settings), is_selected);
    events.sort_by(|one, other| one.topic.cmp(&other.topic));
    events
}

/// Differences of one case.
fn compare(
    recording: &Recording,
    case: &str,
    expected: &[Value],
    has_schemas: bool,
) -> Vec<String> {
    let mut settings = debezium(has_schemas);
    settings.has_transaction_events = case == "transaction";
    let events = events_of(recording, settings, expected);
    let mut differences = Vec::new();
    if events.len() != expected.len() {
        differences.push(format!(
            "{case}: {} events instead of {}",
            events.len(),
            expected.len()
        ));
    }
    let mut fields = Value::Null;
    for (event, expected) in events.iter().zip(expected) {
        let (event, _, schema) = reduced(event, has_schemas);
        for part in ["topic", "key", "value"] {
            if event[part] != expected[part] {
                differences.push(format!(
                    "{case}: {} instead of {}",
                    event[part], expected[part]
                ));
            }
        }
        if let Some(expected) = expected.get("schema") {
            fields = expected.clone();
        }
        let found = &schema["fields"][1]["fields"];
        let is_row = event["value"].get("op").is_some();
        if has_schemas && is_row && *found != fields {
            differences.push(format!("{case}: schema {found} instead of {fields}"));
        }
    }
    differences
}

/// Differences of the values of one type in the modes that write strings.
fn compare_texts(recording: &Recording, case: &str, expected: &[Value]) -> Vec<String> {
    let mut settings = debezium(false);
    settings.values.decimal = DecimalMode::String;
    settings.values.time = TimeMode::IsoString;
    settings.values.binary = BinaryMode::Base64;
    settings.values.interval = IntervalMode::String;
    let events = events_of(recording, settings, expected);
    let pairs = events.iter().zip(expected).filter_map(|(event, expected)| {
        let (event, ..) = reduced(event, false);
        let (found, expected) = (&event["value"]["after"]["v"], &expected["text"]);
        (found != expected).then(|| format!("{case} as text: {found} instead of {expected}"))
    });
    pairs.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn events_are_equal_to_those_of_debezium() {
    let recording = record_cases().await;
    let mut differences = Vec::new();
    for (case, expected) in cases() {
        differences.extend(compare(&recording, &case, &expected, false));
        differences.extend(compare(&recording, &case, &expected, true));
        if case.starts_with("type-") {
            differences.extend(compare_texts(&recording, &case, &expected));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));

    let schemas: Value = serde_json::from_str(SCHEMAS).unwrap();
    let inserted = events_of(&recording, debezium(true), &cases()["insert"]);
    let (_, key, value) = reduced(&inserted[0], true);
    assert_eq!((&key, &value), (&schemas["key"], &schemas["value"]));
    let mut with_transactions = debezium(true);
    with_transactions.has_transaction_events = true;
    let events = events_of(&recording, with_transactions, &cases()["transaction"]);
    let (_, key, value) = reduced(events.last().unwrap(), true);
    assert_eq!(
        (&key, &value),
        (&schemas["transactionKey"], &schemas["transactionValue"])
    );

    check_unrecorded_types(&recording);
    check_exact_values(&recording);
}

/// Types for which there are no recorded events, with the values that follow from Debezium's documentation.
fn check_unrecorded_types(recording: &Recording) {
    let expected = json!({
        "bit_8": ["gQ==", null],
        "enum_array": [["happy", "sad"], null],
        "money": ["BNI=", null],
        "numeric_array": [["AJY=", "AMg="], null],
        "time_3": [45_045_123, null],
        "timetz": ["10:30:45.123456Z", null],
        "tstzrange": ["[\"2024-01-01 00:00:00+00\",)", null],
    });
    let found = values_of_types(recording, debezium(false));
    for (table, values) in expected.as_object().unwrap() {
        assert_eq!(&found[table], values, "{table}");
    }
}

/// The values of all types in the form `kbroker`.
fn check_exact_values(recording: &Recording) {
    let expected: BTreeMap<String, Value> =
        serde_json::from_str(include_str!("../../tests/exact_values.json")).unwrap();
    let found = values_of_types(recording, settings(EventFormat::Kbroker));
    for (table, values) in &expected {
        assert_eq!(found.get(table), Some(values), "{table}");
    }
    assert_eq!(found.len(), expected.len());
}

/// The values of the column `v` of the tables `type_…`.
fn values_of_types(recording: &Recording, settings: ConnectorSettings) -> BTreeMap<String, Value> {
    let events = recording.events(&mut EventWriter::new(settings), |table| {
        table.starts_with("type_")
    });
    let mut found: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for event in events {
        let mut value = parse(&event.value);
        let table = value["source"]["table"]
            .as_str()
            .unwrap()
            .trim_start_matches("type_")
            .to_owned();
        found
            .entry(table)
            .or_default()
            .push(value["after"]["v"].take());
    }
    found
        .into_iter()
        .map(|(table, values)| (table, json!(values)))
        .collect()
}
