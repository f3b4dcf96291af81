//! Configurations as people have them.

use std::time::Duration;

use proptest::prelude::*;

use crate::{
    ConnectorSettings, CopyMode, DeletedRows, EventFormat, OnError, Operation, OutboxForm,
    OutboxPlacement, Parsed, Placeholder, Properties, PropertyErrors, PublicationMode, TlsMode,
    check, documentation, is_secret, substitute,
};

/// Lines of the form `name=value`.
fn properties(lines: &str) -> Properties {
    let lines = lines.lines().filter_map(|line| line.split_once('='));
    lines
        .map(|(name, value)| (name.trim().to_owned(), value.to_owned()))
        .collect()
}

fn parse(lines: &str) -> Result<Parsed, PropertyErrors> {
    ConnectorSettings::parse("orders", &properties(lines))
}

fn settings(lines: &str) -> ConnectorSettings {
    let parsed = parse(lines).unwrap();
    assert_eq!(parsed.warnings, [], "{lines}");
    parsed.settings
}

/// The properties with errors, each with the beginning of its message.
fn assert_errors(lines: &str, expected: &[(&str, &str)]) {
    let errors = parse(lines).unwrap_err().0;
    let found: Vec<_> = errors
        .iter()
        .map(|error| (error.property.as_str(), error.message.as_str()))
        .collect();
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for ((property, message), (expected_property, expected_message)) in found.iter().zip(expected) {
        assert_eq!(property, expected_property);
        assert!(message.contains(expected_message), "{property}: {message}");
    }
}

fn assert_warnings(lines: &str, expected: &[(&str, &str)]) -> ConnectorSettings {
    let parsed = parse(lines).unwrap();
    let warnings = parsed.warnings.iter();
    let found: Vec<_> = warnings
        .map(|warning| (warning.property.as_str(), warning.message.as_str()))
        .collect();
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for ((property, message), (expected_property, expected_message)) in found.iter().zip(expected) {
        assert_eq!(property, expected_property);
        assert!(message.contains(expected_message), "{property}: {message}");
    }
    parsed.settings
}

const OWN: &str = "
    database.hostname=db
    database.user=flotilla
    database.dbname=shop
";

const DEBEZIUM: &str = "
    name=shop-connector
    connector.class=io.debezium.connector.postgresql.PostgresConnector
    tasks.max=1
    plugin.name=pgoutput
    database.hostname=postgres
    database.port=5432
    database.user=debezium
    database.password=dbz
    database.dbname=shop
    topic.prefix=shop
";

#[test]
fn minimal_configuration_is_valid() {
    let settings = settings(OWN);
    assert_eq!(settings.slot, "flotilla_orders");
    assert_eq!(settings.publication, "flotilla_orders");
    assert_eq!(settings.publication_mode, PublicationMode::Filtered);
    assert_eq!(settings.format, EventFormat::Kbroker);
    assert_eq!(
        settings.topics.template,
        "cdc_${product}-${database}_${table}"
    );
    assert_eq!(settings.topics.prefix, "orders");
    assert_eq!(settings.database.hosts[0].port, 5432);
    assert_eq!(settings.database.tls, TlsMode::Prefer);
    assert_eq!(settings.heartbeat, Some(Duration::from_secs(10)));
    assert_eq!(settings.retained_log.bytes_max, 10 << 30);
    let topic = "orders_errors".to_owned();
    assert_eq!(settings.on_error, OnError::DeadLetter { topic });
    assert!(!settings.has_tombstones);
    assert!(settings.outbox.is_none());
    assert!(settings.selection.selects_table("public", "orders"));
}

#[test]
fn debezium_connector_uses_debezium_defaults() {
    let settings = settings(DEBEZIUM);
    assert_eq!(settings.slot, "debezium");
    assert_eq!(settings.publication, "dbz_publication");
    assert_eq!(settings.publication_mode, PublicationMode::AllTables);
    let format = EventFormat::Debezium {
        key_schemas: true,
        value_schemas: true,
    };
    assert_eq!(settings.format, format);
    assert_eq!(settings.topics.template, "${product}.${schema}.${table}");
    assert_eq!(settings.topics.prefix, "shop");
    assert!(settings.has_tombstones);
    assert!(settings.skipped.contains(&Operation::Truncate));
    assert!(settings.messages.unwrap().selects("any"));
    assert_eq!(settings.heartbeat_topic, None);
}

