//! The event router with each of its options.

use std::sync::Arc;

use bytes::Bytes;
use flotilla_cdc_config::{ConnectorSettings, Properties};
use flotilla_postgres::pgoutput::OldRow;
use flotilla_postgres::{Lsn, Row, TypeDefinition, TypeKind, Value};

use super::OutboxRouter;
use crate::change::{Change, ChangeKind, Column, CopyPlace, Origin, Table};
use crate::event::Event;

const PAYLOAD: &str = r#"{"id": 3, "item": "ink", "note": null, "tags": ["a"], "price": 4.50}"#;
const JSON: &str = "value.converter=JsonConverter\nkey.converter=JsonConverter";

/// A router with options of the form `name=value`. Those with a converter in their name are of the connector.
fn router(options: &str) -> OutboxRouter {
    let mut properties = Properties::from(
        [
            ("connector.class", "PostgresConnector"),
            ("database.hostname", "db"),
            ("database.user", "app"),
            ("database.dbname", "shop"),
            ("topic.prefix", "shop"),
            ("transforms", "outbox"),
            (
                "transforms.outbox.type",
                "io.debezium.transforms.outbox.EventRouter",
            ),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned())),
    );
    for (name, value) in options
        .lines()
        .filter_map(|line| line.trim().split_once('='))
    {
        let prefix = if name.contains("converter") {
            ""
        } else {
            "transforms.outbox."
        };
        properties.insert(format!("{prefix}{name}"), value.to_owned());
    }
    let parsed = ConnectorSettings::parse("shop", &properties).unwrap();
    OutboxRouter::new(parsed.settings.outbox.unwrap())
}

fn column(name: &str, type_name: &str, is_required: bool) -> Column {
    let definition = TypeDefinition {
        id: 0,
        schema: "pg_catalog".to_owned(),
        name: type_name.to_owned(),
        kind: TypeKind::Base,
    };
    Column {
        name: name.to_owned(),
        definition: Arc::new(definition),
        type_modifier: -1,
        is_required,
        default: None,
    }
}

fn table() -> Table {
    let columns = [
        ("id", "uuid", true),
        ("aggregatetype", "text", true),
        ("aggregateid", "text", true),
        ("type", "text", true),
        ("payload", "jsonb", false),
        ("at", "timestamp", false),
        ("shard", "int4", false),
        ("is_new", "bool", false),
        ("tracingspancontext", "text", false),
    ];
    Table {
        schema: "public".to_owned(),
        name: "outbox".to_owned(),
        columns: columns
            .map(|(name, kind, is_required)| column(name, kind, is_required))
            .into(),
        key: vec![0],
    }
}

fn row(payload: Option<&str>) -> Row {
    let text = |text: &str| Value::Text(Bytes::copy_from_slice(text.as_bytes()));
    Row(vec![
        text("5f2c9a52-6a4b-4a32-9a0c-0d1b7a1f0e11"),
        text("order"),
        text("order-3"),
        text("OrderCreated"),
        payload.map_or(Value::Null, text),
        text("2024-02-29 10:30:45.123456"),
        text("2"),
        text("t"),
        text("#comment\ntraceparent=00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01\n"),
    ])
}

fn change<'a>(table: &'a Table, kind: ChangeKind<'a>) -> Change<'a> {
    Change {
        table,
        kind,
        origin: Origin::default(),
    }
}

fn insert(options: &str, payload: Option<&str>) -> Event {
    let (table, row) = (table(), row(payload));
    router(options)
        .route(&change(&table, ChangeKind::Insert { new: &row }))
        .unwrap()
        .remove(0)
}

fn error(options: &str) -> String {
    let (table, row) = (table(), row(Some("{}")));
    router(options)
        .route(&change(&table, ChangeKind::Insert { new: &row }))
        .unwrap_err()
        .to_string()
}

fn text(bytes: &Option<Bytes>) -> &str {
    std::str::from_utf8(bytes.as_ref().unwrap()).unwrap()
}

fn value(options: &str, payload: &str) -> serde_json::Value {
    serde_json::from_str(text(&insert(options, Some(payload)).value)).unwrap()
}

fn header<'a>(event: &'a Event, name: &str) -> Option<&'a str> {
    event
        .headers
        .iter()
        .find(|(known, _)| known == name)
        .map(|(_, value)| text(value))
}

#[test]
fn outbox_row_becomes_an_event() {
    let event = insert("", Some(PAYLOAD));
    assert_eq!(event.topic, "outbox.event.order");
    assert_eq!(text(&event.key), "order-3");
    assert_eq!(text(&event.value), PAYLOAD);
    assert_eq!(
        header(&event, "id"),
        Some("5f2c9a52-6a4b-4a32-9a0c-0d1b7a1f0e11")
    );
    assert_eq!((event.timestamp_ms, event.partition), (None, None));
    assert_eq!(insert("", None).value, None);
}

