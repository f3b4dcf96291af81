//! The effect of the settings on events.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_cdc_config::{
    BinaryMode, ColumnMask, ColumnRule, ConnectorSettings, CopyMode, Database, DecimalMode,
    EventFormat, HstoreMode, IntervalMode, KeyColumns, MessageSelection, NamePattern, OnError,
    Operation, PlainName, PublicationMode, Renaming, RetainedLog, RetainedLogAction, Selection,
    TimeMode, TlsMode, TopicNames, ValueModes,
};
use flotilla_postgres::pgoutput::OldRow;
use flotilla_postgres::{Lsn, Row, TransactionId, TypeDefinition, TypeKind, Value};
use regex::Regex;
use serde_json::json;

use super::EventWriter;
use crate::change::{Change, ChangeKind, Column, Origin, Table};
use crate::event::Event;

pub(super) fn settings(format: EventFormat) -> ConnectorSettings {
    ConnectorSettings {
        rows: None,
        chain: None,
        avro: flotilla_cdc_config::AvroSettings::default(),
        database: Database {
            hosts: Vec::new(),
            target: flotilla_cdc_config::TargetServer::Any,
            has_failover_slot: false,
            key_password: None,
            needs_channel_binding: false,
            name: "postgres".to_owned(),
            user: "postgres".to_owned(),
            password: None,
            tls: TlsMode::Disable,
            authorities: None,
            certificate: None,
            key: None,
        },
        slot: "shop".to_owned(),
        publication: "shop".to_owned(),
        plain_name: PlainName::default(),
        publication_mode: PublicationMode::AllTables,
        copy: CopyMode::Initial,
        gaps: flotilla_cdc_config::GapHandling::default(),
        selection: Selection::default(),
        copies: flotilla_cdc_config::Copies::default(),
        columns: Vec::new(),
        keys: Vec::new(),
        format,
        values: ValueModes {
            decimal: DecimalMode::Precise,
            time: TimeMode::Adaptive,
            binary: BinaryMode::Bytes,
            interval: IntervalMode::Numeric,
            hstore: HstoreMode::Json,
            placeholder: "__debezium_unavailable_value".to_owned(),
            null_is_default: true,
            chain_replaces_null: false,
            has_unknown_types: false,
        },
        topics: TopicNames {
            template: "shop.${schema}.${table}".to_owned(),
            prefix: "shop".to_owned(),
            transaction: "transaction".to_owned(),
            renaming: Vec::new(),
            hashed: flotilla_cdc_config::HashedNames::Altered,
            has_default_template: false,
        },
        partitions: None,
        replication_factor: None,
        cleanup_policy: None,
        outbox: None,
        has_tombstones: true,
        skipped: BTreeSet::new(),
        has_transaction_events: false,
        heartbeat: None,
        heartbeat_topic: Some("__debezium-heartbeat.shop".to_owned()),
        messages: Some(MessageSelection::default()),
        on_error: OnError::Stop,
        verification: Default::default(),
        lifecycle: flotilla_cdc_config::Lifecycle::default(),
        retained_log: RetainedLog {
            bytes_max: u64::MAX,
            action: RetainedLogAction::Warn,
        },
    }
}

const DEBEZIUM: EventFormat = EventFormat::Debezium {
    key_schemas: false,
    value_schemas: false,
};

/// `orders (id int PRIMARY KEY, name text, price int)`
fn orders() -> Table {
    let column = |name: &str, type_name: &str, is_required| Column {
        name: name.to_owned(),
        definition: Arc::new(TypeDefinition {
            id: 0,
            schema: "pg_catalog".to_owned(),
            name: type_name.to_owned(),
            kind: TypeKind::Base,
        }),
        type_modifier: -1,
        is_required,
        default: None,
    };
    Table {
        schema: "public".to_owned(),
        name: "orders".to_owned(),
        columns: vec![
            column("id", "int4", true),
            column("name", "text", false),
            column("price", "int4", false),
        ],
        key: vec![0],
    }
}