#[test]
fn messages_and_heartbeats_have_events_as_configured() {
    let configured = |lines: &str| settings(&format!("{DEBEZIUM}\n{lines}"));
    let lines =
        "message.prefix.include.list=audit.*, Orders\nmessage.prefix.exclude.list=audit-old";
    let messages = configured(lines).messages.unwrap();
    let selected =
        ["audit-new", "audit-old", "orders", "other"].map(|prefix| messages.selects(prefix));
    assert_eq!(selected, [true, false, true, false]);
    assert!(configured("skipped.operations=t,m").messages.is_none());
    assert!(configured("outbox=true").messages.is_none());
    let topic = configured("heartbeat.interval.ms=5000").heartbeat_topic;
    assert_eq!(topic.as_deref(), Some("__debezium-heartbeat.shop"));
    assert_eq!(configured("heartbeat.interval.ms=0").heartbeat_topic, None);
}

#[test]
fn values_are_parsed_leniently() {
    let lines = "
        database.url = jdbc:postgresql://app:p%40ss@[::1]:6432/shop?sslmode=require
        database.user =  other
        table.include.list = public.orders , PUBLIC.Items,
        tombstones.on.delete = TRUE
        heartbeat.interval.ms = 60 000
        retained.wal.max.bytes= 512 MB
        snapshot.mode=Initial_Only
        skipped.operations=none
        errors.tolerance=NONE
        column.mask.with.5.chars=public.users.(name|email)
        message.key.columns=public.orders:customer_id, id ;
    ";
    let settings = settings(lines);
    assert_eq!(settings.database.hosts[0].name, "::1");
    assert_eq!(settings.database.hosts[0].port, 6432);
    assert_eq!(settings.database.user, "other");
    assert_eq!(settings.database.password.as_deref(), Some("p@ss"));
    assert_eq!(settings.database.name, "shop");
    assert_eq!(settings.database.tls, TlsMode::Require);
    assert!(settings.selection.selects_table("public", "items"));
    assert!(!settings.selection.selects_table("public", "users"));
    assert!(settings.has_tombstones);
    assert_eq!(settings.heartbeat, Some(Duration::from_secs(60)));
    assert_eq!(settings.retained_log.bytes_max, 512 << 20);
    assert_eq!(settings.copy, CopyMode::InitialOnly);
    assert!(settings.skipped.is_empty());
    assert_eq!(settings.on_error, OnError::Stop);
    assert!(settings.columns[0].columns.matches("public.users.email"));
    assert_eq!(settings.keys[0].columns, ["customer_id", "id"]);
}

#[test]
fn unresolved_placeholders_are_accepted() {
    let lines = "
        database.hostname=${env:DB_HOST}
        database.port=${DB_PORT:-5432}
        database.user=${DB_USER}
        database.password=${file:/run/secrets/db}
        database.dbname=${DB_NAME}
        database.sslmode=${DB_TLS}
        table.include.list=${TABLES}
        slot.name=${SLOT}
        topic.prefix=${PREFIX}
        outbox=${OUTBOX}
        retained.wal.max.bytes=${BYTES}
    ";
    let settings = settings(lines);
    assert_eq!(settings.database.hosts[0].name, "${env:DB_HOST}");
    assert_eq!(settings.database.hosts[0].port, 5432);
    for url in [
        "postgres://app:${PASSWORD}@db/shop",
        "sealed:1:a:b",
        "********",
    ] {
        assert!(
            parse(&format!("database.url={url}"))
                .unwrap()
                .warnings
                .is_empty(),
            "{url}"
        );
    }
    assert_errors(
        &format!("{OWN}database.url=db:5432/shop"),
        &[("database.url", "must have the form")],
    );
}

#[test]
fn other_connectors_are_refused() {
    let mysql = "
        connector.class=io.debezium.connector.mysql.MySqlConnector
        tasks.max=1
        database.hostname=mysql
        database.server.id=184054
        database.include.list=inventory
        schema.history.internal.kafka.bootstrap.servers=kafka:9092
    ";
    assert_errors(
        mysql,
        &[("connector.class", "Connectors read from PostgreSQL")],
    );
    let sink = "connector.class=io.confluent.connect.http.HttpSinkConnector";
    assert_errors(sink, &[("connector.class", "create a subscription")]);
}