#[test]
fn only_new_rows_are_events() {
    let (table, row) = (table(), row(None));
    let old = OldRow::Full(row.clone());
    let route = |options: &str, kind| router(options).route(&change(&table, kind));
    let place = CopyPlace::default();
    assert!(
        route("", ChangeKind::Read { row: &row, place })
            .unwrap()
            .len()
            == 1
    );
    assert_eq!(route("", ChangeKind::Delete { old: &old }), Ok(Vec::new()));
    assert_eq!(route("", ChangeKind::Truncate), Ok(Vec::new()));
    let update = ChangeKind::Update {
        old: None,
        new: &row,
    };
    for behaviour in ["warn", "error"] {
        assert_eq!(
            route(&format!("table.op.invalid.behavior={behaviour}"), update),
            Ok(Vec::new())
        );
    }
    assert!(route("table.op.invalid.behavior=fatal", update).is_err());
}

#[test]
fn columns_and_topics_can_have_other_names() {
    let options = "
        table.field.event.id=aggregateid
        table.field.event.key=type
        table.field.event.payload=aggregatetype
        table.field.event.timestamp=at
        route.by.field=type
        route.topic.regex=Order(?<event>.*)
        route.topic.replacement=orders-${event}
    ";
    let event = insert(options, None);
    assert_eq!(event.topic, "orders-Created");
    assert_eq!(text(&event.key), "OrderCreated");
    assert_eq!(text(&event.value), "order");
    assert_eq!(header(&event, "id"), Some("order-3"));
    assert_eq!(event.timestamp_ms, Some(1_709_202_645_123));
    let unmatched = insert("route.topic.regex=x(?<routedByValue>.*)", None);
    assert_eq!(unmatched.topic, "order", "the value itself");
    assert_eq!(
        error("table.field.event.key=key"),
        "the outbox has no column `key`"
    );
    assert!(error("table.field.event.timestamp=type").contains("is not a time"));
}

#[test]
fn an_empty_payload_can_be_a_tombstone() {
    let option = "route.tombstone.on.empty.payload=true";
    assert_eq!(insert(option, Some(" ")).value, None);
    assert_eq!(insert(&format!("{option}\n{JSON}"), None).value, None);
    assert_eq!(text(&insert("", Some(" ")).value), " ");
}

#[test]
fn additional_columns_follow_their_placement() {
    let options = "
        table.fields.additional.placement=type:header:kind,shard:partition,at:envelope,is_new:envelope:new
        value.converter=JsonConverter
        value.converter.schemas.enable=false
    ";
    let event = insert(options, Some("{}"));
    assert_eq!(header(&event, "kind"), Some("OrderCreated"));
    assert_eq!(event.partition, Some(2));
    assert_eq!(
        text(&event.value),
        r#"{"payload":"{}","at":1709202645123456,"new":true}"#
    );
    let missing = "table.fields.additional.placement=tenant:header";
    assert_eq!(error(missing), "the outbox has no column `tenant`");
    let ignored = insert(
        &format!("{missing}\ntable.field.additional.missing=ignore"),
        None,
    );
    assert_eq!(header(&ignored, "tenant"), None);
    assert!(
        error("table.fields.additional.placement=type:partition").contains("is not a partition")
    );
    let plain = insert(
        "table.fields.additional.placement=type:envelope",
        Some("{\"a\":1}"),
    );
    assert_eq!(
        text(&plain.value),
        r#"{"payload":{"a":1},"type":"OrderCreated"}"#
    );
}