/// `-` is NULL, and `~` an unchanged value.
fn row(values: [&str; 3]) -> Row {
    let values = values.map(|value| match value {
        "-" => Value::Null,
        "~" => Value::Unchanged,
        text => Value::Text(Bytes::copy_from_slice(text.as_bytes())),
    });
    Row(values.into())
}

fn origin(order: u64) -> Origin {
    Origin {
        lsn: Lsn::new(0x16_B374_D848),
        transaction: Some(TransactionId(7)),
        committed_at_micros: 1_700_000_000_123_456,
        order,
        order_in_table: order,
        ..Origin::default()
    }
}

fn write(writer: &mut EventWriter, kind: ChangeKind<'_>, order: u64) -> Vec<Event> {
    let table = orders();
    let change = Change {
        table: &table,
        kind,
        origin: origin(order),
    };
    writer.write(&change).unwrap()
}

fn parse(bytes: &Option<Bytes>) -> serde_json::Value {
    bytes.as_ref().map_or(serde_json::Value::Null, |bytes| {
        serde_json::from_slice(bytes).unwrap()
    })
}

/// The key, and the value without its source.
fn parts(event: &Event) -> (serde_json::Value, serde_json::Value) {
    let mut value = parse(&event.value);
    if let Some(value) = value.as_object_mut() {
        value.retain(|name, _| matches!(name.as_str(), "before" | "after" | "op" | "unchanged"));
    }
    (parse(&event.key), value)
}

#[test]
fn kbroker_events_contain_the_known_values() {
    let mut writer = EventWriter::new(settings(EventFormat::Kbroker));
    let (new, old) = (row(["1", "~", "5"]), OldRow::Key(row(["1", "-", "-"])));
    let events = write(
        &mut writer,
        ChangeKind::Update {
            old: None,
            new: &new,
        },
        1,
    );
    let expected = json!({
        "before": null, "after": {"id": 1, "price": 5}, "unchanged": ["name"], "op": "u",
        "source": {
            "connector": "shop", "db": "postgres", "schema": "public", "table": "orders",
            "txId": 7, "lsn": "16/B374D848", "ts_ms": 1_700_000_000_123_i64, "order": 1,
        },
    });
    assert_eq!((events.len(), parse(&events[0].value)), (1, expected));

    let events = write(&mut writer, ChangeKind::Delete { old: &old }, 2);
    let deleted = json!({"before": {"id": 1}, "after": null, "op": "d"});
    assert_eq!(parts(&events[0]), (json!({"id": 1}), deleted));
    assert_eq!(parts(&events[1]), (json!({"id": 1}), json!(null)));
}

#[test]
fn a_new_key_leaves_a_tombstone_for_the_old_one() {
    let mut writer = EventWriter::new(settings(EventFormat::Kbroker));
    let (old, new) = (OldRow::Key(row(["1", "-", "-"])), row(["2", "ink", "-"]));
    let events = write(
        &mut writer,
        ChangeKind::Update {
            old: Some(&old),
            new: &new,
        },
        1,
    );
    let updated =
        json!({"before": {"id": 1}, "after": {"id": 2, "name": "ink", "price": null}, "op": "u"});
    let expected = [(json!({"id": 2}), updated), (json!({"id": 1}), json!(null))];
    assert_eq!(events.iter().map(parts).collect::<Vec<_>>(), expected);
}