#[test]
fn all_errors_are_reported_together() {
    let lines = "
        database.host=db
        database.user=flotilla
        database.dbname=shop
        database.port=postgres
        table.include.list=public.(orders
        decimal.handling.mode=exact
        slot.name=Orders-Slot
        snapshot.select.statement.overrides=public.orders
        column.mask.hash.SHA-256.with.salt.x=public.users.name
        message.key.columns=public.orders
    ";
    assert_errors(
        lines,
        &[
            (
                "column.mask.hash.SHA-256.with.salt.x",
                "column.mask.hash.v2.SHA-256",
            ),
            (
                "database.hostname",
                "is required; `database.host` is unknown",
            ),
            ("database.port", "`postgres` is not a whole number from 1"),
            ("decimal.handling.mode", "precise, double, string"),
            ("message.key.columns", "schema.table:column"),
            ("slot.name", "lower-case letters"),
            ("snapshot.select.statement.overrides", "is not set"),
            ("table.include.list", "unclosed group"),
        ],
    );
}

#[test]
fn ignored_properties_are_reported() {
    let lines = format!(
        "{OWN}
        table.include.lst=public.orders
        table.whitelist=orders
        max.batch.size=100
        max.queue.size=8192
        producer.override.linger.ms=5
        decimal.handling.mode=string
        colour=blue
        snapshot.mode=always
        plugin.name=decoderbufs
        database.sslkey=client.key
        database.sslcert=${{certificate}}"
    );
    let settings = assert_warnings(
        &lines,
        &[
            ("colour", "is unknown and has no effect"),
            ("database.sslcert", "`${certificate}` is not replaced"),
            ("decimal.handling.mode", "event.format=debezium"),
            ("max.batch.size", "has no effect. The connector chooses"),
            ("plugin.name", "`pgoutput` is used"),
            ("producer.override.linger.ms", "within the cluster"),
            ("snapshot.mode", "once"),
            ("table.include.list", "write the schema and the table"),
            ("table.include.lst", "did you mean `table.include.list`?"),
            ("table.whitelist", "is called `table.include.list` now"),
        ],
    );
    assert!(
        !settings.selection.selects_table("public", "orders"),
        "`orders` has no schema"
    );
}

#[test]
fn the_event_router_has_debeziums_options() {
    let lines = format!(
        "{DEBEZIUM}
        table.include.list=public.events_outboxitem,public.orders
        transforms=outbox,rename
        transforms.outbox.type=io.debezium.transforms.outbox.EventRouter
        transforms.outbox.table.field.event.key=message_key
        transforms.outbox.route.by.field=topic
        transforms.outbox.table.fields.additional.placement=id:header:ce_id, kind:envelope,shard:partition
        transforms.outbox.table.expand.json.payload=true
        transforms.rename.type=org.apache.kafka.connect.transforms.RegexRouter
        transforms.rename.regex=outbox\\.event\\.(.*)
        transforms.rename.replacement=$1_events
        key.converter=org.apache.kafka.connect.storage.StringConverter
        value.converter=org.apache.kafka.connect.json.JsonConverter
        value.converter.schemas.enable=false"
    );
    let settings = settings(&lines);
    let outbox = settings.outbox.unwrap();
    assert!(outbox.tables.matches("public.events_outboxitem"));
    assert!(!outbox.tables.matches("public.orders"));
    assert_eq!(
        (outbox.id.as_str(), outbox.key.as_str()),
        ("id", "message_key")
    );
    assert_eq!(outbox.topic_replacement, "outbox.event.${routedByValue}");
    assert_eq!(outbox.key_form, OutboxForm::Plain);
    assert_eq!(outbox.value_form, OutboxForm::Json { has_schema: false });
    let fields = outbox.fields.iter();
    let fields: Vec<_> = fields
        .map(|field| (field.column.as_str(), field.placement, field.alias.as_str()))
        .collect();
    let expected = [
        ("id", OutboxPlacement::Header, "ce_id"),
        ("kind", OutboxPlacement::Envelope, "kind"),
        ("shard", OutboxPlacement::Partition, "shard"),
    ];
    assert_eq!(fields, expected);
    for renaming in [&outbox.renaming[0], &settings.topics.renaming[0]] {
        assert_eq!(renaming.apply("outbox.event.order"), "order_events");
    }
}

#[test]
fn an_outbox_needs_one_property() {
    let settings = settings(&format!(
        "{OWN}outbox=true\noutbox.table.field.event.key=key"
    ));
    let outbox = settings.outbox.unwrap();
    assert_eq!(outbox.topic_replacement, "${routedByValue}");
    assert_eq!(outbox.key, "key");
    for (table, is_outbox) in [
        ("public.outbox", true),
        ("app.OutboxEvent", true),
        ("outbox.orders", false),
    ] {
        assert_eq!(outbox.tables.matches(table), is_outbox, "{table}");
    }
}

#[test]
fn the_example_is_valid() {
    let example = include_str!("../../../../cluster/cdc/debezium.json");
    let example: serde_json::Value = serde_json::from_str(example).unwrap();
    let properties = example["config"].as_object().unwrap().iter();
    let properties =
        properties.map(|(name, value)| (name.clone(), value.as_str().unwrap().to_owned()));
    let properties: Properties = properties.collect();
    let is_set = |_: &Placeholder| Err("it is not set".to_owned());
    for properties in [substitute(&properties, is_set).unwrap(), properties] {
        let parsed = ConnectorSettings::parse("outbox", &properties).unwrap();
        assert_eq!(parsed.warnings, []);
        let outbox = parsed.settings.outbox.unwrap();
        assert_eq!(
            outbox
                .topic_expression
                .replace("order", &outbox.topic_replacement),
            "order"
        );
    }
}

#[test]
fn predicates_select_outboxes() {
    let lines = format!(
        "{DEBEZIUM}
        transforms=outbox
        transforms.outbox.type=io.debezium.transforms.outbox.EventRouter
        transforms.outbox.predicate=isOutbox
        predicates=isOutbox
        predicates.isOutbox.type=org.apache.kafka.connect.transforms.predicates.TopicNameMatches
        predicates.isOutbox.pattern="
    );
    for pattern in [
        "shop\\.public\\.events",
        "shop.public.events",
        ".*\\.public\\.events",
        ".*events",
    ] {
        let outbox = settings(&format!("{lines}{pattern}")).outbox.unwrap();
        assert!(outbox.tables.matches("public.events"), "{pattern}");
        assert!(!outbox.tables.matches("public.orders"), "{pattern}");
    }
    let other = format!("{lines}another\\.public\\.events");
    assert_errors(
        &other,
        &[("transforms.outbox.predicate", "set `outbox.tables`")],
    );
}

#[test]
fn events_can_be_flattened_to_rows() {
    let lines = format!(
        "{DEBEZIUM}
        transforms=unwrap
        transforms.unwrap.type=io.debezium.transforms.ExtractNewRecordState
        transforms.unwrap."
    );
    let rows = |option: &str| settings(&format!("{lines}{option}")).rows.unwrap();
    for (option, expected) in [
        ("add.fields=", DeletedRows::Tombstone),
        (
            "delete.tombstone.handling.mode=rewrite",
            DeletedRows::Marked,
        ),
        ("drop.tombstones=false", DeletedRows::Tombstone),
        ("drop.tombstones=true", DeletedRows::Nothing),
        ("delete.handling.mode=rewrite", DeletedRows::Marked),
        ("delete.handling.mode=none", DeletedRows::Tombstone),
    ] {
        assert_eq!(rows(option).deleted, expected, "{option}");
    }
    let fields = rows("add.fields=op, table,source.ts_ms:changed,source.lsn").fields;
    let fields: Vec<_> = fields
        .iter()
        .map(|field| {
            (
                field.part.as_deref(),
                field.field.as_str(),
                field.name.as_str(),
            )
        })
        .collect();
    let expected = [
        (None, "op", "__op"),
        (Some("source"), "table", "__table"),
        (Some("source"), "ts_ms", "__changed"),
        (Some("source"), "lsn", "__source_lsn"),
    ];
    assert_eq!(fields, expected);
}

#[test]
fn transformations_that_are_not_supported_are_refused() {
    let lines = format!(
        "{DEBEZIUM}
        transforms=unwrap,route,filter
        transforms.unwrap.type=io.debezium.transforms.ExtractNewRecordState
        transforms.unwrap.route.by.field=kind
        transforms.filter.type=io.debezium.transforms.Filter
        transforms.route.type=org.apache.kafka.connect.transforms.RegexRouter
        transforms.route.regex=.*(?!x)
        transforms.route.replacement=$2
        value.converter=io.apicurio.registry.utils.converter.AvroConverter
        value.converter.schema.registry.url=http://registry:8081"
    );
    assert_errors(
        &lines,
        &[
            (
                "transforms.filter.type",
                "`io.debezium.transforms.Filter` is not supported",
            ),
            ("transforms.route.regex", "look-ahead"),
            ("transforms.unwrap.route.by.field", "is not supported"),
            ("value.converter", "JsonConverter"),
        ],
    );
    let misspelt = format!(
        "{DEBEZIUM}
        transforms=outbox
        transforms.outbox.type=io.debezium.transforms.outbox.EventRouter
        transforms.outbox.table.field.payload=body
        transforms.other.type=RegexRouter"
    );
    let expected = [
        ("transforms.other.type", "does not contain `other`"),
        (
            "transforms.outbox.table.field.payload",
            "did you mean `table.field.event.payload`?",
        ),
    ];
    assert_warnings(&misspelt, &expected);
}

#[test]
fn reports_contain_definitions_and_errors() {
    let reports = check(
        "orders",
        &properties(&format!("{DEBEZIUM}database.port=x\ncolumn.mask.with.x=a")),
    );
    let find = |name: &str| reports.iter().find(|report| report.name == name).unwrap();
    assert_eq!(find("database.port").errors.len(), 1);
    assert_eq!(find("column.mask.with.x").errors.len(), 1);
    assert_eq!(find("slot.name").default, Some("debezium"));
    assert!(find("topic.prefix").is_required);
    let mut names: Vec<_> = reports.iter().map(|report| &report.name).collect();
    names.sort();
    names.dedup();
    assert_eq!(names.len(), reports.len());
}

#[test]
fn definitions_are_consistent() {
    let mut names = Vec::new();
    for property in documentation() {
        let name = property.name;
        assert!(property.documentation.ends_with('.'), "{name}");
        for default in [property.default(), property.debezium_default()]
            .into_iter()
            .flatten()
        {
            assert!(
                property.values.is_empty() || property.values.contains(&default),
                "{name}"
            );
        }
        names.push(name);
    }
    let count = names.len();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), count, "a property is defined twice");
    assert!(
        is_secret("database.password") && is_secret("database.url") && !is_secret("database.user")
    );
}

