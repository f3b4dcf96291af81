//! Compares events without a table with those that Debezium has written.

use bytes::Bytes;
use flotilla_cdc_config::EventFormat;
use flotilla_postgres::{Lsn, TransactionId};
use serde_json::Value;

use super::EventWriter;
use super::writer_test::settings;
use crate::change::Origin;
use crate::event::Event;

/// The recorded events of a case, with a writer for each.
fn recorded(case: &str) -> [(EventWriter, Value); 2] {
    let file = include_str!("../../tests/debezium/messages.json");
    let mut file: Value = serde_json::from_str(file).unwrap();
    [false, true].map(|has_schemas| {
        let format = EventFormat::Debezium {
            key_schemas: has_schemas,
            value_schemas: has_schemas,
        };
        let event = file[case][usize::from(has_schemas)].take();
        (EventWriter::new(settings(format)), event)
    })
}

fn payload(value: &Value) -> &Value {
    value.get("payload").unwrap_or(value)
}

fn assert_equal(event: &Event, expected: &Value) {
    let parse =
        |text: &Option<Bytes>| -> Value { serde_json::from_slice(text.as_ref().unwrap()).unwrap() };
    assert_eq!(event.topic, expected["topic"]);
    assert_eq!(parse(&event.key), expected["key"]);
    assert_eq!(parse(&event.value), expected["value"]);
    assert_eq!(event.headers, []);
}

#[test]
fn messages_in_the_log_have_the_events_of_debezium() {
    for (case, prefix, content, transaction) in [
        (
            "in a transaction",
            "greeting",
            "hello",
            Some(TransactionId(821)),
        ),
        ("outside", "outside", "not part of a transaction", None),
    ] {
        for (mut writer, expected) in recorded(case) {
            let value = payload(&expected["value"]);
            let source = &value["source"];
            let sequence = source["sequence"].as_str().unwrap();
            let sequence: [String; 2] = serde_json::from_str(sequence).unwrap();
            let [previous_end, lsn] = sequence.map(|lsn| Lsn::new(lsn.parse().unwrap()));
            let origin = Origin {
                lsn,
                previous_end: Some(previous_end),
                transaction,
                committed_at_micros: source["ts_us"].as_i64().unwrap(),
                captured_at_ms: value["ts_ms"].as_i64().unwrap(),
                ..Origin::default()
            };
            let event = writer.message(prefix, &Bytes::from(content), &origin);
            assert_equal(&event.unwrap(), &expected);
        }
    }
}

#[test]
fn heartbeats_have_the_events_of_debezium() {
    for (writer, expected) in recorded("heartbeat") {
        let now_ms = payload(&expected["value"])["ts_ms"].as_i64().unwrap();
        assert_equal(&writer.heartbeat(now_ms).unwrap(), &expected);
    }
}