#[test]
fn debezium_deletes_and_inserts_a_row_with_a_new_key() {
    let mut settings = settings(DEBEZIUM);
    settings.has_transaction_events = true;
    let mut writer = EventWriter::new(settings);
    assert!(writer.begin(&origin(0)).is_some());
    let (old, new) = (OldRow::Full(row(["1", "pen", "5"])), row(["2", "~", "5"]));
    let events = write(
        &mut writer,
        ChangeKind::Update {
            old: Some(&old),
            new: &new,
        },
        1,
    );
    let (one, two) = (json!({"id": 1}), json!({"id": 2}));
    let deleted = json!({"before": {"id": 1, "name": "pen", "price": 5}, "after": null, "op": "d"});
    let inserted =
        json!({"before": null, "after": {"id": 2, "name": "pen", "price": 5}, "op": "c"});
    let expected = [(one.clone(), deleted), (one, json!(null)), (two, inserted)];
    assert_eq!(events.iter().map(parts).collect::<Vec<_>>(), expected);
    let headers = events.iter().map(|event| {
        (
            event.headers[0].0.as_str(),
            event.headers[0].1.clone().unwrap(),
        )
    });
    let expected = [
        ("newkey", "{\"id\":2}"),
        ("newkey", "{\"id\":2}"),
        ("oldkey", "{\"id\":1}"),
    ];
    for ((name, value), (expected_name, expected)) in headers.zip(expected) {
        assert_eq!(
            (name, value),
            (
                format!("__debezium.{expected_name}").as_str(),
                expected.into()
            )
        );
    }

    // Both events count in the transaction.
    let events = write(&mut writer, ChangeKind::Insert { new: &new }, 2);
    let place = &parse(&events[0].value)["transaction"];
    assert_eq!(
        (&place["total_order"], &place["data_collection_order"]),
        (&json!(3), &json!(3))
    );
    let end = writer
        .end(&origin(2), &[("public.orders".to_owned(), 2)])
        .unwrap();
    assert_eq!(
        (end.topic.as_str(), &parse(&end.value)["event_count"]),
        ("shop.transaction", &json!(3))
    );
}

#[test]
fn unknown_values_of_required_columns_have_a_fallback() {
    let mut table = orders();
    table.columns[2].is_required = true;
    let mut writer = EventWriter::new(settings(DEBEZIUM));
    let old = OldRow::Key(row(["1", "-", "-"]));
    let kind = ChangeKind::Delete { old: &old };
    let change = Change {
        table: &table,
        kind,
        origin: origin(1),
    };
    let events = writer.write(&change).unwrap();
    assert_eq!(
        parse(&events[0].value)["before"],
        json!({"id": 1, "name": null, "price": 0})
    );
}

fn pattern(expression: &str) -> NamePattern {
    Regex::new(&format!("^(?:{expression})$")).unwrap().into()
}

#[test]
fn columns_are_excluded_and_masked() {
    for format in [EventFormat::Kbroker, DEBEZIUM] {
        let mut settings = settings(format);
        settings.selection.excluded_columns = Some(pattern(r"public\.orders\.price"));
        let mask = |mask| ColumnRule {
            columns: pattern(r".*\.name"),
            mask,
        };
        let new = row(["1", "pencil", "5"]);
        let masks = [
            (ColumnMask::Asterisks(3), "***"),
            (ColumnMask::Truncate(3), "pen"),
            // printf saltpencil | sha256sum
            (
                ColumnMask::Hash {
                    salt: "salt".to_owned(),
                },
                "e3ca25a26f209de5da31196319966a31da427cbc41eeee82b5a85bb9e394df54",
            ),
        ];
        for (rule, expected) in masks {
            settings.columns = vec![mask(rule)];
            let mut writer = EventWriter::new(settings.clone());
            let events = write(&mut writer, ChangeKind::Insert { new: &new }, 1);
            assert_eq!(
                parse(&events[0].value)["after"],
                json!({"id": 1, "name": expected})
            );
        }
    }
}