proptest! {
    #[test]
    fn arbitrary_properties_cause_no_panic(
        values in proptest::collection::vec((0_usize..200, "\\PC{0,12}|[a-z$\\\\{}().*+?:,\\[\\]|1-9]{0,12}"), 0..12),
    ) {
        let names: Vec<_> = documentation().map(|property| property.name.to_owned()).collect();
        let mut written = properties(
            "transforms=a,b\ntransforms.a.type=EventRouter\ntransforms.b.type=RegexRouter\npredicates.p.type=TopicNameMatches",
        );
        for (index, value) in values {
            let mut name = names[index % names.len()].clone();
            if crate::properties::find(&format!("outbox.{name}")).is_some() {
                name = format!("transforms.a.{name}");
            }
            written.insert(name, value.clone());
            written.insert("transforms.b.regex".to_owned(), value.clone());
            written.insert("transforms.b.replacement".to_owned(), value.clone());
            written.insert(format!("column.mask.with.{value}.chars"), value);
        }
        let _ = check("name", &written);
        let _ = substitute(&written, |_| Ok("x".to_owned()));
    }
}

#[test]
fn avro_converter_names_the_options_that_it_ignores_or_refuses() {
    let avro = format!(
        "{DEBEZIUM}
        value.converter=io.confluent.connect.avro.AvroConverter
        value.converter.auto.register.schemas=true
        value.converter.value.subject.name.strategy=io.confluent.kafka.serializers.subject.TopicNameStrategy
        field.name.adjustment.mode=avro"
    );
    assert_warnings(
        &format!(
            "{avro}
            value.converter.schema.registry.url=http://registry:8081
            value.converter.basic.auth.credentials.source=USER_INFO
            key.converter.connect.meta.data=false"
        ),
        &[
            ("key.converter.connect.meta.data", "without `AvroConverter`"),
            (
                "value.converter.basic.auth.credentials.source",
                "rights of its owner",
            ),
            (
                "value.converter.schema.registry.url",
                "nothing is sent to this address",
            ),
        ],
    );
    assert_errors(
        &format!(
            "{avro}
            event.format=kbroker
            value.converter.use.latest.version=true
            value.converter.rule.executors=a"
        ),
        &[
            ("value.converter", "event.format=debezium"),
            ("value.converter.rule.executors", "not a supported option"),
            (
                "value.converter.use.latest.version",
                "only with the value `false`",
            ),
        ],
    );
    assert_errors(
        &format!("{DEBEZIUM}\nfield.name.adjustment.mode=avro"),
        &[("field.name.adjustment.mode", "only with `AvroConverter`")],
    );
}