#[test]
fn json_can_be_expanded() {
    let options = format!("table.expand.json.payload=true\n{JSON}");
    let expected = serde_json::json!({
        "schema": {"type": "struct", "fields": [
            {"type": "int32", "optional": true, "field": "id"},
            {"type": "string", "optional": true, "field": "item"},
            {"type": "array", "items": {"type": "string", "optional": true}, "optional": true, "field": "tags"},
            {"type": "double", "optional": true, "field": "price"},
        ], "optional": true, "name": "payload"},
        "payload": {"id": 3, "item": "ink", "tags": ["a"], "price": 4.5},
    });
    assert_eq!(value(&options, PAYLOAD), expected);
    let event = insert(&options, Some(PAYLOAD));
    let key = r#"{"schema":{"optional":false,"type":"string"},"payload":"order-3"}"#;
    let key: serde_json::Value = serde_json::from_str(key).unwrap();
    assert_eq!(
        serde_json::from_str::<serde_json::Value>(text(&event.key)).unwrap(),
        key
    );

    let without_schema = "table.expand.json.payload=true\nvalue.converter=JsonConverter\nvalue.converter.schemas.enable=false";
    for (options, payload, expected) in [
        ("", r#"{"b":null,"a":[]}"#, r#"{}"#),
        (
            "table.json.payload.null.behavior=optional_bytes",
            r#"{"b":null,"a":[]}"#,
            r#"{"b":null}"#,
        ),
        (
            "table.json.payload.empty.array.behavior=optional_string",
            r#"{"b":null,"a":[]}"#,
            r#"{"a":[]}"#,
        ),
        (
            "",
            r#"[{"a":1},null,{"b":"\"x\\"}]"#,
            r#"[{"a":1,"b":null},null,{"a":null,"b":"\"x\\"}]"#,
        ),
        ("", r#"[ 1 , 2 ]"#, "[1,2]"),
        ("", r#"[1,"a"]"#, r#""[1,\"a\"]""#),
        ("", "plain", r#""plain""#),
        ("", "{", r#""{""#),
    ] {
        let event = insert(&format!("{without_schema}\n{options}"), Some(payload));
        assert_eq!(text(&event.value), expected, "{payload}");
    }
}

#[test]
fn payloads_that_are_not_expanded_are_text() {
    let expected = serde_json::json!({
        "schema": {"type": "string", "optional": true, "name": "io.debezium.data.Json", "version": 1},
        "payload": "{}",
    });
    assert_eq!(value(JSON, "{}"), expected);
    let null = insert(JSON, None);
    assert!(text(&null.value).ends_with("\"payload\":null}"));
}

#[test]
fn schemas_can_have_a_version() {
    let options = format!(
        "table.field.event.schema.version=shard\ntable.fields.additional.placement=type:envelope\n{JSON}"
    );
    let value = value(&options, "{}");
    assert_eq!(value["schema"]["version"], 2);
    assert_eq!(value["schema"]["name"], "shop.public.outbox.order.Value");
    assert_eq!(value["schema"]["fields"][1]["field"], "type");
    assert_eq!(value["payload"]["type"], "OrderCreated");
}

#[test]
fn trace_context_is_propagated() {
    let traceparent = Some("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01");
    for options in ["", "tracing.with.context.field.only=false"] {
        assert_eq!(header(&insert(options, None), "traceparent"), traceparent);
    }
}

#[test]
fn events_without_a_trace_can_begin_one() {
    const OTHER_COLUMN: &str = "tracing.span.context.field=trace";
    assert_eq!(header(&insert(OTHER_COLUMN, None), "traceparent"), None);
    let options = format!("{OTHER_COLUMN}\ntracing.with.context.field.only=false");
    let event = insert(&options, None);
    let trace = header(&event, "traceparent").unwrap();
    let lengths: Vec<_> = trace.split('-').map(str::len).collect();
    assert_eq!(lengths, [2, 32, 16, 2], "{trace}");
    let repeated = insert(&options, None);
    assert_eq!(header(&repeated, "traceparent"), Some(trace));
}

#[test]
fn messages_need_no_table() {
    let router = router("table.field.event.timestamp=at");
    let origin = Origin {
        lsn: Lsn::new(0x16_B374_D848),
        ..Origin::default()
    };
    let message = r#"{"aggregatetype": "order", "aggregateid": 3, "payload": {"b": 1.50, "a": [ ]}, "at": 1709202645123}"#;
    let event = router
        .route_message(message.as_bytes(), &origin)
        .unwrap()
        .remove(0);
    assert_eq!(event.topic, "outbox.event.order");
    assert_eq!(text(&event.key), "3");
    assert_eq!(text(&event.value), r#"{"b": 1.50, "a": [ ]}"#);
    assert_eq!(event.timestamp_ms, Some(1_709_202_645_123));
    assert_eq!(header(&event, "id"), Some("16/B374D848"));
    for wrong in [
        "",
        "[]",
        "{",
        r#"{"aggregateid": "3"}"#,
        r#"{"aggregatetype": null}"#,
    ] {
        assert!(
            router.route_message(wrong.as_bytes(), &origin).is_err(),
            "{wrong}"
        );
    }
    assert!(router.route_message(b"\xff", &origin).is_err());
}

proptest::proptest! {
    #[test]
    fn arbitrary_payloads_cause_no_panic(payload in "\\PC*|[\\[\\]{}\",:0-9a-z\\\\ ]*") {
        insert("table.expand.json.payload=true", Some(&payload));
        let _ = router("").route_message(payload.as_bytes(), &Origin::default());
    }
}