#[test]
fn keys_topics_and_operations_are_configured() {
    let expression = Regex::new("cdc_(.*)").unwrap();
    for format in [EventFormat::Kbroker, DEBEZIUM] {
        let mut settings = settings(format);
        settings.keys = vec![KeyColumns {
            tables: pattern(r"public\..*"),
            columns: vec!["name".to_owned(), "id".to_owned()],
        }];
        settings.skipped = BTreeSet::from([Operation::Truncate]);
        settings.topics.template = "cdc_${product}-${database}_${table}".to_owned();
        settings.topics.renaming = vec![Renaming {
            expression: expression.clone().into(),
            replacement: "${1}".to_owned(),
        }];
        let mut writer = EventWriter::new(settings);
        let new = row(["1", "ink", "5"]);
        let events = write(&mut writer, ChangeKind::Insert { new: &new }, 1);
        assert_eq!(events[0].topic, "shop-postgres_orders");
        assert_eq!(
            events[0].key.as_deref(),
            Some(br#"{"name":"ink","id":1}"#.as_slice())
        );
        assert_eq!(write(&mut writer, ChangeKind::Truncate, 2), []);
    }
}

#[test]
fn an_invalid_value_names_its_table_and_column() {
    let mut writer = EventWriter::new(settings(EventFormat::Kbroker));
    let (table, new) = (orders(), row(["1", "ink", "five"]));
    let kind = ChangeKind::Insert { new: &new };
    let change = Change {
        table: &table,
        kind,
        origin: origin(1),
    };
    let error = writer.write(&change).unwrap_err().to_string();
    assert_eq!(
        error,
        "table public.orders: the value of the column \"price\" is not a valid integer"
    );
}

/// The headers of Flotilla, as in `unchanged=name`.
fn marks(event: &Event) -> Vec<String> {
    let marks = event.headers.iter().filter_map(|(name, column)| {
        let column = String::from_utf8_lossy(column.as_ref()?);
        Some(format!("{}={column}", name.strip_prefix("__flotilla.")?))
    });
    marks.collect()
}

/// The marks of the first event of a change, and the warnings.
fn marks_of(format: EventFormat, table: &Table, kind: ChangeKind<'_>) -> (Vec<String>, String) {
    let mut writer = EventWriter::new(settings(format));
    let change = Change {
        table,
        kind,
        origin: origin(1),
    };
    let events = writer.write(&change).unwrap();
    (marks(&events[0]), writer.losses().warnings().collect())
}

#[test]
fn unchanged_value_has_a_header_and_a_warning_only_without_a_placeholder() {
    let new = row(["1", "~", "5"]);
    let update = ChangeKind::Update {
        old: None,
        new: &new,
    };
    for (element, is_null) in [
        ("text", false),
        ("int4", false),
        ("uuid", false),
        ("float4", true),
        ("bool", true),
        ("numeric", true),
        ("timestamptz", true),
    ] {
        let mut table = orders();
        let column = &mut table.columns[1];
        let element = Arc::new(TypeDefinition {
            name: element.to_owned(),
            ..(*column.definition).clone()
        });
        Arc::make_mut(&mut column.definition).kind = TypeKind::Array {
            element,
            delimiter: ',',
        };
        for (format, warns) in [(DEBEZIUM, is_null), (EventFormat::Kbroker, false)] {
            let (marks, warnings) = marks_of(format, &table, update);
            assert_eq!(marks, ["unchanged=name"]);
            assert_eq!(warnings.contains("public.orders.name"), warns, "{warnings}");
        }
    }
}

#[test]
fn default_for_null_has_a_header_only_if_the_row_is_known_to_have_null() {
    let mut table = orders();
    table.columns[2].default = Some("7".to_owned());
    let null = row(["1", "pen", "-"]);
    let seven = row(["1", "pen", "7"]);
    let whole = OldRow::Full(null.clone());
    let key = OldRow::Key(row(["1", "-", "-"]));
    let update = ChangeKind::Update {
        old: Some(&whole),
        new: &seven,
    };
    for (kind, expected) in [
        (ChangeKind::Insert { new: &null }, &["null=price"][..]),
        (ChangeKind::Delete { old: &whole }, &["null=price"]),
        (ChangeKind::Delete { old: &key }, &[]),
        (update, &[]),
    ] {
        assert_eq!(marks_of(DEBEZIUM, &table, kind).0, expected, "{kind:?}");
    }
}

#[test]
fn time_beyond_64_bits_has_a_header() {
    let mut table = orders();
    Arc::make_mut(&mut table.columns[1].definition).name = "timestamp".to_owned();
    for (time, expected) in [
        ("294276-12-31 00:00:00", &["altered=name"][..]),
        ("infinity", &[]),
    ] {
        let new = row(["1", time, "5"]);
        let (marks, _) = marks_of(DEBEZIUM, &table, ChangeKind::Insert { new: &new });
        assert_eq!(marks, expected, "{time}");
    }
}
